package swim

import (
	"testing"
	"time"

	"github.com/memberlist/memberlist/internal/core/wire"
)

// newSearchingMachine returns a machine with the members b, c and d, which
// sends nothing but pings to failed members.
func newSearchingMachine(t testing.TB, change ...func(*Params)) *testMachine {
	quiet := func(p *Params) { p.ProbeInterval, p.GossipInterval, p.PushPullInterval = 0, 0, 0 }
	m := newTestMachine(t, append(change, quiet)...)
	m.addMembers("b", "c", "d")
	return m
}

// fail declares members with incarnation 1 dead.
func (m *testMachine) fail(names ...string) {
	for _, name := range names {
		m.Dead(m.now, &wire.Dead{Incarnation: 1, Node: name, From: "x"})
	}
	m.takeOutput()
}

// crash is fail for members whose watchers have seen their processes end.
func (m *testMachine) crash(names ...string) {
	for _, name := range names {
		m.Dead(m.now, &wire.Dead{Incarnation: 1, Node: name, From: "x", Crashed: true})
	}
	m.takeOutput()
}

// countMessages counts the packets and streams during d. All stream pings have
// the given outcome.
func (m *testMachine) countMessages(d time.Duration, outcome Outcome) (n int) {
	m.run(d, func(out *Output) {
		n += len(out.Packets) + len(out.StreamPings)
		for _, p := range out.StreamPings {
			m.StreamPingDone(m.now, p.Seq, outcome)
		}
	})
	return n
}

func TestPaceOfReconnects(t *testing.T) {
	// At the full pace, a node pings once in 2 s for each living member. Each
	// time it sends a packet and a stream ping, and asks a helper if there is
	// one.
	for _, c := range []struct {
		name        string
		events      func(m *testMachine)
		outcome     Outcome
		least, most int // messages in the second hour
	}{
		{"one host is lost", func(m *testMachine) { m.fail("b") }, NoAnswer, 0, 12},
		{"one process has ended", func(m *testMachine) { m.fail("b") }, Refused, 3, 15},
		{"half are cut off", func(m *testMachine) { m.fail("b", "c") }, NoAnswer, 2500, 2900},
		{"a firewall rejects half", func(m *testMachine) { m.fail("b", "c") }, Refused, 2500, 2900},
		{"this node is cut off", func(m *testMachine) { m.fail("b", "c", "d") }, NoAnswer, 6800, 7600},
		{"half have crashed", func(m *testMachine) { m.crash("b", "c") }, NoAnswer, 0, 25},
		{"all others have crashed", func(m *testMachine) { m.crash("b", "c", "d") }, Refused, 5, 60},
		{"one has crashed, and one host is lost", func(m *testMachine) { m.crash("b"); m.fail("c") }, NoAnswer, 0, 25},
		{"one is cut off, and the others crash", func(m *testMachine) { m.fail("b"); m.crash("c", "d") }, NoAnswer, 3400, 3800},
		{"other nodes have the addresses of half", func(m *testMachine) { m.fail("b", "c") }, OtherNode, 0, 2},
		{"half are cut off, and replaced", func(m *testMachine) {
			m.fail("b", "c")
			m.countMessages(time.Minute, NoAnswer)
			m.addMembers("e", "f")
		}, NoAnswer, 1200, 1500},
		{"one host is lost during a partition that has ended", func(m *testMachine) {
			m.fail("b", "c")
			m.countMessages(time.Minute, NoAnswer)
			m.Alive(m.now, aliveOf("c", 3, 2))
		}, NoAnswer, 0, 12},
		{"a new member restarts while half are cut off", func(m *testMachine) {
			m.fail("b", "c")
			m.countMessages(time.Minute, NoAnswer)
			m.Alive(m.now, aliveOf("e", 5, 1))
			m.fail("e", "d")
			m.Alive(m.now, aliveOf("d", 4, 2))
			m.Alive(m.now, aliveOf("e", 5, 2))
		}, NoAnswer, 1650, 1950},
		{"a member joins while half are cut off", func(m *testMachine) {
			m.countMessages(time.Minute, NoAnswer)
			m.fail("b")
			m.Alive(m.now, aliveOf("e", 5, 1))
			m.fail("c")
		}, NoAnswer, 1650, 1950},
		{"a member joins while half are suspected", func(m *testMachine) {
			m.countMessages(time.Minute, NoAnswer)
			m.Suspect(m.now, &wire.Suspect{Incarnation: 1, Node: "b", From: "d"})
			m.Suspect(m.now, &wire.Suspect{Incarnation: 1, Node: "c", From: "d"})
			m.Alive(m.now, aliveOf("e", 5, 1))
		}, NoAnswer, 1650, 1950},
		{"one has left, one has crashed, and one host is lost", func(m *testMachine) {
			m.addMembers("e")
			m.ForceRemove(m.now, "e")
			m.countMessages(time.Minute, NoAnswer)
			m.crash("b")
			m.fail("c")
		}, NoAnswer, 0, 25},
		{"one host is lost, and replaced at once", func(m *testMachine) {
			m.countMessages(time.Minute, NoAnswer)
			m.Alive(m.now, aliveOf("e", 5, 1))
			m.fail("b")
		}, NoAnswer, 0, 12},
		{"a member that sends no coordinates is cut off", func(m *testMachine) {
			m.table.find("b").located().rtts = roundTrips{0.001, 0.001}
			m.fail("b")
		}, NoAnswer, 1600, 2000},
	} {
		m := newSearchingMachine(t)
		c.events(m)
		m.countMessages(time.Hour, c.outcome)
		if got := m.countMessages(time.Hour, c.outcome); got < c.least || got > c.most {
			t.Errorf("%s: %d messages in the second hour, want %d to %d", c.name, got, c.least, c.most)
		}
	}
}

// A process may restart at the address at any time, and join nobody.
func TestPauseAtQuietAddressIsLimited(t *testing.T) {
	for _, outcome := range []Outcome{NoAnswer, Refused} {
		m := newSearchingMachine(t)
		m.fail("b")
		m.countMessages(12*time.Hour, outcome)
		// Each of three members sends four pings in an hour.
		if got := m.countMessages(10*time.Hour, outcome); got < 20 || got > 60 {
			t.Errorf("outcome %v: %d pings in ten hours, want about 40", outcome, got)
		}
	}
}

// A member has been down for a minute. Its three members together must ping it
// about every two seconds, whatever stands in for the refusal of its host.
func TestPaceBehindProxy(t *testing.T) {
	for name, outcomes := range map[string][]Outcome{
		"no proxy":                       {Refused},
		"it closes":                      {Closed},
		"it closes too late":             {Accepted},
		"it sometimes looks like a node": {OtherNode, Closed},
	} {
		m, pings := newSearchingMachine(t), 0
		answer := func(out *Output) {
			for _, p := range out.StreamPings {
				m.StreamPingDone(m.now, p.Seq, outcomes[pings%len(outcomes)])
				pings++
			}
		}
		m.fail("b")
		m.run(time.Minute, answer)
		before := pings
		m.run(9*time.Minute, answer)
		if got := pings - before; got < 12 || got > 36 { // 30 * ln(10) / 3 = 23
			t.Errorf("%s: %d pings of this node in nine minutes", name, got)
		}
	}
}

// A transport over TCP may log each packet that it cannot deliver, also on
// helpers. Such applications disable stream pings.
func TestLostHostGetsSinglePackets(t *testing.T) {
	m := newSearchingMachine(t, func(p *Params) { p.DisableStreamPings = true })
	m.fail("b")
	m.countMessages(fullPaceTime+time.Second, NoAnswer)
	packets := 0
	m.run(12*time.Hour, func(out *Output) {
		for _, p := range out.Packets {
			packets++
			if p.To.Name != "b" {
				t.Errorf("%s is asked for help", p.To.Name)
			}
		}
	})
	if packets == 0 || packets > 15 {
		t.Errorf("%d packets in twelve hours", packets)
	}
}

// Hosts that were lost long ago take no pings away from a partition.
func TestOldFailuresDoNotSlowHealing(t *testing.T) {
	m := newSearchingMachine(t)
	for _, name := range []string{"e", "f", "g", "h", "i", "j", "k", "l", "m", "n"} {
		m.addMembers(name)
		m.fail(name)
		m.countPings(time.Minute)
	}
	m.countPings(time.Hour)
	m.fail("b", "c", "d")
	m.countPings(20 * time.Minute)
	if got := m.countPings(time.Minute); got["b"]+got["c"]+got["d"] < 50 {
		t.Errorf("pings in a minute: %v", got)
	}
}

// The pair is cut before its first probe.
func TestJoinProvesMember(t *testing.T) {
	m := newTestMachine(t, func(p *Params) { p.ProbeInterval, p.GossipInterval, p.PushPullInterval = 0, 0, 0 })
	b := aliveOf("b", 2, 1)
	m.MergeJoinReply(m.now, addrOf(2), []wire.Row{{Name: "b", Addr: b.Addr, Port: b.Port, Incarnation: 1, Vsn: b.Vsn}}, true)
	m.fail("b")
	m.countPings(20 * time.Minute)
	if got := m.countPings(time.Minute)["b"]; got < 25 {
		t.Errorf("%d pings in a minute, want one in 2 s", got)
	}
}

// Half of a pair fails. Only if it may still run, it is pinged at the full pace.
func TestWhichSuspectsMayBeCutOff(t *testing.T) {
	for history, cutOff := range map[string]bool{
		"know b; dials b=refused":                           true, // a firewall may refuse
		"know b; dials b=refused; suspect b 1 from x ended": false,
		"know b; suspect b 1 from x ended":                  true, // a proxy may end streams
		"alive b 1; answering b; after 2s; answering":       true,
		"alive b 1": false, // it may be forged
	} {
		m := newMachineAfter(t, "start reconcile no-gossip; "+history+"; after 20s")
		m.timers.clear(&m.probing.timer)
		m.countMessages(10*time.Minute, Refused)
		if got := m.countMessages(time.Minute, Refused); (got >= 30) != cutOff {
			t.Errorf("after %q: %d messages in the eleventh minute", history, got)
		}
	}
}

// A member with a key that this node lacks looks like a node of another cluster.
func TestNewKeyRestartsTheSearch(t *testing.T) {
	keys := []*wire.Key{new(wire.Key)}
	m := newSearchingMachine(t, func(p *Params) { p.Keys = func() []*wire.Key { return keys } })
	m.fail("b", "c")
	m.countMessages(time.Hour, OtherNode)
	before := m.countMessages(fullPaceTime, OtherNode)
	keys = append(keys, new(wire.Key))
	if after := m.countMessages(fullPaceTime, NoAnswer); before > 1 || after < 10 {
		t.Errorf("%d messages before the new key, and %d in the same time after it", before, after)
	}
}

// A caller may ask at any time, also before the next search is due.
func TestFailedOmitsExpiredMembers(t *testing.T) {
	m := newSearchingMachine(t)
	m.fail("b")
	m.countMessages(time.Minute, NoAnswer)
	m.SetClock(m.now.Add(m.params.ReconcileTimeout))
	for x := range m.Machine.Failed {
		t.Errorf("%s is listed after ReconcileTimeout", x.Name)
	}
}
