package swim

import (
	"io"
	"math/rand/v2"
	"net/netip"
	"testing"
	"time"

	"github.com/memberlist/memberlist/internal/core/wire"
)

// noon is the start time of tests.
var noon = time.Date(2030, 1, 1, 12, 0, 0, 0, time.UTC)

// ourVersions are the protocol versions of a node of this release. It supports
// versions 1 to 5 and uses version 2.
var ourVersions = wire.Versions{PMin: 1, PMax: 5, PCur: 2}

// defaultParams returns the default settings.
func defaultParams() Params {
	return Params{
		Name:                    "a",
		ProbeInterval:           time.Second,
		ProbeTimeout:            500 * time.Millisecond,
		IndirectChecks:          3,
		SuspicionMult:           4,
		SuspicionMaxTimeoutMult: 6,
		AwarenessMax:            8,
		GossipInterval:          200 * time.Millisecond,
		GossipNodes:             3,
		PacketSize:              1400,
		RetransmitMult:          4,
		GossipToTheDeadTime:     30 * time.Second,
		PushPullInterval:        30 * time.Second,
		ReconcileTimeout:        24 * time.Hour,
		BindPort:                7946,
	}
}

// withoutExtensions disables the extensions of the protocol that are not in the
// SWIM and Lifeguard papers.
func withoutExtensions(p *Params) { p.Without = NonPaperRules } // NonPaperRules is the set of these extensions

// testMachine is a machine under test, with its own clock.
type testMachine struct {
	testing.TB
	*Machine
	now time.Time
	out Output
}

// newTestMachine starts a machine named "a" at 10.0.0.1:7946, and discards its
// first output.
func newTestMachine(t testing.TB, change ...func(*Params)) *testMachine {
	t.Helper()
	return newTestMachineOf(t, ourVersions, change...)
}

// newTestMachineOf is like newTestMachine, but the node has the given versions.
func newTestMachineOf(t testing.TB, versions wire.Versions, change ...func(*Params)) *testMachine {
	t.Helper()
	p := defaultParams()
	for _, f := range change {
		f(&p)
	}
	m := &testMachine{TB: t, Machine: New(p, rand.New(rand.NewPCG(1, 2))), now: noon}
	m.Start(m.now, Identity{Name: "a", Addr: addrOf(1), Versions: versions})
	m.DropBroadcasts()
	m.takeOutput()
	return m
}

// addrOf returns the address with number n: 10.0.0.n:7946 for n < 256.
func addrOf(n int) netip.AddrPort {
	return netip.AddrPortFrom(netip.AddrFrom4([4]byte{10, byte(n >> 16), byte(n >> 8), byte(n)}), 7946)
}

// aliveOf returns a claim that the node with that name is alive at addrOf(n).
func aliveOf(name string, n int, incarnation uint32) *wire.Alive {
	ip := addrOf(n).Addr().As4()
	return &wire.Alive{Incarnation: incarnation, Node: name, Addr: ip[:], Port: 7946, Vsn: ourVersions.Append(nil)}
}

// addMembers adds alive members with incarnation 1, and broadcasts nothing. The
// address follows from
// the first letter of the name: b is at 10.0.0.2, c is at 10.0.0.3, and so on.
func (m *testMachine) addMembers(names ...string) {
	for _, n := range names {
		m.Alive(m.now, aliveOf(n, int(n[0]-'a')+1, 1))
		if x := m.table.find(n); x != nil {
			x.proof = aliveForLong // as if it had been a member for some time
		}
	}
	m.DropBroadcasts()
	m.takeOutput()
}

// takeOutput returns the output since the last call. The next call overwrites
// the result.
func (m *testMachine) takeOutput() *Output {
	m.Take(&m.out)
	return &m.out
}

// takeOutputCopy is like takeOutput, but later calls do not overwrite the
// result.
func (m *testMachine) takeOutputCopy() *Output {
	out := new(Output)
	m.Take(out)
	return out
}

// advance moves the clock forward, but runs no timers.
func (m *testMachine) advance(d time.Duration) { m.now = m.now.Add(d) }

// run advances the clock by d and runs all timers at their time. handle, if it
// is not nil, is called with the output of each timer.
func (m *testMachine) run(d time.Duration, handle func(*Output)) {
	end := m.now.Add(d)
	for {
		at, ok := m.Deadline()
		if !ok || at.After(end) {
			break
		}
		if at.After(m.now) {
			m.now = at
		}
		m.Tick(m.now)
		if handle != nil {
			handle(m.takeOutput())
		}
	}
	m.now = end
	m.Tick(m.now)
	if handle != nil {
		handle(m.takeOutput())
	}
}

// nextProbe advances the clock to the next probe and starts it.
func (m *testMachine) nextProbe() {
	m.now = m.clock.time(m.probing.at)
	m.Tick(m.now)
}

// receivePing lets the machine receive a ping from the node with that name at
// addrOf(n).
func (m *testMachine) receivePing(name string, n int) {
	ping := pingFrom(name, addrOf(n))
	m.Ping(m.now, Arrival{Addr: addrOf(n)}, &ping, nil)
}

// pingFrom returns a ping that the node with that name and address has sent.
func pingFrom(name string, addr netip.AddrPort) wire.Ping {
	return wire.Ping{SeqNo: 1, SourceNode: name, SourceAddr: addr.Addr().AsSlice(), SourcePort: addr.Port()}
}

// endSilence ends a silence, which is a time in which the machine receives
// nothing. Any message does so. This one is an ack that belongs to no ping.
func (m *testMachine) endSilence() { m.Ack(m.now, &wire.Ack{SeqNo: 1 << 30}) }

// state returns the state of a member; "" if it is unknown.
func (m *testMachine) state(name string) string {
	x, ok := m.Lookup(name)
	if !ok {
		return ""
	}
	return x.State.String()
}

// eventsOf returns the events of one kind.
func eventsOf(out *Output, kind EventKind) (found []Event) {
	for _, e := range out.Events {
		if e.Kind == kind {
			found = append(found, e)
		}
	}
	return found
}

// forwards returns the packets that contain only new broadcasts.
func (o *Output) forwards() (found []Packet) {
	for _, p := range o.Packets {
		if p.Body == nil {
			found = append(found, p)
		}
	}
	return found
}

// maxTime returns the later of two times.
func maxTime(a, b time.Time) time.Time {
	if a.After(b) {
		return a
	}
	return b
}

// errorUnless returns the result of a push/pull that has succeeded or not.
func errorUnless(ok bool) error {
	if ok {
		return nil
	}
	return io.EOF
}
