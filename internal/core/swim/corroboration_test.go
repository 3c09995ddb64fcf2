package swim

import (
	"slices"
	"testing"
	"time"

	"github.com/memberlist/memberlist/internal/core/wire"
)

// In a cluster of two, no member can send a nack. So none is required.
func TestNoHelpers(t *testing.T) {
	m := newTestMachine(t)
	m.addMembers("b")
	m.run(3*time.Second, nil)
	if got := m.state("b"); got != "suspect" {
		t.Errorf("b, the only other member, is %s, want suspect", got)
	}
}

// The indirect ping is requested from the member that has sent a message last,
// because it is most likely alive.
func TestLastActiveMemberHelps(t *testing.T) {
	for round := range 20 {
		m := newTestMachine(t, func(p *Params) { p.IndirectChecks = 1 })
		m.addMembers("b", "c", "d", "e", "f", "g", "h")
		m.nextProbe()
		target := m.asks.probe.target
		sender := m.table.order[round%len(m.table.order)]
		if sender == target || sender == m.self {
			continue
		}
		ping := pingFrom(sender.Name, sender.Addr)
		m.Ping(m.now, Arrival{Peer: sender.target().Peer}, &ping, nil)
		m.takeOutput()
		out := m.tickAfter(500 * time.Millisecond)
		if len(out.Packets) != 1 || out.Packets[0].To.Name != sender.Name {
			t.Errorf("sent %+v, want one request to %s, which was active last", out.Packets, sender.Name)
		}
	}
}

// With three accusers a suspicion lasts for 4 s. But while this node receives
// nothing, and for two seconds afterwards, a suspect is not declared dead,
// because its refutation may be late.
func TestSuspicionsWaitDuringSilence(t *testing.T) {
	m := newTestMachine(t)
	m.addMembers("b", "c", "d", "e", "z")
	for _, from := range []string{"c", "d", "e"} {
		m.Suspect(m.now, &wire.Suspect{Incarnation: 1, Node: "b", From: from})
	}
	m.run(10*time.Second, nil) // the silence
	if got := m.state("b"); got != "suspect" {
		t.Fatalf("during the silence b is %s, want suspect", got)
	}
	m.Alive(m.now, aliveOf("z", 26, 1)) // ends the silence
	m.run(1900*time.Millisecond, nil)
	if got := m.state("b"); got != "suspect" {
		t.Fatalf("1.9 s after the silence b is %s, want suspect", got)
	}
	m.Alive(m.now, aliveOf("z", 26, 1))
	m.run(200*time.Millisecond, nil)
	if got := m.state("b"); got != "dead" {
		t.Errorf("2.1 s after the silence b is %s, want dead", got)
	}
}

// aboutOthers returns the broadcasts about members other than this node.
func aboutOthers(out *Output) []Broadcast {
	return slices.DeleteFunc(slices.Clone(out.Queued), func(b Broadcast) bool { return b.Name == "a" })
}

// A node that receives nothing lists the others as dead after the time of the
// longest probe and suspicion. It tells nobody, and the first table that it
// receives brings them back without a refutation.
func TestIsolatedNode(t *testing.T) {
	m := newTestMachine(t)
	m.addMembers("b", "c", "d", "e")
	_, longest, _ := m.params.suspicionBounds(5)
	limit := longest + m.params.intervals(m.params.AwarenessMax+silenceLimit+2)
	sent := 0
	m.run(limit, func(out *Output) { sent += len(aboutOthers(out)) })
	if m.NumAlive() != 1 || sent != 0 {
		t.Fatalf("%d members after %v, %d broadcasts about them, want only this node and none", m.NumAlive(), limit, sent)
	}
	var rows []wire.Row
	for i, name := range []string{"b", "c", "d", "e"} {
		a := aliveOf(name, i+2, 1)
		rows = append(rows, wire.Row{Name: a.Node, Addr: a.Addr, Port: a.Port, Incarnation: 1, Vsn: a.Vsn})
	}
	if learned := m.MergeJoinReply(m.now, addrOf(2), rows, true); learned != 4 || m.NumAlive() != 5 {
		t.Errorf("%d members are back, want 4", learned)
	}
}

// Many members fail at once, so that a probe has no living helper. A sweep finds
// the member that is left, which then helps to find the failed ones.
func TestSweepFindsHelper(t *testing.T) {
	m := newTestMachine(t)
	names := []string{"b", "c", "d", "e", "f", "g", "h", "i", "j", "k"}
	m.addMembers(names...)
	suspected := 0
	m.run(15*time.Second, func(out *Output) {
		suspected += len(eventsOf(out, Suspected))
		for _, p := range out.Packets { // only k is left: it answers pings, and sends nacks
			var ping wire.Ping
			var ask wire.IndirectPing
			switch {
			case p.To.Name != "k" || p.Body == nil:
			case wire.Type(p.Body[0]) == wire.TypePing && ping.Decode(p.Body[1:]) == nil:
				m.Ack(m.now, &wire.Ack{SeqNo: ping.SeqNo})
			case wire.Type(p.Body[0]) == wire.TypeIndirectPing && ask.Decode(p.Body[1:]) == nil:
				m.Nack(m.now, &wire.Nack{SeqNo: ask.SeqNo})
			}
		}
	})
	if suspected != len(names)-1 || m.state("k") != "alive" {
		t.Errorf("%d members are suspected, k is %s; want 9 and alive", suspected, m.state("k"))
	}
}

// No packet reaches this node, and the others are too busy with failed members to
// ping it. It must ask b over a stream, or it would take itself for isolated.
func TestLinkIsTestedByStream(t *testing.T) {
	m := newTestMachine(t, func(p *Params) { p.Without = Sweep })
	m.addMembers("b", "c", "d", "e", "f", "g", "h", "i", "j", "k")
	m.link.probes = outcomes{missed: 3}
	m.StreamPinged(m.now, Peer{Name: "b"})
	for range 20 {
		m.run(time.Second, func(out *Output) {
			for _, p := range out.StreamPings {
				if p.Name == "b" {
					m.StreamPingDone(m.now, p.Seq, Answered)
				}
			}
		})
		if silence := m.now.Sub(m.LastReceived()); silence > m.params.intervals(silenceLimit+1) {
			t.Fatalf("this node has received nothing for %v", silence)
		}
	}
}

// After a silence, probes are slow, and members may have failed meanwhile.
func TestSweepAfterSilence(t *testing.T) {
	m := newTestMachine(t)
	m.addMembers("b", "c", "d")
	m.timers.clear(&m.probing.timer)
	m.run(10*time.Second, nil)
	m.endSilence()
	sweeps := 0
	m.run(time.Second, func(out *Output) { sweeps += len(eventsOf(out, Swept)) })
	if sweeps != 1 {
		t.Errorf("%d sweeps, want 1", sweeps)
	}
}

// No packet reaches this node, so no nack shows that its link works when it asks
// two suspects for the last time. One stream ping to another member does.
func TestLastAskWithoutPackets(t *testing.T) {
	m := newTestMachine(t, func(p *Params) { p.Without = Sweep })
	m.timers.clear(&m.probing.timer)
	m.addMembers("b", "c", "d", "e", "f")
	m.link.probes = outcomes{missed: 3}
	m.Suspect(m.now, &wire.Suspect{Incarnation: 1, Node: "b", From: "a"})
	m.Suspect(m.now, &wire.Suspect{Incarnation: 1, Node: "c", From: "a"})
	m.run(2500*time.Millisecond, nil)
	m.StreamPinged(m.now, Peer{Name: "d"})
	tests := 0
	m.run(3*time.Second, func(out *Output) {
		for _, p := range out.StreamPings {
			if p.Name == "d" {
				tests++
				m.StreamPingDone(m.now, p.Seq, Answered)
			}
		}
	})
	if m.state("b") != "dead" || m.state("c") != "dead" || tests != 1 {
		t.Errorf("b is %s and c is %s after %d tests, want both dead after one", m.state("b"), m.state("c"), tests)
	}
}

// All others have failed, but a node of another cluster still pings a former
// member at the address of this node.
func TestPingsOfOtherClustersAreNoContact(t *testing.T) {
	m := newTestMachine(t)
	m.addMembers("b", "c", "d", "e", "f", "g")
	for range 20 * 60 {
		m.run(time.Second, func(*Output) {})
		p := pingFrom("z", addrOf(200))
		p.Node = "other"
		m.Ping(m.now, Arrival{Addr: addrOf(200)}, &p, nil)
	}
	if n := m.NumAlive(); n != 1 {
		t.Errorf("after 20 minutes, %d members are listed as alive, want only this node", n)
	}
}

// All packets of this node are lost, but it receives those of others. It must not
// list them for ever.
func TestOutgoingPacketsAreLost(t *testing.T) {
	m := newTestMachine(t)
	m.addMembers("b", "c", "d", "e")
	for range 90 {
		m.run(time.Second, func(*Output) {})
		m.receivePing("b", 2)
	}
	if m.NumAlive() != 1 {
		t.Errorf("%d members are listed, although none has answered for 90 seconds", m.NumAlive())
	}
}
