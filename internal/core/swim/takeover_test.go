package swim

import (
	"math"
	"net/netip"
	"slices"
	"testing"
	"time"

	"github.com/memberlist/memberlist/internal/core/wire"
)

// peers is a machine under test together with other processes. These answer the
// pings of the machine, and refute dead messages about themselves.
type peers struct {
	*testMachine
	at   map[netip.AddrPort]*peer // the processes by address
	seen []Event                  // all events of the machine so far
}

// peer is a process that uses a name.
type peer struct {
	name        string
	incarnation uint32
	streamOnly  bool // it answers only stream pings
	left        bool // it has left: it answers pings, but does not refute dead messages
}

// noReconnects disables pings to members that have failed.
func noReconnects(p *Params) { p.ReconcileTimeout = 0 }

func newPeers(m *testMachine) *peers {
	return &peers{testMachine: m, at: make(map[netip.AddrPort]*peer)}
}

// react makes the processes answer the packets and stream pings in an output of
// the machine. If an answer causes further output, they answer that, too.
func (p *peers) react(out *Output) {
	p.seen = append(p.seen, out.Events...)
	type reply func()
	var replies []reply
	for _, packet := range out.Packets {
		process := p.at[packet.To.Addr]
		if process == nil || process.streamOnly {
			continue
		}
		for _, body := range [][]byte{packet.Body, packet.Extra} {
			if len(body) == 0 {
				continue
			}
			var ping wire.Ping
			var dead wire.Dead
			switch wire.Type(body[0]) {
			case wire.TypePing:
				if ping.Decode(body[1:]) == nil && ping.Node == process.name {
					seq := ping.SeqNo
					replies = append(replies, func() { p.Ack(p.now, &wire.Ack{SeqNo: seq}) })
				}
			case wire.TypeDead:
				if dead.Decode(body[1:]) == nil && dead.Node == process.name && dead.Incarnation >= process.incarnation && !process.left {
					process.incarnation = dead.Incarnation + 1
					replies = append(replies, func() { p.claim(packet.To.Addr) })
				}
			}
		}
	}
	for _, ping := range out.StreamPings {
		if process := p.at[ping.Addr]; process != nil && process.name == ping.Name {
			seq := ping.Seq
			replies = append(replies, func() { p.StreamPingDone(p.now, seq, Answered) })
		}
	}
	for _, r := range replies {
		r()
		p.react(p.takeOutputCopy())
	}
}

// claim makes the process at an address announce that it is alive.
func (p *peers) claim(addr netip.AddrPort) {
	process, ip := p.at[addr], addr.Addr().As4()
	p.Alive(p.now, &wire.Alive{
		Incarnation: process.incarnation, Node: process.name, Addr: ip[:], Port: addr.Port(), Vsn: ourVersions.Append(nil),
	})
}

// runWithPeers runs the machine for d, while the other processes answer.
func (p *peers) runWithPeers(d time.Duration) {
	p.react(p.takeOutputCopy())
	end := p.now.Add(d)
	for {
		at, ok := p.Deadline()
		if !ok || at.After(end) {
			break
		}
		p.now = maxTime(p.now, at)
		p.Tick(p.now)
		p.react(p.takeOutputCopy())
	}
	p.now = end
}

// events returns the kinds of the membership events about a member so far.
func (p *peers) events(name string) (kinds []EventKind) {
	for _, e := range p.seen {
		switch e.Kind {
		case Joined, Departed, Conflict, Suspected:
			if e.Member.Name == name {
				kinds = append(kinds, e.Kind)
			}
		}
	}
	return kinds
}

func (p *peers) addrOf(name string) netip.AddrPort {
	x, _ := p.Lookup(name)
	return x.Addr
}

// Member b is the holder of its name. A second process, the claimant, announces
// the same name at another address. It gets the name only if it answers a ping,
// and the holder does not.
func TestTakeover(t *testing.T) {
	suspect := func(m *testMachine) { m.Suspect(m.now, &wire.Suspect{Incarnation: 5, Node: "b", From: "x"}) }
	dead := func(m *testMachine) { m.Dead(m.now, &wire.Dead{Incarnation: 5, Node: "b", From: "x"}) }
	for _, c := range []struct {
		name     string
		before   func(*testMachine) // happens before the claim
		holder   *peer              // the process at the holder's address; nil: there is none
		claimant *peer              // the process at the claimed address; nil: there is none
		byStream bool               // all pings are stream pings
		moved    bool               // the claimant must get the name
		events   []EventKind        // expected events about b
	}{
		{name: "silent holder", claimant: &peer{name: "b"}, moved: true, events: []EventKind{Departed, Joined}},
		{name: "suspect holder", before: suspect, claimant: &peer{name: "b"}, moved: true, events: []EventKind{Departed, Joined}},
		{name: "dead holder", before: dead, claimant: &peer{name: "b"}, moved: true, events: []EventKind{Joined}},
		{name: "by stream", claimant: &peer{name: "b"}, byStream: true, moved: true, events: []EventKind{Departed, Joined}},
		{name: "claimant behind a firewall", claimant: &peer{name: "b", streamOnly: true}, moved: true, events: []EventKind{Departed, Joined}},
		{name: "living holder", holder: &peer{name: "b", incarnation: 5}, claimant: &peer{name: "b"}, events: []EventKind{Conflict}},
		{name: "living holder by stream", byStream: true, holder: &peer{name: "b", incarnation: 5}, claimant: &peer{name: "b"}, events: []EventKind{Conflict}},
		{name: "holder behind a firewall", holder: &peer{name: "b", incarnation: 5, streamOnly: true}, claimant: &peer{name: "b"}, events: []EventKind{Conflict}},
		{name: "no process answers", events: []EventKind{Conflict}},
		{name: "process with another name at the claimed address", claimant: &peer{name: "c"}, events: []EventKind{Conflict}},
	} {
		t.Run(c.name, func(t *testing.T) {
			p := newPeers(newTestMachine(t, noReconnects, func(p *Params) { p.ProbeByStream = c.byStream }))
			p.Alive(p.now, aliveOf("b", 2, 5))
			if c.before != nil {
				c.before(p.testMachine)
			}
			p.takeOutput()
			if c.holder != nil {
				p.at[addrOf(2)] = c.holder
			}
			if c.claimant != nil {
				c.claimant.incarnation = 1
				p.at[addrOf(3)] = c.claimant
			}
			p.Alive(p.now, aliveOf("b", 3, 1))
			if p.runWithPeers(2 * time.Second); !c.moved && c.holder == nil {
				p.runWithPeers(2500 * time.Millisecond) // a late ack of the claimant would count
			}
			if moved := p.addrOf("b") == addrOf(3); moved != c.moved {
				t.Errorf("moved: %v, want %v", moved, c.moved)
			}
			if x, _ := p.Lookup("b"); c.moved && !c.claimant.streamOnly && x.Incarnation <= 5 {
				t.Errorf("the claimant has incarnation %d, want more than 5, the one of the holder", x.Incarnation)
			}
			got := slices.DeleteFunc(p.events("b"), func(k EventKind) bool { return k == Suspected })
			if !slices.Equal(got, c.events) {
				t.Errorf("events %v, want %v", got, c.events)
			}
			if p.Health() != 0 && c.moved && !c.claimant.streamOnly {
				t.Errorf("health %d, want 0: a holder that does not answer does not mean that this node is unhealthy", p.Health())
			}
		})
	}
}

// If probing is disabled, there are no takeovers: the holder is not pinged, and
// keeps its name although it is dead.
func TestTakeoverWithoutProbes(t *testing.T) {
	m := newTestMachine(t, func(p *Params) { p.ProbeInterval = 0 })
	m.addMembers("b")
	m.Dead(m.now, &wire.Dead{Incarnation: 1, Node: "b", From: "x"})
	m.takeOutput()
	m.Alive(m.now, aliveOf("b", 3, 1))
	if out := m.takeOutput(); len(eventsOf(out, Conflict)) != 1 || len(out.Packets) != 0 {
		t.Errorf("output %+v, want a conflict only", out)
	}
}

// b has left, but its process still answers pings. A new process must get the
// name without delay.
func TestLeftMemberMovesAtOnce(t *testing.T) {
	p := newPeers(newTestMachine(t, noReconnects))
	p.addMembers("b")
	p.at[addrOf(2)] = &peer{name: "b", incarnation: 1, left: true}
	p.Dead(p.now, &wire.Dead{Incarnation: 1, Node: "b", From: "b"})
	p.at[addrOf(3)] = &peer{name: "b", incarnation: 1}
	p.claim(addrOf(3))
	p.runWithPeers(3 * time.Second)
	if got, want := p.events("b"), []EventKind{Departed, Joined}; p.addrOf("b") != addrOf(3) || !slices.Equal(got, want) {
		t.Errorf("b is at %v, events %v, want %v", p.addrOf("b"), got, want)
	}
}

// b has left and was started again at another address. A node that has missed
// this still lists the old address. Its row must have no effect.
func TestOutdatedAddress(t *testing.T) {
	p := newPeers(newTestMachine(t, noReconnects))
	p.addMembers("b")
	p.Dead(p.now, &wire.Dead{Incarnation: 1, Node: "b", From: "b"})
	p.at[addrOf(3)] = &peer{name: "b", incarnation: 2}
	p.claim(addrOf(3))
	p.runWithPeers(time.Second)
	p.seen = nil
	p.Merge(p.now, []wire.Row{p.rowOf("b", 2, 1)})
	p.runWithPeers(3 * time.Second)
	if got := p.events("b"); p.addrOf("b") != addrOf(3) || len(got) != 0 {
		t.Errorf("b is at %v, events %v, want none", p.addrOf("b"), got)
	}
	// b leaves again. It must not return because of the old address.
	p.Dead(p.now, &wire.Dead{Incarnation: 2, Node: "b", From: "b"})
	p.Merge(p.now, []wire.Row{p.rowOf("b", 2, 1)})
	if got := p.state("b"); got != "left" {
		t.Errorf("after an outdated row b is %s, want left", got)
	}
}

// A forged message has added b with the highest incarnation. The real b must
// replace this row, although its incarnation is lower. After that it must be
// able to update its metadata.
func TestHighestIncarnation(t *testing.T) {
	for _, dead := range []bool{false, true} { // whether the forged b was declared dead
		m := newTestMachine(t)
		forged := aliveOf("b", 2, math.MaxUint32)
		forged.Meta = []byte("forged")
		m.Alive(m.now, forged)
		if dead {
			m.Dead(m.now, &wire.Dead{Incarnation: math.MaxUint32, Node: "b", From: "x"})
		}
		for i, meta := range []string{"first", "second"} {
			row := m.rowOf("b", 2, uint32(i)+1)
			row.Meta = []byte(meta)
			m.Merge(m.now, []wire.Row{row})
			if x, _ := m.Lookup("b"); x.State != Alive || string(x.Meta) != meta {
				t.Errorf("declared dead before: %v: b is %v with metadata %q, want alive with %q", dead, x.State, x.Meta, meta)
			}
		}
	}
}

// The response to a join contains a forged row about this node, with nearly the
// highest incarnation. If the node adopted this incarnation, it could not
// announce updates any more.
func TestHighestIncarnationOfOurs(t *testing.T) {
	m := newTestMachine(t)
	m.MergeJoinReply(m.now, addrOf(2), []wire.Row{m.rowOf("a", 1, math.MaxUint32-1)}, true)
	if got := m.Self().Incarnation; got != 1 {
		t.Errorf("incarnation %d, want 1", got)
	}
}

// A rejected claim is checked again after a second.
func TestRivalIsCheckedAgain(t *testing.T) {
	const second = instant(time.Second)
	r := new(rival)
	if !r.deciding() || r.justRejected(0) {
		t.Error("a new claim must be decided")
	}
	if r.reject(second); r.deciding() || !r.justRejected(2*second-1) || r.justRejected(2*second) {
		t.Error("a rejection must hold for a second")
	}
}
