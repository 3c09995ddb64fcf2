package swim

import (
	"errors"
	"net/netip"
	"strings"
	"testing"
	"time"

	"github.com/memberlist/memberlist/internal/core/wire"
)

func TestInvalidClaimsAreIgnored(t *testing.T) {
	for _, c := range []struct {
		name   string
		change func(*wire.Alive)
		err    error
	}{
		{"no versions", func(a *wire.Alive) { a.Vsn = nil }, checkVersions(nil)},
		{"no address", func(a *wire.Alive) { a.Addr = nil }, errAddress},
		{"an address of five bytes", func(a *wire.Alive) { a.Addr = make([]byte, 5) }, errAddress},
		{"a name too long for a packet", func(a *wire.Alive) { a.Node = strings.Repeat("n", 65536) }, errTooLong},
		{"metadata too long for a packet", func(a *wire.Alive) { a.Meta = make([]byte, 65536) }, errTooLong},
		{"an empty message", func(a *wire.Alive) { *a = wire.Alive{} }, errAddress},
	} {
		t.Run(c.name, func(t *testing.T) {
			m := newTestMachine(t)
			a := aliveOf("b", 2, 1)
			c.change(a)
			m.Alive(m.now, a)
			out := m.takeOutput()
			if events := eventsOf(out, Ignored); len(events) != 1 || !errors.Is(events[0].Err, c.err) || events[0].Reason != ReasonInvalid {
				t.Errorf("events %+v, want it ignored because of %v", out.Events, c.err)
			}
			if m.Len() != 1 || len(out.Queued) != 0 {
				t.Errorf("%d members, %d broadcasts, want only this node and no broadcast", m.Len(), len(out.Queued))
			}
			row := wire.Row{Name: a.Node, Addr: a.Addr, Port: a.Port, Meta: a.Meta, Incarnation: 1, Vsn: a.Vsn}
			good := m.rowOf("c", 3, 1)
			m.Merge(m.now, []wire.Row{row, good})
			if m.Len() != 2 || m.state("c") != "alive" {
				t.Error("the invalid row is stored, or the valid one is not")
			}
		})
	}
}

// rowOf returns a row that lists the node with that name as alive at addrOf(n).
func (m *testMachine) rowOf(name string, n int, inc uint32) wire.Row {
	a := aliveOf(name, n, inc)
	return wire.Row{Name: a.Node, Addr: a.Addr, Port: a.Port, Meta: a.Meta, Incarnation: inc, Vsn: a.Vsn}
}

// The version bytes in an alive message are the minimum, maximum and current
// protocol version, and then the same for the protocol of the delegates.
func TestUnusualClaimsAreAccepted(t *testing.T) {
	for _, c := range []struct {
		name   string
		change func(*wire.Alive)
	}{
		{"an empty name", func(a *wire.Alive) { a.Node = "" }},
		{"600 bytes of meta", func(a *wire.Alive) { a.Meta = make([]byte, 600) }},
		{"a name of 1500 bytes", func(a *wire.Alive) { a.Node = strings.Repeat("n", 1500) }},
		{"seven version bytes", func(a *wire.Alive) { a.Vsn = append(a.Vsn, 77) }},
		{"the oldest versions", func(a *wire.Alive) { a.Vsn = []byte{1, 1, 1, 0, 0, 0} }},
		{"a current version above our maximum, but a minimum that we support", func(a *wire.Alive) { a.Vsn = []byte{1, 9, 9, 0, 0, 0} }},
	} {
		t.Run(c.name, func(t *testing.T) {
			m := newTestMachine(t)
			a := aliveOf("b", 2, 1)
			c.change(a)
			m.Alive(m.now, a)
			if out := m.takeOutput(); len(eventsOf(out, Joined)) != 1 || len(out.Queued) != 1 {
				t.Errorf("output %+v, want one join and one broadcast", out)
			}
		})
	}
}

// A claim about this node (incarnation 1) that differs from its own is refuted,
// even if it is invalid: other nodes may have accepted it.
func TestInvalidClaimAboutSelf(t *testing.T) {
	for _, c := range []struct {
		name    string
		vsn     []byte // the claim's minimum, maximum and current protocol version, then the same for the delegates
		inc     uint32 // incarnation in the claim
		refuted bool
	}{
		{"no versions", nil, 1, true},
		{"a current version above the maximum", []byte{1, 5, 9, 0, 0, 0}, 1, true},
		{"other versions than those of this node", []byte{1, 4, 2, 0, 0, 0}, 1, true},
		{"the same versions with a higher incarnation", ourVersions.Append(nil), 2, true},
		{"an older incarnation", nil, 0, false},
		{"versions that all nodes reject", make([]byte, 6), 1, false},
		{"the node's own claim", ourVersions.Append(nil), 1, false},
	} {
		t.Run(c.name, func(t *testing.T) {
			m := newTestMachine(t)
			a := aliveOf("a", 1, c.inc)
			a.Vsn = c.vsn
			m.Alive(m.now, a)
			if got := len(eventsOf(m.takeOutput(), Refuted)) == 1; got != c.refuted {
				t.Errorf("refuted: %v, want %v", got, c.refuted)
			}
		})
	}
}

// b announces its known IPv4 address as an IPv4-mapped IPv6 address, which has
// 16 bytes. This is not a conflict, and the new form is stored.
func TestIPv4MappedAddress(t *testing.T) {
	m := newTestMachine(t)
	m.addMembers("b")
	long := aliveOf("b", 2, 2)
	ip := netip.AddrFrom4([4]byte(long.Addr)).As16()
	long.Addr = ip[:]
	m.Alive(m.now, long)
	out := m.takeOutput()
	if events := eventsOf(out, Conflict); len(events) != 0 {
		t.Fatal("two forms of one address caused a conflict")
	}
	var sent wire.Alive
	if err := sent.Decode(out.Queued[0].Body[1:]); err != nil || len(sent.Addr) != 16 {
		t.Errorf("broadcast with %d bytes, want the form in which it came; %v", len(sent.Addr), err)
	}
	for _, r := range m.Rows(nil) {
		if want := map[string]int{"a": 4, "b": 16}[r.Name]; len(r.Addr) != want {
			t.Errorf("the row of %s has %d bytes of address, want %d", r.Name, len(r.Addr), want)
		}
	}
}

// Our own port replaces a missing one. With protocol version 1 it replaces
// every port.
func TestPortZero(t *testing.T) {
	for _, c := range []struct {
		name  string
		fixed bool   // Params.PortFixed
		port  uint16 // in the message
		want  uint16 // in the table
	}{
		{"no port", false, 0, 7946},
		{"a port", false, 99, 99},
		{"a port, in protocol version 1", true, 99, 7946},
	} {
		t.Run(c.name, func(t *testing.T) {
			m := newTestMachine(t, func(p *Params) { p.PortFixed = c.fixed })
			a := aliveOf("b", 2, 1)
			a.Port = c.port
			m.Alive(m.now, a)
			if x, _ := m.Lookup("b"); x.Addr.Port() != c.want {
				t.Errorf("port %d, want %d", x.Addr.Port(), c.want)
			}
		})
	}
}

// Member b, the holder of the name, is known at incarnation 5. Then an alive
// message claims the name for another address.
func TestNameConflict(t *testing.T) {
	const reclaim = 10 * time.Second
	for _, c := range []struct {
		name     string
		death    *wire.Dead    // the message that declares the holder dead; nil: there was none
		after    time.Duration // time from the death to the alive message
		suspect  bool          // the holder is suspect
		reclaim  time.Duration // Params.DeadNodeReclaimTime
		inc      uint32        // incarnation in the alive message
		conflict bool          // expected result: the holder keeps its name
	}{
		{name: "rejected while the holder is alive", inc: 9, conflict: true},
		{name: "rejected while the holder is suspect", suspect: true, inc: 9, conflict: true},
		{name: "rejected while the holder is dead, if names are never reclaimed", death: &wire.Dead{Incarnation: 5, Node: "b", From: "x"}, after: 29 * time.Second, inc: 9, conflict: true},
		{name: "rejected until the holder has been dead for longer than the reclaim time", death: &wire.Dead{Incarnation: 5, Node: "b", From: "x"}, after: reclaim, reclaim: reclaim, inc: 9, conflict: true},
		{name: "accepted after the reclaim time", death: &wire.Dead{Incarnation: 5, Node: "b", From: "x"}, after: reclaim + 1, reclaim: reclaim, inc: 9},
		{name: "accepted after the reclaim time with a lower incarnation, too", death: &wire.Dead{Incarnation: 5, Node: "b", From: "x"}, after: reclaim + 1, reclaim: reclaim, inc: 1},
		{name: "accepted after the holder has left", death: &wire.Dead{Incarnation: 5, Node: "b", From: "b"}, inc: 3},
	} {
		t.Run(c.name, func(t *testing.T) {
			m := newTestMachine(t, func(p *Params) {
				p.DeadNodeReclaimTime = c.reclaim
				p.Without = Takeover // which would ping the holder first
			})
			m.Alive(m.now, aliveOf("b", 2, 5))
			if c.death != nil {
				m.Dead(m.now, c.death)
			}
			if c.suspect {
				m.Suspect(m.now, &wire.Suspect{Incarnation: 5, Node: "b", From: "x"})
			}
			was := m.state("b")
			m.takeOutput()
			m.advance(c.after)
			m.Alive(m.now, aliveOf("b", 3, c.inc))
			out := m.takeOutput()
			got, _ := m.Lookup("b")
			if c.conflict {
				events := eventsOf(out, Conflict)
				if len(events) != 1 || events[0].Other.Addr != addrOf(3) || events[0].Member.Addr != addrOf(2) || len(out.Queued) != 0 {
					t.Errorf("output %+v, want a conflict", out)
				}
				if got.Addr != addrOf(2) || got.State.String() != was {
					t.Errorf("b is %v at %v, want it unchanged", got.State, got.Addr)
				}
				return
			}
			if len(eventsOf(out, Joined)) != 1 || got.Addr != addrOf(3) || got.State != Alive || got.Incarnation != c.inc {
				t.Errorf("b is %v@%d at %v, events %+v; want it alive at the claimed address", got.State, got.Incarnation, got.Addr, out.Events)
			}
		})
	}
}

// A process at 10.0.0.9 is said to have the name of this node, which is a. That
// is a conflict only if it answers.
func TestConflictWithOwnName(t *testing.T) {
	m := newTestMachine(t)
	m.Alive(m.now, aliveOf("a", 9, 7))
	m.Alive(m.now, aliveOf("a", 9, 7))
	out := m.takeOutput()
	if len(out.Packets) != 1 || out.Packets[0].To.Addr != addrOf(9) || len(eventsOf(out, Conflict)) != 0 {
		t.Fatalf("output %+v, want one ping to the other process and no conflict yet", out)
	}
	var ping wire.Ping
	if err := ping.Decode(out.Packets[0].Body[1:]); err != nil {
		t.Fatal(err)
	}
	m.Ack(m.now, &wire.Ack{SeqNo: ping.SeqNo})
	if answered := m.takeOutput(); len(eventsOf(answered, Conflict)) != 1 || len(out.Queued)+len(answered.Queued) != 0 {
		t.Errorf("output after the ack %+v, want one conflict and no broadcast", answered)
	}
}

// A node cannot join if its versions are incompatible with those of the
// members. A forged member without a name must not count: it would never fail,
// because any node answers a ping without a name.
func TestNamelessMemberVersions(t *testing.T) {
	m := newTestMachine(t)
	m.addMembers("b")
	nameless := aliveOf("", 9, 1)
	nameless.Vsn = []byte{1, 2, 2, 0, 0, 0} // supports only protocol versions 1 and 2
	m.Alive(m.now, nameless)
	row := m.rowOf("", 9, 1)
	row.Vsn = nameless.Vsn
	joining := m.rowOf("c", 3, 1)
	joining.Vsn = []byte{1, 5, 3, 0, 0, 0} // speaks protocol version 3
	for _, rows := range [][]wire.Row{{joining}, {joining, row}} {
		if _, _, err := m.Check(rows, addrOf(3)); err != nil {
			t.Errorf("%d rows are refused: %v", len(rows), err)
		}
	}
}
