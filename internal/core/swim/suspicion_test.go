package swim

import (
	"fmt"
	"math"
	"testing"
	"time"

	"github.com/memberlist/memberlist/internal/core/wire"
)

// The minimum timeout of a suspicion of one of n members is
//
//	SuspicionMult * ProbeInterval * max(1, log10(n))
//
// The maximum timeout is SuspicionMaxTimeoutMult times as long.
func TestSuspicionBounds(t *testing.T) {
	for _, c := range []struct {
		mult, maxMult, n int           // SuspicionMult, SuspicionMaxTimeoutMult, number of members
		unit             time.Duration // ProbeInterval
		min, max         time.Duration // timeout with enough confirmations, and without any
		need             int           // number of confirmations that reduce the timeout to min; 0: the timeout is always min
	}{
		{4, 6, 1, time.Second, 4 * time.Second, 4 * time.Second, 0},
		{4, 6, 3, time.Second, 4 * time.Second, 4 * time.Second, 0}, // too few members for 2 confirmations
		{4, 6, 4, time.Second, 4 * time.Second, 24 * time.Second, 2},
		{4, 6, 10, time.Second, 4 * time.Second, 24 * time.Second, 2},
		{4, 6, 50, time.Second, 6792 * time.Millisecond, 40752 * time.Millisecond, 2}, // log10(50) = 1.69897, truncated to 1.698
		{4, 6, 1000, time.Second, 12 * time.Second, 72 * time.Second, 2},
		{6, 6, 500, 5 * time.Second, 80940 * time.Millisecond, 485640 * time.Millisecond, 4},
		{3, 6, 100, time.Second, 6 * time.Second, 36 * time.Second, 1},
		{2, 6, 100, time.Second, 4 * time.Second, 4 * time.Second, 0},
		{4, 6, 10, 0, 4 * time.Second, 24 * time.Second, 2}, // probing is disabled: the interval counts as one second
		{0, 0, 10, time.Second, 0, 0, 0},                    // SuspicionMult - 2
	} {
		t.Run(fmt.Sprintf("mult %d of %d members every %v", c.mult, c.n, c.unit), func(t *testing.T) {
			p := Params{SuspicionMult: c.mult, SuspicionMaxTimeoutMult: c.maxMult, ProbeInterval: c.unit}
			shortest, longest, need := p.suspicionBounds(c.n)
			if shortest != c.min || longest != c.max || need != c.need {
				t.Errorf("%v to %v with %d confirmations, want %v to %v with %d", shortest, longest, need, c.min, c.max, c.need)
			}
		})
	}
}

// The highest settings must not cause an overflow.
func TestSuspicionBoundsSaturate(t *testing.T) {
	p := Params{SuspicionMult: math.MaxInt, SuspicionMaxTimeoutMult: math.MaxInt, ProbeInterval: math.MaxInt64}
	shortest, longest, need := p.suspicionBounds(math.MaxInt32)
	s := suspicion{min: shortest, max: longest, need: need, accusers: []string{"a", "b"}}
	if s.timeout("") < 0 {
		t.Errorf("timeout %v, want no overflow", s.timeout(""))
	}
}

func TestConfirmationsShortenSuspicion(t *testing.T) {
	// Three confirmations (K in Lifeguard) reduce the timeout from 30 s to 5 s,
	// on a logarithmic scale.
	s := suspicion{min: 5 * time.Second, max: 30 * time.Second, need: 3}
	for c, want := range []float64{30, 17.5, 10.188, 5} {
		s.accusers = make([]string, c+1)
		if got := s.timeout("").Seconds(); math.Abs(got-want) > 0.001 {
			t.Errorf("%d confirmations: %.3f s, want %.3f", c, got, want)
		}
	}
}

// The first accuser of b begins the suspicion. The next two accusers confirm
// it. The messages of these three are broadcast. Further accusers and repeated
// messages have no effect.
func TestWhichAccusersConfirm(t *testing.T) {
	m := newTestMachine(t)
	m.addMembers("b", "c", "d", "e", "f")
	for _, c := range []struct {
		from    string        // the accuser
		kind    EventKind     // kind of the expected event
		count   int           // expected number of events, and of broadcasts; 0: the message has no effect
		timeout time.Duration // timeout of the suspicion after the message
	}{
		{"c", Suspected, 1, 24 * time.Second},
		{"c", Confirmed, 0, 24 * time.Second},
		{"d", Confirmed, 1, 11381 * time.Millisecond},
		{"d", Confirmed, 0, 11381 * time.Millisecond},
		{"e", Confirmed, 1, 4 * time.Second},
		{"f", Confirmed, 0, 4 * time.Second},
	} {
		m.Suspect(m.now, &wire.Suspect{Incarnation: 1, Node: "b", From: c.from})
		out := m.takeOutput()
		if len(eventsOf(out, c.kind)) != c.count || len(out.Queued) != c.count {
			t.Errorf("accused by %s: output %+v, want %d events and broadcasts", c.from, out, c.count)
		}
		if c.count == 1 {
			var s wire.Suspect
			if err := s.Decode(out.Queued[0].Body[1:]); err != nil || s.From != c.from {
				t.Errorf("broadcast as %+v, want the accuser's message", s)
			}
		}
		if got := m.table.find("b").suspicion.timeout("").Truncate(time.Millisecond); got != c.timeout {
			t.Errorf("accused by %s: the timeout is %v, want %v", c.from, got, c.timeout)
		}
	}
}

// The timeout counts from the start of the suspicion. After 12 s a confirmation
// reduces it from 24 s to 11.4 s. So b is dead at once.
func TestElapsedTimeOfSuspicion(t *testing.T) {
	m := newTestMachine(t, func(p *Params) { p.ProbeInterval, p.PushPullInterval = 0, 0 })
	m.addMembers("b", "c", "d", "e", "f")
	m.Suspect(m.now, &wire.Suspect{Incarnation: 1, Node: "b", From: "c"})
	m.run(12*time.Second, nil)
	m.Suspect(m.now, &wire.Suspect{Incarnation: 1, Node: "b", From: "d"})
	m.takeOutput()
	if at, _ := m.Deadline(); !at.Before(m.now) {
		t.Fatalf("due at %v, want a time in the past", at)
	}
	m.Tick(m.now)
	out := m.takeOutput()
	events := eventsOf(out, Departed)
	if len(events) != 1 || events[0].Confirmations != 1 || events[0].MissingConfirmations != 1 || events[0].From != "a" || events[0].Member.State != Dead {
		t.Errorf("events %+v, want b dead with one confirmation, declared by this node", out.Events)
	}
}

// Nobody confirms the suspicion of b, so it would last 24 s. After 4 s this node
// asks b again. Its silence counts only if this node receives other messages.
func TestUnconfirmedSuspectIsAskedAgain(t *testing.T) {
	for _, c := range []struct {
		name         string
		acks         bool
		from, silent time.Duration // this node receives nothing for some time
		want         string
	}{
		{name: "b is silent", want: "dead"},
		{name: "b answers", acks: true, want: "suspect"},
		{name: "the link is down", from: 0, silent: time.Minute, want: "suspect"},
		{name: "the link fails just before the ask", from: 3900 * time.Millisecond, silent: time.Minute, want: "suspect"},
		{name: "the link has just recovered", from: 1500 * time.Millisecond, silent: 3300 * time.Millisecond, want: "suspect"},
	} {
		m := newTestMachine(t, func(p *Params) { p.PushPullInterval = 0 })
		m.addMembers("b", "c", "d", "e", "f")
		m.timers.clear(&m.probing.timer)
		m.Suspect(m.now, &wire.Suspect{Incarnation: 1, Node: "b", From: "a"})
		answer := func(out *Output) {
			if at := m.now.Sub(noon); at <= c.from || at > c.from+c.silent {
				m.endSilence()
			}
			for _, p := range out.StreamPings {
				if c.acks {
					m.Ack(m.now, &wire.Ack{SeqNo: p.Seq})
				}
			}
		}
		for range 40 {
			m.run(100*time.Millisecond, answer)
		}
		if got := m.state("b"); got != "suspect" {
			t.Errorf("%s: b is %s after the shortest timeout", c.name, got)
		}
		for range 20 {
			m.run(100*time.Millisecond, answer)
		}
		if got := m.state("b"); got != c.want {
			t.Errorf("%s: b is %s after 6 s, want %s", c.name, got, c.want)
		}
	}
}

// When a suspicion ends, its timer must be cleared. In the reference
// (hashicorp/memberlist) the timer still fires.
func TestEndedSuspicionHasNoTimer(t *testing.T) {
	for name, end := range map[string]func(*testMachine){
		"refuted": func(m *testMachine) { m.Alive(m.now, aliveOf("b", 2, 2)) },
		"dead":    func(m *testMachine) { m.Dead(m.now, &wire.Dead{Incarnation: 1, Node: "b", From: "x"}) },
		"left":    func(m *testMachine) { m.Dead(m.now, &wire.Dead{Incarnation: 1, Node: "b", From: "b"}) },
		"removed": func(m *testMachine) { m.ForceRemove(m.now, "b") },
	} {
		t.Run(name, func(t *testing.T) {
			m := newTestMachine(t, func(p *Params) { p.ProbeInterval, p.PushPullInterval = 0, 0 })
			m.addMembers("b", "c")
			m.Suspect(m.now, &wire.Suspect{Incarnation: 1, Node: "b", From: "c"})
			end(m)
			m.takeOutput()
			was := m.state("b")
			m.run(29*time.Second, nil) // the suspicion would have expired; b stays in the table for 30 s
			if got := m.state("b"); got != was {
				t.Errorf("b was %s and has become %s", was, got)
			}
			for _, d := range m.timers.heap {
				if _, ok := d.owner.(*suspicion); ok {
					t.Error("the suspicion is still in the heap")
				}
			}
		})
	}
}

// A row of a push/pull lists a suspect. This does not show that another node has
// asked it, so the suspicion must not become shorter.
func TestRowDoesNotConfirm(t *testing.T) {
	m := newTestMachine(t, func(p *Params) { p.ProbeInterval = 0 })
	m.addMembers("b", "c", "d", "e", "f")
	m.Suspect(m.now, &wire.Suspect{Incarnation: 1, Node: "b", From: "c"})
	row := m.rowOf("b", 2, 1)
	for _, state := range []State{Suspect, Dead} {
		row.State = int(state)
		m.Merge(m.now, []wire.Row{row})
	}
	if n := m.table.find("b").suspicion.confirmations(); n != 0 {
		t.Errorf("%d confirmations", n)
	}
}

// A member has refuted a suspicion, which this node has missed, and is accused
// again. The time of the new suspicion must not count from the first one.
func TestSecondSuspicionGetsFullTime(t *testing.T) {
	m := newTestMachine(t, func(p *Params) { p.ProbeInterval = 0 })
	m.addMembers("b", "c", "d", "e", "f")
	m.Suspect(m.now, &wire.Suspect{Incarnation: 1, Node: "b", From: "c"})
	m.run(20*time.Second, nil)
	m.Suspect(m.now, &wire.Suspect{Incarnation: 2, Node: "b", From: "d"})
	m.run(10*time.Second, nil)
	if got := m.state("b"); got != "suspect" {
		t.Errorf("b is %s ten seconds after the second suspicion", got)
	}
}
