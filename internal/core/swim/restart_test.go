package swim

import (
	"cmp"
	"slices"
	"testing"
	"time"

	"github.com/memberlist/memberlist/internal/core/wire"
)

// Member b ends. A process with its name and address then has the member x.
func TestTrustInRestartedProcess(t *testing.T) {
	const trust = restartIntervals * time.Second
	fail := func(m *testMachine) { m.fail("b") }
	for _, c := range []struct {
		name    string
		end     func(*testMachine)
		after   time.Duration
		table   string
		trusted bool
	}{
		{"failure", fail, trust - 1, "b x", true},
		{"crash", func(m *testMachine) { m.crash("b") }, trust - 1, "b x", true},
		{"old failure", fail, trust, "b x", false},
		{"old crash", func(m *testMachine) { m.crash("b") }, trust, "b x", false},
		{"another address", fail, 0, "b' x", false},
		{"Leave", func(m *testMachine) { m.Dead(m.now, &wire.Dead{Incarnation: 1, Node: "b", From: "b"}) }, 0, "b x", false},
		{"ForceRemove after a failure", func(m *testMachine) { fail(m); m.ForceRemove(m.now, "b") }, 0, "b x", false},
		{"ForceRemove by another member", func(m *testMachine) {
			fail(m)
			m.Dead(m.now, &wire.Dead{Incarnation: 1, Node: "b", From: "b"})
		}, 0, "b x", false},
	} {
		m := newTestMachine(t)
		m.addMembers("b", "c")
		c.end(m)
		m.advance(c.after)
		m.SetClock(m.now)
		x := m.Begin(PushPull{Purpose: Reconnect})
		x.Refused()
		if again, err := m.Response(&x, tableOf(c.table)); again != c.trusted {
			t.Errorf("%s: merges: %v (%v), want %v", c.name, again, err, c.trusted)
		}
	}
}

// countRestartPings counts the pings to a failed member in a minute, at a node
// that sends neither probes nor the pings of reconnects.
func (m *testMachine) countRestartPings(name string) int {
	m.timers.clear(&m.probing.timer)
	return m.countPings(time.Minute)[name]
}

func withoutReconnects(p *Params) { p.ReconcileTimeout, p.GossipInterval, p.PushPullInterval = 0, 0, 0 }

// Of the failures of 20 members, this node follows up those of its two neighbors.
func TestFewMembersLookForRestart(t *testing.T) {
	var names []string
	for letter := 'b'; len(names) < 20; letter++ {
		names = append(names, string(letter))
	}
	pings := 0
	for _, name := range names {
		m := newTestMachine(t, withoutReconnects)
		m.addMembers(names...)
		m.fail(name)
		pings += m.countRestartPings(name)
	}
	if want := numWatched * (restartIntervals*restartPings - 1); pings != want {
		t.Errorf("%d pings, want %d", pings, want)
	}
}

// An attacker must not direct the pings at a victim.
func TestForgedMemberIsNotExpectedBack(t *testing.T) {
	m := newTestMachine(t, withoutReconnects)
	m.Alive(m.now, aliveOf("b", 2, 1))
	m.fail("b")
	if pings := m.countRestartPings("b"); pings > 0 {
		t.Errorf("%d pings", pings)
	}
}

// After the failure of a rack, the watchers of most of its members are gone, too.
func TestRestartIsExpectedBehindFailedMembers(t *testing.T) {
	m := newTestMachine(t, func(p *Params) { p.GossipInterval, p.PushPullInterval, p.ReconcileTimeout = 0, 0, 0 })
	names := []string{"b", "c", "d", "e", "f"}
	m.addMembers(names...)
	slices.SortFunc(names, func(x, y string) int { return cmp.Compare(ringDistance("a", x), ringDistance("a", y)) })
	m.fail(names...)
	if pings := m.countPings(time.Second); len(pings) != len(names) {
		t.Errorf("pings: %v, want some to each of %v", pings, names)
	}
}
