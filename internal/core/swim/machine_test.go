package swim

import (
	"testing"
	"time"

	"github.com/memberlist/memberlist/internal/core/wire"
)

// Member b answers no pings, but c and d do. Then b must become suspect, then
// dead, and then be removed from the table.
func TestFailedMember(t *testing.T) {
	m := newTestMachine(t)
	m.addMembers("b", "c", "d")
	eventsOfB := map[EventKind]int{}
	answer := func(out *Output) {
		for _, p := range out.Packets {
			if p.Body == nil { // only broadcasts
				continue
			}
			if wire.Type(p.Body[0]) == wire.TypeIndirectPing && m.asks.probe != nil { // c or d pings b, and gets no ack either
				m.Nack(m.now, &wire.Nack{SeqNo: m.asks.probe.seq})
			}
			if wire.Type(p.Body[0]) != wire.TypePing {
				continue
			}
			var ping wire.Ping
			if err := ping.Decode(p.Body[1:]); err != nil {
				t.Fatal(err)
			}
			if ping.Node != "b" {
				m.Ack(m.now, &wire.Ack{SeqNo: ping.SeqNo})
			}
		}
		for _, e := range out.Events {
			if e.Member.Name == "b" {
				eventsOfB[e.Kind]++
			}
		}
	}
	m.run(4*time.Second+500*time.Millisecond, answer) // each second begins one probe
	if got := m.state("b"); got != "suspect" {
		t.Fatalf("after all members were probed, b is %q, want suspect", got)
	}
	m.run(26*time.Second, answer) // a suspicion lasts for at most 24 s
	if got := m.state("b"); got != "dead" {
		t.Fatalf("after the suspicion b is %q, want dead", got)
	}
	m.run(31*time.Second, answer) // GossipToTheDeadTime is 30 s
	if got := m.state("b"); got != "" {
		t.Fatalf("after GossipToTheDeadTime b is still in the table as %q", got)
	}
	if eventsOfB[Suspected] != 1 || eventsOfB[Departed] != 1 {
		t.Errorf("suspected %d times, departed %d times; want once each", eventsOfB[Suspected], eventsOfB[Departed])
	}
	if m.NumAlive() != 3 {
		t.Errorf("%d alive, want 3", m.NumAlive())
	}
}

// Node x suspects this node, whose name is a. This node must answer with an
// incarnation that is one higher than that of the suspicion.
func TestRefuteSuspicion(t *testing.T) {
	m := newTestMachine(t)
	m.Suspect(m.now, &wire.Suspect{Incarnation: 7, Node: "a", From: "x"})
	out := m.takeOutput()
	if got := m.Self().Incarnation; got != 8 {
		t.Errorf("our incarnation is %d, want 8", got)
	}
	if len(out.Queued) != 1 || out.Queued[0].Name != "a" {
		t.Errorf("broadcasts %v, want one under our name", out.Queued)
	}
	if events := eventsOf(out, Refuted); len(events) != 1 || events[0].From != "x" {
		t.Errorf("events %+v, want one refutation of x", events)
	}
}

// Member b pings this node, whose name is a. The ack must go to b. It may carry
// broadcasts, because b is a member.
func TestPingIsAcked(t *testing.T) {
	m := newTestMachine(t)
	m.addMembers("b")
	ip := addrOf(2).Addr().As4()
	m.Ping(m.now, Arrival{Addr: addrOf(2)},
		&wire.Ping{SeqNo: 9, Node: "a", SourceAddr: ip[:], SourcePort: 7946, SourceNode: "b"}, []byte("hi"))
	out := m.takeOutput()
	if len(out.Packets) != 1 {
		t.Fatalf("%d packets, want 1", len(out.Packets))
	}
	p := out.Packets[0]
	var ack wire.Ack
	if err := ack.Decode(p.Body[1:]); err != nil || ack.SeqNo != 9 || string(ack.Payload) != "hi" {
		t.Errorf("ack %+v, %v, want number 9 with the payload", ack, err)
	}
	if p.NoPiggyback || p.To.Addr != addrOf(2) || p.To.Name != "b" || !p.To.Checksum {
		t.Errorf("sent to %+v, without broadcasts: %v", p.To, p.NoPiggyback)
	}
}
