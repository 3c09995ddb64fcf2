package swim

import (
	"fmt"
	"testing"
	"time"
)

// After a pause, the rounds of different nodes must not fall together.
func TestRoundsKeepTheirRhythm(t *testing.T) {
	const ms = instant(time.Millisecond)
	var ts timers
	d := dissemination{rounds: ticker{timer{at: 30 * ms}, 200 * time.Millisecond}}
	for _, test := range []struct{ now, want instant }{{10, 30}, {30, 230}, {1000, 1030}} {
		d.scheduleRounds(&ts, test.now*ms, true)
		if at, _ := ts.next(); at != test.want*ms {
			t.Errorf("at %d ms: the next round is at %d ms, want %d", test.now, at/ms, test.want)
		}
		if d.scheduleRounds(&ts, test.now*ms, false); d.rounds.isSet() {
			t.Error("there are rounds without broadcasts")
		}
	}
}

func TestEagerTransmissions(t *testing.T) {
	for name, test := range map[string]struct {
		priority            uint8
		state               State
		rows, present, want int
	}{
		"update":                        {0, Alive, 100, 100, 0},
		"refutation":                    {0, Suspect, 100, 100, 5},
		"update in a small cluster":     {0, Alive, 4, 4, 6},
		"the same with a failed member": {0, Alive, 4, 3, 0},
		"return of that member":         {0, Dead, 4, 3, 6},
		"death in a small cluster":      {priorityDead, Suspect, 4, 4, 0},
	} {
		if got := eagerTransmissions(test.priority, &member{state: test.state}, 3, test.rows, test.present); got != test.want {
			t.Errorf("%s: %d, want %d", name, got, test.want)
		}
	}
}

// newQuietMachine returns a machine without probes and push/pulls. It knows
// seven other members, and has already forwarded their joins.
func newQuietMachine(t *testing.T, change ...func(*Params)) *testMachine {
	t.Helper()
	m := newTestMachine(t, append([]func(*Params){func(p *Params) { p.ProbeInterval, p.PushPullInterval = 0, 0 }}, change...)...)
	m.addMembers("b", "c", "d", "e", "f", "g", "h")
	m.run(time.Second, func(*Output) {})
	return m
}

// There is a new broadcast every hundredth of a GossipInterval. The first one
// must be forwarded after forwardDelay(interval). The further forwards must
// be at least interval/forwardGapParts apart.
func TestForwardInterval(t *testing.T) {
	for _, interval := range []time.Duration{100 * time.Millisecond, 200 * time.Millisecond, time.Second} {
		m := newQuietMachine(t, func(p *Params) { p.GossipInterval = interval })
		var at []time.Duration // times of the forwards
		begun := m.now
		for i := range 100 {
			m.Alive(m.now, aliveOf("b", 2, uint32(i+2)))
			m.run(interval/100, func(out *Output) {
				if len(out.forwards()) > 0 {
					at = append(at, m.now.Sub(begun))
				}
			})
		}
		if len(at) < 4 || len(at) > 5 || at[0] != forwardDelay(interval) {
			t.Fatalf("forwards after %v, want four or five, the first after %v", at, forwardDelay(interval))
		}
		for i := range at[1:] {
			if gap := at[i+1] - at[i]; gap < interval/forwardGapParts {
				t.Errorf("%v between two forwards, want at least %v", gap, interval/forwardGapParts)
			}
		}
	}
}

// A busy process runs its timers late. Before it runs the timer of a forward,
// there is another new broadcast each time. This must not postpone the forward
// again and again.
func TestLateForwardIsNotPostponed(t *testing.T) {
	m := newQuietMachine(t)
	for i := range 20 {
		m.Alive(m.now, aliveOf("b", 2, uint32(i+2)))
		m.advance(time.Millisecond)
		m.Tick(m.now)
		if len(m.takeOutput().forwards()) > 0 {
			return
		}
		m.advance(5 * time.Millisecond)
	}
	t.Error("nothing was forwarded")
}

// If the queued broadcasts fill several packets, there are several gossip rounds
// at once, but not more than maxRounds.
func TestGossipRoundsGrowWithQueue(t *testing.T) {
	for _, c := range []struct{ members, least, most int }{{2, 1, 1}, {60, 2, 4}, {1000, maxRounds, maxRounds}} {
		m := newTestMachine(t, func(p *Params) { p.ProbeInterval, p.PushPullInterval = 0, 0 })
		for i := range c.members {
			m.Alive(m.now, aliveOf(fmt.Sprintf("node-%04d", i), i+2, 1))
		}
		rounds := 0
		m.run(2*time.Second, func(out *Output) { rounds = max(rounds, (len(out.Gossip)+2)/3) })
		if rounds < c.least || rounds > c.most {
			t.Errorf("%d broadcasts: %d rounds at once, want %d to %d", c.members, rounds, c.least, c.most)
		}
	}
}

// A busy process handles messages before it runs a timer that is due.
func TestLateRoundIsNotSkipped(t *testing.T) {
	m := newQuietMachine(t, withoutExtensions)
	m.Alive(m.now, aliveOf("b", 2, 2))
	m.takeOutput()
	m.advance(m.params.GossipInterval)
	m.endSilence()
	m.takeOutput()
	if m.Tick(m.now); len(m.takeOutput().Gossip) == 0 {
		t.Error("no gossip after GossipInterval")
	}
}

// Without push/pulls, nothing else would spread them.
func TestCongestionLeavesOutNoJoinWithoutPushPulls(t *testing.T) {
	m := newTestMachine(t, func(p *Params) { p.PushPullInterval = 0 })
	const joins = congestionSize + 10
	for i := range joins {
		m.Alive(m.now, aliveOf(fmt.Sprint("m", i), i+2, 1))
	}
	if got := m.Queued(); got != joins {
		t.Errorf("%d of %d joins are queued", got, joins)
	}
}

// Only piggybacks mostly stay in the zone: gossip has chosen its receivers so.
func TestGossipToAnotherZoneCarriesBroadcasts(t *testing.T) {
	m := newZonedMachine(t, 59)
	m.Alive(m.now, inZone(aliveOf("m0", 2, 2), "0"))
	m.gossipTo(m.table.find("m1"))
	if out := m.takeOutput(); len(out.Gossip) != 1 || len(out.Gossip[0].Broadcasts) != 1 {
		t.Errorf("the gossip is %+v, want one packet with the update", out.Gossip)
	}
}

// The transmit limit falls when dead members leave the table. No probe carries what is
// over the limit then.
func TestQueueEmptiesAfterTableShrinks(t *testing.T) {
	m := newQuietMachine(t, func(p *Params) { p.ReconcileTimeout = 0 }) // its pings would carry it, too
	m.fail("c", "d", "e", "f", "g", "h")
	m.run(m.params.GossipToTheDeadTime-2*m.params.GossipInterval, func(*Output) {})
	m.Alive(m.now, aliveOf("b", 2, 2))
	if m.run(time.Minute, func(*Output) {}); m.Len() != 2 || m.Queued() != 0 {
		t.Errorf("%d rows and %d broadcasts, want 2 and 0", m.Len(), m.Queued())
	}
}

func TestNodeWithoutMembersSleeps(t *testing.T) {
	m := newTestMachine(t, func(p *Params) { p.ProbeInterval, p.PushPullInterval = 0, 0 })
	m.run(time.Second, func(*Output) {})
	if at, ok := m.Deadline(); ok {
		t.Errorf("a timer is due in %v", at.Sub(m.now))
	}
}
