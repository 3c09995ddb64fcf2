package swim

import (
	"fmt"
	"testing"
	"time"

	"github.com/memberlist/memberlist/internal/core/wire"
)

// A contradiction is a message to a member with the state that it has in our
// table. It is sent when an outdated alive message about the member arrives.
// All 200 nodes of the cluster receive the alive message, but only about
// numReacting of them should react. So one node should react with a probability
// of numReacting/200.
func TestFewNodesContradict(t *testing.T) {
	m, _ := newLargeCluster(t, 200)
	m.Dead(m.now, &wire.Dead{Node: "node-00100", Incarnation: 9, From: "node-00002"})
	m.takeOutput()
	const tries = 2000
	sent := 0
	for range tries {
		m.advance(tellInterval)
		m.Alive(m.now, aliveOf("node-00100", 100, 1))
		sent += len(m.takeOutput().Packets)
	}
	if want := tries * numReacting / 200; sent < want/2 || sent > 2*want {
		t.Errorf("sent %d of %d times, want about %d", sent, tries, want)
	}
}

// Many members that are listed as dead send pings. The ack to such a member
// also informs it of its death, but only maxTells times per second in
// all.
func TestMaxContradictions(t *testing.T) {
	m := newTestMachine(t)
	const members = 3 * maxTells
	for i := 2; i < members+2; i++ { // number 1 is this node
		name := fmt.Sprint("n", i)
		m.Alive(m.now, aliveOf(name, i, 1))
		m.Dead(m.now, &wire.Dead{Node: name, Incarnation: 1, From: "x"})
	}
	m.takeOutput()
	sent := 0
	for range 3 {
		for i := 2; i < members+2; i++ {
			m.receivePing(fmt.Sprint("n", i), i)
		}
		for _, p := range m.takeOutput().Packets {
			if p.Extra != nil { // the dead message
				sent++
			}
		}
		m.advance(tellInterval / 4)
	}
	if sent != maxTells {
		t.Errorf("%d members were informed within a second, want %d", sent, maxTells)
	}
}

// b is listed as dead, and sends an outdated alive message and a ping. Each of
// them would cause a contradiction if the rule were enabled.
func TestWithoutContradictions(t *testing.T) {
	m := newTestMachine(t, func(p *Params) { p.Without = Contradiction })
	m.addMembers("b")
	m.Dead(m.now, &wire.Dead{Node: "b", Incarnation: 9, From: "c"})
	m.takeOutput()
	m.Alive(m.now, aliveOf("b", 2, 1))
	m.receivePing("b", 2)
	out := m.takeOutput()
	if len(out.Packets) != 1 || out.Packets[0].Extra != nil {
		t.Errorf("sent %v, want only an ack", out.Packets)
	}
}

// The ack to a suspect also carries the suspicion, so that the suspect can
// refute it.
func TestAckWithAccusation(t *testing.T) {
	m := newTestMachine(t)
	m.addMembers("b")
	m.Suspect(m.now, &wire.Suspect{Node: "b", Incarnation: 1, From: "c"})
	m.takeOutput()
	m.advance(time.Millisecond)
	ping := pingFrom("b", addrOf(2))
	ping.SeqNo = 3
	m.Ping(m.now, Arrival{Addr: addrOf(2)}, &ping, []byte("payload"))
	p := m.takeOutput().Packets[0]
	var ack wire.Ack
	var suspect wire.Suspect
	if err := ack.Decode(p.Body[1:]); err != nil || ack.SeqNo != 3 || string(ack.Payload) != "payload" {
		t.Errorf("ack %+v, %v, want number 3 with the payload", ack, err)
	}
	if err := suspect.Decode(p.Extra[1:]); err != nil || suspect.Node != "b" || suspect.From != "a" {
		t.Errorf("suspect %+v, %v, want a suspicion of b by a", suspect, err)
	}
}

// An authenticated ping may state the name of suspect b, but another address.
// The ack goes to that address, but without the suspicion.
func TestAccusationDestination(t *testing.T) {
	for n, want := range map[int]bool{2: true, 9: false} { // the ping states addrOf(n); b is at addrOf(2)
		m := newTestMachine(t)
		m.addMembers("b")
		m.Suspect(m.now, &wire.Suspect{Node: "b", Incarnation: 1, From: "c"})
		m.takeOutput()
		ping := pingFrom("b", addrOf(n))
		m.Ping(m.now, Arrival{Addr: addrOf(n), Authenticated: true}, &ping, nil)
		if p := m.takeOutput().Packets[0]; p.To.Addr != addrOf(n) || (p.Extra != nil) != want {
			t.Errorf("sent to %v with suspicion %x, want it at %v: %v", p.To.Addr, p.Extra, addrOf(n), want)
		}
	}
}

// This node receives an outdated alive message about b. If c has declared b
// dead, b must be sent the dead message, so that it can refute. If b has left,
// it must be sent nothing.
func TestLeftMemberIsNotContradicted(t *testing.T) {
	for from, want := range map[string]int{"b": 0, "c": 1} { // a dead message from b about itself means that b has left
		m := newTestMachine(t)
		m.addMembers("b", "c")
		m.Dead(m.now, &wire.Dead{Incarnation: 3, Node: "b", From: from})
		m.takeOutput()
		claim := aliveOf("b", 2, 2)
		claim.Meta = []byte("other")
		m.Alive(m.now, claim)
		if got := len(m.takeOutput().Packets); got != want {
			t.Errorf("dead message from %s: b is informed %d times, want %d", from, got, want)
		}
	}
}
