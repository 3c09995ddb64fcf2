package swim

import (
	"math/rand/v2"
	"net/netip"
	"slices"
	"testing"
	"time"

	"github.com/memberlist/memberlist/internal/core/wire"
)

// messagesTo returns the types of the messages that are sent directly to a
// member, and of all broadcasts.
func messagesTo(out *Output, to string) (direct, broadcast []wire.Type) {
	for _, p := range out.Packets {
		if p.To.Name == to {
			direct = append(direct, wire.Type(p.Body[0]))
		}
	}
	for _, q := range out.Queued {
		broadcast = append(broadcast, wire.Type(q.Body[0]))
	}
	return direct, broadcast
}

// This node changes its address. It must send a leave message first, and within
// a second an alive message with the new address. A leave message is a dead
// message from the member itself.
func TestMove(t *testing.T) {
	m := newTestMachine(t, func(p *Params) { p.ProbeInterval = 0 })
	m.addMembers("b")
	m.Move(m.now, addrOf(9))
	leave := []wire.Type{wire.TypeDead}
	out := m.takeOutput()
	if direct, broadcast := messagesTo(out, "b"); !slices.Equal(direct, leave) || !slices.Equal(broadcast, leave) {
		t.Errorf("sent %v, broadcast %v, want a leave message first", direct, broadcast)
	}
	if events := eventsOf(out, Updated); len(events) != 1 || events[0].Member.Addr != addrOf(9) {
		t.Errorf("events %+v, want an update of ourselves", out.Events)
	}
	alive := []wire.Type{wire.TypeAlive}
	if direct, broadcast := messagesTo(m.tickAfter(time.Second), "b"); !slices.Equal(direct, alive) || !slices.Equal(broadcast, alive) {
		t.Errorf("sent %v, broadcast %v, want an alive message next", direct, broadcast)
	}
	m.Move(m.now, addrOf(9))
	if out := m.takeOutput(); len(out.Packets)+len(out.Events) != 0 {
		t.Errorf("a move to the same address caused %+v, want nothing", out)
	}
}

// Two members move at nearly the same time. If one misses the other's leave message,
// and still reaches the old address, it takes the new one for a second process.
func TestMoveIsSentToMovingMember(t *testing.T) {
	for after, want := range map[time.Duration]int{300 * time.Millisecond: 1, 5 * time.Second: 0} {
		m := newTestMachine(t, func(p *Params) { p.ProbeInterval = 0 })
		m.addMembers("b", "c")
		m.Dead(m.now, &wire.Dead{Incarnation: 1, Node: "b", From: "b"})
		m.tickAfter(after)
		m.Move(m.now, addrOf(9))
		if direct, _ := messagesTo(m.takeOutput(), "b"); len(direct) != want {
			t.Errorf("%v after its leave, b gets %v, want %d messages", after, direct, want)
		}
	}
}

// Member b moves because this node does not reach it, and has declared it dead. A
// helper might still get an ack from the old address, so that must not be asked.
func TestMoveOfDeadMemberIsAccepted(t *testing.T) {
	m := newTestMachine(t, func(p *Params) { p.ProbeInterval = 0 })
	m.addMembers("b", "c")
	m.Dead(m.now, &wire.Dead{Incarnation: 1, Node: "b", From: "c"})
	m.Dead(m.now, &wire.Dead{Incarnation: 1, Node: "b", From: "b"})
	m.Alive(m.now, aliveOf("b", 9, 2))
	if x, _ := m.Lookup("b"); x.Addr != addrOf(9) || x.State != Alive {
		t.Errorf("b is %v at %v, want it alive at the new address", x.State, x.Addr)
	}
}

// A node without other members sends no leave message.
func TestMoveAlone(t *testing.T) {
	m := newTestMachine(t)
	m.Move(m.now, addrOf(9))
	if _, broadcast := messagesTo(m.takeOutput(), "b"); !slices.Equal(broadcast, []wire.Type{wire.TypeAlive}) {
		t.Errorf("broadcast %v, want an alive message", broadcast)
	}
	if n := len(m.Rows(nil)); n != 1 {
		t.Errorf("%d rows, want our own", n)
	}
}

// This node, a, changes its address. The machine "other" is another member, z,
// which knows a at the old address. It must accept the new address from the
// broadcasts of a and from a push/pull, without a conflict.
func TestMoveIsAccepted(t *testing.T) {
	for _, byPushPull := range []bool{false} {
		m := newTestMachine(t, func(p *Params) { p.ProbeInterval = 0 })
		m.addMembers("b")
		m.Update(m.now, []byte("meta"), nil)
		m.takeOutput()
		other := &testMachine{TB: t, Machine: New(m.params, rand.New(rand.NewPCG(1, 2))), now: m.now}
		other.Start(other.now, Identity{Name: "z", Addr: addrOf(26), Versions: ourVersions})
		other.Alive(other.now, aliveOf("a", 1, 1))
		other.takeOutput()
		m.Move(m.now, addrOf(9))
		for _, row := range m.Rows(nil) {
			if row.Name == "a" && string(row.Meta) != "meta" {
				t.Errorf("a row about ourselves has the metadata %q, want meta", row.Meta)
			}
		}
		if byPushPull {
			other.Merge(other.now, m.Rows(nil))
		} else {
			// The leave message, and then the alive message.
			for _, out := range []*Output{m.takeOutputCopy(), m.tickAfter(time.Second)} {
				for _, q := range out.Queued {
					other.handle(q.Body)
				}
			}
		}
		x, _ := other.Lookup("a")
		out := other.takeOutput()
		if x.Addr != addrOf(9) || x.State != Alive || len(eventsOf(out, Conflict)) != 0 {
			t.Errorf("by push/pull: %v: a is %v at %v, events %+v; want it alive at the new address, without a conflict", byPushPull, x.State, x.Addr, out.Events)
		}
	}
}

// This node, a, has changed its address. Then an alive message about it arrives
// with the former address. This node refutes the message only if the
// incarnation in it is not lower than that of this node.
func TestOutdatedClaimAboutUs(t *testing.T) {
	m := newTestMachine(t)
	m.addMembers("b")
	m.Move(m.now, addrOf(9))
	m.takeOutput()
	m.Alive(m.now, aliveOf("a", 1, 1))
	if out := m.takeOutput(); len(out.Events)+len(out.Queued) != 0 {
		t.Errorf("an old message with our former address caused %+v, want nothing", out)
	}
	m.Alive(m.now, aliveOf("a", 1, 8))
	if out := m.takeOutput(); len(eventsOf(out, Refuted)) != 1 {
		t.Errorf("a newer message with our former address caused %+v, want a refutation", out.Events)
	}
}

// PingedBy must return the address of a member that has pinged this node since
// its latest change of address.
func TestPingedBy(t *testing.T) {
	m := newTestMachine(t)
	m.addMembers("b", "c")
	m.receivePing("x", 7)
	if m.PingedBy().IsValid() {
		t.Error("a ping of a process that is not a member counts")
	}
	m.receivePing("b", 2)
	if got := m.PingedBy(); got != addrOf(2).Addr() {
		t.Errorf("pinged by %v, want %v", got, addrOf(2).Addr())
	}
	m.Move(m.now, addrOf(9))
	if m.PingedBy().IsValid() {
		t.Error("a ping to the former address counts")
	}
}

// Node a asks b for an echo at another address of its host. All packets are in plain
// text, so no reply may be longer than its cause.
func TestEcho(t *testing.T) {
	other := addrOf(9)
	for _, isReached := range []bool{true, false} {
		a := newTestMachine(t)
		a.addMembers("b")
		b := &testMachine{TB: t, Machine: New(defaultParams(), rand.New(rand.NewPCG(1, 2))), now: a.now}
		b.Start(b.now, Identity{Name: "b", Addr: addrOf(2), Versions: ourVersions})
		b.Alive(b.now, aliveOf("a", 1, 1))
		b.takeOutput()
		// receive decodes the only packet of a machine, which must go to an address.
		receive := func(of *testMachine, source, to netip.AddrPort, message interface{ Decode([]byte) error }) Arrival {
			t.Helper()
			packets := of.takeOutput().Packets
			if len(packets) != 1 || packets[0].To.Addr != to || message.Decode(packets[0].Body[1:]) != nil {
				t.Fatalf("the packets are %+v, want a %T to %v", packets, message, to)
			}
			return Arrival{Addr: source, MaxReply: len(packets[0].Body)}
		}

		a.Echo(a.now, a.table.find("b").Identity, other.Addr(), time.Second, make(chan Answer))
		request, ping, ack := new(wire.IndirectPing), new(wire.Ping), new(wire.Ack)
		b.IndirectPing(b.now, receive(a, other, addrOf(2), request), request)
		from := receive(b, addrOf(2), other, ping)
		var answers []Answer
		if isReached {
			a.Ping(a.now, from, ping, nil)
			receive(a, other, addrOf(2), ack)
			b.Ack(b.now, ack)
			receive(b, addrOf(2), other, ack)
			a.Ack(a.now, ack)
			answers = append(answers, a.takeOutput().Answers...)
		}
		a.run(2*time.Second, func(out *Output) { answers = append(answers, out.Answers...) })
		if len(answers) != 1 || answers[0].OK != isReached {
			t.Errorf("b reaches the address: %t; the answers are %+v", isReached, answers)
		}
	}
}

// handle passes an encoded alive or dead message to the machine.
func (m *testMachine) handle(body []byte) {
	var a wire.Alive
	var d wire.Dead
	if wire.Type(body[0]) == wire.TypeAlive && a.Decode(body[1:]) == nil {
		m.Alive(m.now, &a)
	} else if wire.Type(body[0]) == wire.TypeDead && d.Decode(body[1:]) == nil {
		m.Dead(m.now, &d)
	}
}
