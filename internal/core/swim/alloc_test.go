package swim

import (
	"slices"
	"testing"
	"time"

	"github.com/memberlist/memberlist/internal/core/wire"
	"github.com/memberlist/memberlist/internal/testutil/longtest"
)

// Frequent inputs must not allocate memory once the buffers have grown.
func TestHotPathAllocations(t *testing.T) {
	if longtest.Race() {
		t.Skip("the race detector allocates, too")
	}
	m, _ := newLargeCluster(t, 100)
	m.run(2*time.Second, func(*Output) {}) // lets the buffers grow
	ip := addrOf(50).Addr().As4()
	ping := &wire.Ping{SeqNo: 9, Node: "a", SourceAddr: ip[:], SourcePort: 7946, SourceNode: "node-00050"}
	known := aliveOf("node-00050", 50, 1)
	rows := m.Rows(nil)
	from := Arrival{Addr: addrOf(50)}
	for name, do := range map[string]func(){
		"an alive message without a change": func() { m.Alive(m.now, known) },
		"an old suspicion":                  func() { m.Suspect(m.now, &wire.Suspect{Node: "node-00050", From: "x"}) },
		"a ping and its ack":                func() { m.Ping(m.now, from, ping, nil); m.takeOutput() },
		"a tick with nothing due":           func() { m.Tick(m.now) },
		"a push/pull without a change":      func() { m.Merge(m.now, rows) },
		"a version check":                   func() { _, _, _ = m.Check(rows, addrOf(50)) },
		"a round of gossip":                 func() { m.gossip(); m.takeOutput() },
		"a lookup of a member":              func() { m.Lookup("node-00050") },
	} {
		do()
		do() // twice, because the machine and the test swap two outputs, and the buffers of both must grow
		if n := testing.AllocsPerRun(200, do); n != 0 {
			t.Errorf("%s: %.2f allocations, want none", name, n)
		}
	}
}

// A decoded message shares its memory with the received packet. So the machine
// must copy what it keeps. This test clears each packet when its message was
// handled, and then checks what the machine has kept.
func TestKeptDataIsCopied(t *testing.T) {
	m := newTestMachine(t)
	m.addMembers("f", "g", "h", "i") // a confirmation causes an event only if there are at least four members
	claim := aliveOf("bravo", 2, 1)
	claim.Meta = []byte("meta")
	packet := claim.Append(nil)
	var alive wire.Alive
	if err := alive.Decode(packet[1:]); err != nil {
		t.Fatal(err)
	}
	m.Alive(m.now, &alive)
	clear(packet)
	if x, ok := m.Lookup("bravo"); !ok || x.Name != "bravo" || string(x.Meta) != "meta" {
		t.Errorf("the identity of bravo changed to %+v", x.Identity)
	}
	for _, from := range []string{"xray", "yankee"} {
		packet = (&wire.Suspect{Incarnation: 1, Node: "bravo", From: from}).Append(nil)
		var s wire.Suspect
		if err := s.Decode(packet[1:]); err != nil {
			t.Fatal(err)
		}
		m.Suspect(m.now, &s)
		clear(packet)
	}
	packet = (&wire.IndirectPing{SeqNo: 1, Target: []byte{10, 0, 0, 9}, Port: 1, Node: "zulu", SourceAddr: []byte{10, 0, 0, 8}, SourcePort: 1, SourceNode: "whiskey"}).Append(nil)
	var ask wire.IndirectPing
	if err := ask.Decode(packet[1:]); err != nil {
		t.Fatal(err)
	}
	authenticated := Arrival{Authenticated: true} // so that the ack is relayed to the source that the request states
	m.IndirectPing(m.now, authenticated, &ask)
	clear(packet)
	out := m.takeOutput()
	if got := m.table.find("bravo").suspicion.accusers; !slices.Equal(got, []string{"xray", "yankee"}) {
		t.Errorf("accusers %q, want xray and yankee", got)
	}
	if events := eventsOf(out, Confirmed); len(events) != 1 || events[0].From != "yankee" {
		t.Errorf("events %+v, want a confirmation by yankee", events)
	}
	if p := out.Packets[0]; p.To.Name != "zulu" {
		t.Errorf("the indirect ping goes to %q, want zulu", p.To.Name)
	}
	m.Ack(m.now, &wire.Ack{SeqNo: m.seq}) // the ack of zulu
	if p := m.takeOutput().Packets[0]; p.To.Name != "whiskey" {
		t.Errorf("the ack is relayed to %q, want whiskey", p.To.Name)
	}
}

func TestMemberSize(t *testing.T) {
	if got := bytesPerMember(t, 10_000); got > 250 {
		t.Errorf("%.0f bytes for each of 10,000 members, want 250 at most", got)
	}
}

// An output belongs to the caller until it is passed to Take again. Until then,
// further inputs must not change it.
func TestTakenOutputIsStable(t *testing.T) {
	m := newTestMachine(t)
	var first, second Output
	m.Ping(m.now, Arrival{Addr: addrOf(2)}, &wire.Ping{SeqNo: 1}, []byte("first"))
	m.Take(&first)
	kept := string(first.Packets[0].Body)
	m.Ping(m.now, Arrival{Addr: addrOf(2)}, &wire.Ping{SeqNo: 2}, []byte("other"))
	m.Take(&second)
	if string(first.Packets[0].Body) != kept {
		t.Error("the first output has changed when the second was taken")
	}
	m.Take(&first)
	if len(first.Packets)+len(first.Events) != 0 {
		t.Error("the output is not empty although there was no input")
	}
}

func TestOutputResetFreesMemory(t *testing.T) {
	var out Output
	out.arena = make([]byte, 10, maxKeptArena+1) // the bytes of packets, in a buffer that is too large for Reset to keep
	out.Events = []Event{{Payload: []byte("x")}}
	out.Packets = make([]Packet, maxKeptEntries+1)
	events := out.Events
	out.Reset()
	if cap(out.arena) != 0 || cap(out.Packets) != 0 || events[0].Payload != nil {
		t.Error("an empty output keeps its memory")
	}
}

func TestStringMethods(t *testing.T) {
	for s, want := range map[State]string{Alive: "alive", Suspect: "suspect", Dead: "dead", Left: "left", 9: "unknown"} {
		if s.String() != want {
			t.Errorf("state %d is %q", s, s)
		}
	}
	for k := Joined; k <= Reconnected; k++ { // the first and the last kind
		if s := k.String(); s == "" || s == "unknown" {
			t.Errorf("event kind %d has no name", k)
		}
	}
	if EventKind(200).String() != "unknown" {
		t.Error("an unknown event has a name")
	}
}

func TestAllStopsEarly(t *testing.T) {
	m := newTestMachine(t)
	m.addMembers("b", "c")
	n := 0
	for range m.All {
		n++
		break
	}
	if n != 1 {
		t.Errorf("the loop body ran %d times, want once", n)
	}
}
