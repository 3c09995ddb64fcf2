package sim

import (
	"bytes"
	"hash/crc32"
	"math/rand/v2"
	"net/netip"
	"time"

	"github.com/memberlist/memberlist/internal/core/gossip"
	"github.com/memberlist/memberlist/internal/core/swim"
	"github.com/memberlist/memberlist/internal/core/wire"
)

// epoch is the start time of every simulation.
var epoch = time.Date(2000, time.January, 1, 0, 0, 0, 0, time.UTC)

// Options are the parameters of a simulation.
type Options struct {
	Seed     uint64
	Settings Settings
	Network  Network
	// CheckInvariants enables the checker. It doubles the run time and needs
	// memory for each pair of nodes.
	CheckInvariants bool
	// OnEvent, unless nil, is called with all events of all nodes. It must not
	// change the simulation.
	OnEvent func(n *Node, event *swim.Event)
	// Shared, unless nil, makes all nodes share data.
	Shared *SharedData
	// Select selects the members to which a node gossips. nil selects all.
	Select func(n *Node) swim.Selection
	// Trace, unless nil, is called with a line of text for each step of a node.
	Trace func(line string)
	// Watch, unless nil, limits the trace to the nodes for whose names it
	// returns true.
	Watch func(name string) bool
}

// Sim is a simulated cluster. It is not safe for concurrent use. Different
// simulations are independent.
type Sim struct {
	opt      Options
	now      time.Duration
	events   eventQueue
	hash     uint64     // of the run so far; equal if it is repeated exactly
	steps    int        // number of processed events
	netRand  *rand.Rand // for the network
	userRand *rand.Rand // for the workload
	hosts    []*host
	nodes    []*Node // every process that was ever started, in order
	cuts     map[cut]struct{}
	faults   Counts
	idents   identities
	scratch  scratch
	checker  *checker // nil: no checks
	hooks    *hooks
	broken   *Violation // the first violation, which has stopped the simulation
}

// scratch is temporary memory. All nodes use it one after another, which avoids
// allocations.
type scratch struct {
	out        swim.Output
	packer     gossip.Packer
	compressor wire.Compressor
	opener     wire.Opener
	must       [][]byte   // the messages that the next packet must contain
	rows       []wire.Row // rows of the table that is being read
	packets    []*packet  // for reuse
	bytes      [][]byte   // buffers of streams for reuse
	nonces     uint64

	ping    wire.Ping
	ask     wire.IndirectPing
	ack     wire.Ack
	nack    wire.Nack
	alive   wire.Alive
	suspect wire.Suspect
	dead    wire.Dead
}

// New returns a simulation without nodes, at time 0.
func New(opt Options) *Sim {
	s := &Sim{
		opt: opt,
		// The second argument of NewPCG selects an independent random sequence.
		netRand:  rand.New(rand.NewPCG(opt.Seed, 0)),
		userRand: rand.New(rand.NewPCG(opt.Seed, 2<<32)),
		cuts:     make(map[cut]struct{}),
		idents:   make(identities),
	}
	s.scratch.opener = wire.Opener{Label: opt.Settings.Label, Verify: true}
	if opt.CheckInvariants {
		s.checker = newChecker(s)
	}
	return s
}

// Now returns the time since the start.
func (s *Sim) Now() time.Duration { return s.now }

// Steps returns the number of processed events.
func (s *Sim) Steps() int { return s.steps }

// Hash returns a hash of everything that has happened so far: when and where
// packets arrived, their content, and all wakeups. Two runs with the same hash
// are the same run.
func (s *Sim) Hash() uint64 { return s.hash }

// Settings returns the settings of the nodes. The caller may change them.
func (s *Sim) Settings() *Settings { return &s.opt.Settings }

// Nodes returns every process that was ever started, in order. The slice must
// not be changed.
func (s *Sim) Nodes() []*Node { return s.nodes }

// Running returns the nodes whose process has not ended, in the order of their
// start.
func (s *Sim) Running() []*Node {
	var list []*Node
	for _, n := range s.nodes {
		if !n.gone {
			list = append(list, n)
		}
	}
	return list
}

// time returns the time of the nodes' clocks.
func (s *Sim) time() time.Time { return epoch.Add(s.now) }

// since converts a time of the nodes' clocks to the time since the start of the
// simulation.
func since(t time.Time) time.Duration { return t.Sub(epoch) }

// RunUntil processes events until the given time since the start. If an
// invariant is violated, it stops and returns a *Violation. Later calls return
// the same violation.
func (s *Sim) RunUntil(until time.Duration) error {
	for s.broken == nil {
		at, ok := s.events.next()
		if !ok || at > until {
			s.now = max(s.now, until)
			return nil
		}
		e := s.events.pop()
		s.now = e.at
		s.steps++
		e.event.run(s)
	}
	return s.broken
}

// script is a function that is called at a certain time.
type script func()

func (f script) run(*Sim) { f() }

// At calls f at the given time since the start of the simulation, or now if
// that time has passed. f may call all methods of the simulation except Run.
func (s *Sim) At(at time.Duration, f func()) { s.events.add(max(at, s.now), script(f)) }

// After calls f after the given time.
func (s *Sim) After(d time.Duration, f func()) { s.At(s.now+d, f) }

// hashNumber includes x in the result of Hash.
func (s *Sim) hashNumber(x uint64) {
	h := (s.hash ^ x) * 0x9e3779b97f4a7c15 // 2^64 divided by the golden ratio
	s.hash = h ^ h>>32
}

// hashBytes includes b in the result of Hash.
func (s *Sim) hashBytes(b []byte) {
	s.hashNumber(uint64(len(b))<<32 | uint64(crc32.Checksum(b, castagnoli)))
}

// castagnoli selects the checksum that processors compute fastest.
var castagnoli = crc32.MakeTable(crc32.Castagnoli)

// host is a host in the network, and the process that uses it, if any.
type host struct {
	addr  netip.AddrPort
	node  *Node
	zone  int
	side  int // of a partition
	links Links
	busy  time.Duration // if the bandwidth is limited: the time when all queued packets are sent
	// refuses is true if the host runs but has no process. It then refuses
	// connections.
	refuses bool
	name    string        // name of the latest process
	disk    *disk         // nil if no process has stored data
	reused  bool          // processes with different names have used the host
	left    time.Duration // when the running node moved from this host to another one
}

const port = 7946

// newHost adds a host to the network.
func (s *Sim) newHost() int {
	i := len(s.hosts)
	ip := netip.AddrFrom4([4]byte{10, byte(i >> 16), byte(i >> 8), byte(i)})
	s.hosts = append(s.hosts, &host{addr: netip.AddrPortFrom(ip, port)})
	return i
}

// hostAt returns the number of the host with that address, or -1.
func (s *Sim) hostAt(a netip.AddrPort) int {
	if !a.Addr().Is4() || a.Port() != port {
		return -1
	}
	b := a.Addr().As4()
	i := int(b[1])<<16 | int(b[2])<<8 | int(b[3])
	if b[0] != 10 || i >= len(s.hosts) {
		return -1
	}
	return i
}

// identities has the latest identity (address, metadata, versions) of each
// member name. The member tables of all nodes share equal identities to save
// memory: a cluster of thousands of nodes has millions of rows, but few
// different identities.
type identities map[string]*swim.Identity

// intern returns the stored identity if it equals id. Otherwise it stores id
// and returns it.
func (i identities) intern(id *swim.Identity) *swim.Identity {
	if known := i[id.Name]; known != nil && known.Addr == id.Addr && known.Versions == id.Versions &&
		bytes.Equal(known.Meta, id.Meta) && (known.Meta == nil) == (id.Meta == nil) {
		return known
	}
	i[id.Name] = id
	return id
}
