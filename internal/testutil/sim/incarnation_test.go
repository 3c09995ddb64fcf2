package sim

import (
	"testing"
	"time"

	"github.com/memberlist/memberlist/internal/core/swim"
)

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
