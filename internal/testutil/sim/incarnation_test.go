package sim

import (
	"testing"
	"time"

	"github.com/memberlist/memberlist/internal/core/swim"
)

// startWithClock gives all further processes the first incarnation of that time.
func (s *Sim) startWithClock(at time.Time) {
	s.hooks = &hooks{params: func(_ *Node, p *swim.Params) { p.FirstIncarnation = swim.IncarnationAt(at) }}
}

// A process that begins below its predecessor refutes the claims about that one.
// That needs no periodic push/pull.
func TestRestartWithWrongClock(t *testing.T) {
	today := time.Date(2027, time.January, 1, 0, 0, 0, 0, time.UTC)
	for clocks, c := range map[string]struct{ before, after time.Time }{
		"right":            {today, today.Add(time.Minute)},
		"was a year ahead": {today.AddDate(1, 0, 0), today},
		"back to 1970":     {today, time.Unix(0, 0)},
		"was in 1970":      {time.Unix(0, 0), today},
		"stands still":     {today, today},
	} {
		for how, end := range map[string]func(*Node){"Leave": (*Node).Leave, "crash": (*Node).Crash} {
			for where, restart := range map[string]func(*Sim, *Node, []byte) *Node{"same address": (*Sim).Restart, "new address": (*Sim).Move} {
				t.Run(clocks+", "+how+", "+where, func(t *testing.T) {
					s := New(Options{Seed: 1, Settings: settingsWithoutPushPulls(), Network: lan(), CheckInvariants: true})
					s.startWithClock(c.before)
					seed, p := s.Start("seed", nil), s.Start("p", nil)
					for _, n := range []*Node{p, s.Start("u", nil), s.Start("v", nil), s.Start("w", nil)} {
						n.Join(seed, nil)
					}
					must(t, s.RunUntil(10*time.Second))
					end(p)
					must(t, s.RunUntil(11*time.Second))
					p.Kill()
					s.startWithClock(c.after)
					restart(s, p, []byte("second run")).Join(seed, nil)
					must(t, s.RunUntil(s.Now()+2*time.Second))
					if d := s.FirstDisagreement(); d != nil {
						t.Error(d)
					}
				})
			}
		}
	}
}

// TestTwoRunsWithOneIncarnation tests a conflict that random runs have found
// (seeds 1001, 1987 and 2828). Node b restarts without its state, and announces
// new metadata. It uses incarnation 1 again, which it has already used for the
// old metadata. Now node c knows the old metadata and node a knows the new
// metadata, both with incarnation 1. Only b can resolve the conflict, by a
// higher incarnation. So a and c must inform b when they see the difference.
func TestTwoRunsWithOneIncarnation(t *testing.T) {
	for _, test := range []struct {
		without  swim.Rule // disabled extensions of the protocol
		resolved bool      // whether b resolves the conflict
	}{
		{0, true},
		{swim.NonPaperRules, false},
	} {
		s, b := twoRuns(t, test.without)
		d := s.FirstDisagreement()
		if (d == nil) != test.resolved {
			t.Errorf("without %v, after the push/pull of the others: %v", test.without, d)
		}
		if got := b.machine.Self().Incarnation; (got == 2) != test.resolved {
			t.Errorf("without %v, the owner has incarnation %d", test.without, got)
		}
	}
}

// twoRuns starts the nodes a, b and c, and restarts b. Node c knows only the
// first run of b, and node a knows only the second run. Then a and c do a
// push/pull, in which they see the difference. twoRuns returns the second run
// of b.
func twoRuns(t *testing.T, without swim.Rule) (*Sim, *Node) {
	set := LAN()
	set.ProbeInterval, set.PushPullInterval, set.Without = time.Minute, 0, without // few probes, and no periodic push/pulls
	s := New(Options{Seed: 1, Settings: set, Network: lan(), CheckInvariants: true})
	s.startWithClock(time.Unix(0, 0))
	a, c := s.Start("a", nil), s.Start("c", nil)
	a.Partition(1) // b reaches only c
	b := s.Start("b", []byte("first run"))
	b.Join(c, nil)
	must(t, s.RunUntil(2*time.Second))
	b.Kill()
	c.Partition(2) // b reaches only a
	a.Partition(0)
	b = s.Restart(b, []byte("second run"))
	b.Join(a, nil)
	must(t, s.RunUntil(4*time.Second))
	s.Heal()
	a.Join(c, nil)
	must(t, s.RunUntil(8*time.Second))
	return s, b
}
