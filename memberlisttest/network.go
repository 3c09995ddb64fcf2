package memberlisttest

import (
	"errors"
	"fmt"
	"log"
	"math"
	"net/netip"
	"sync"
	"testing"
	"time"

	"github.com/memberlist/memberlist"
	"github.com/memberlist/memberlist/internal/core/memnet"
	"github.com/memberlist/memberlist/internal/util/text"
)

// Network is an in-memory network. It connects only the nodes attached to it.
// Without faults, data arrives immediately. Faults can be changed at any time.
// New conditions of a link do not affect data that is already in transit. A
// Network is safe for concurrent use. It does not start goroutines.
//
// A node is identified by its name, the argument of Transport. All methods
// accept names of nodes that do not exist yet. Settings for a name also apply
// to later nodes with that name. Without a node, a name is a host without a
// process: it refuses streams, unless a Partition or a Link keeps them from it.
type Network struct {
	net memnet.Network
	log *testLog

	mu    sync.Mutex                // guards the following fields; no other mutex of this package is locked while it is held
	addrs map[string]netip.AddrPort // address of each node name
	nodes map[string]*Transport     // the attached nodes, without those that have shut down
}

// Option is an option of NewNetwork and TestDelegate.
type Option func(*Network)

// WithSeed sets the seed for random faults, and for the random choices of the
// nodes, such as whom they probe. The random faults between two nodes depend
// only on the seed and on the traffic between these nodes, not on other traffic.
// The order of goroutines stays random.
//
// The seed is logged if the test fails. By default it is random, or
// the number in the environment variable MEMBERLIST_SEED.
func WithSeed(seed uint64) Option {
	return func(n *Network) { n.net.Seed = seed }
}

// NewNetwork returns a network without nodes. It is closed when the test ends.
// Outside of tests t may be nil, and the caller must call Close.
func NewNetwork(t testing.TB, options ...Option) *Network {
	n := &Network{
		log:   newTestLog(t),
		addrs: make(map[string]netip.AddrPort),
		nodes: make(map[string]*Transport),
	}
	n.applyOptions(t, options)
	if t != nil {
		t.Cleanup(func() {
			n.Close()
			if t.Failed() {
				t.Logf("to repeat the same random faults and choices, set %s=%d or use memberlisttest.WithSeed(%[2]d); %s=1 adds debug messages",
					seedEnv, n.Seed(), debugEnv)
			}
			n.log.close()
		})
	}
	return n
}

func (n *Network) applyOptions(t testing.TB, options []Option) {
	n.net.Seed = defaultSeed(t)
	for _, o := range options {
		if o != nil {
			o(n)
		}
	}
}

// Seed returns the seed for random faults and choices. A Network that is created
// with WithSeed of this value repeats them.
func (n *Network) Seed() uint64 { return n.net.Seed }

// Close shuts down all transports and resets all streams. A Transport that is
// created later is already shut down.
func (n *Network) Close() { n.net.Close() }

// Transport attaches a node to the network and returns its transport. The node
// has the address Addr(name). Transport panics if a node with this name is
// already attached. After that node has shut down, a new node can use its name
// and address, like a restarted process.
func (n *Network) Transport(name string) *Transport {
	n.mu.Lock()
	defer n.mu.Unlock()
	if n.nodes[name] != nil {
		panic(fmt.Sprintf("memberlisttest: node %q is attached already", name))
	}
	t := newTransport(n, name, n.addr(name))
	n.nodes[name] = t
	return t
}

// detach removes the transport of a node that has shut down, so that the name
// can be used again.
func (n *Network) detach(t *Transport) {
	n.mu.Lock()
	defer n.mu.Unlock()
	if n.nodes[t.name] == t {
		delete(n.nodes, t.name)
	}
}

// Addr returns the address of a node as "ip:port", for example for Join. It is
// the same for all nodes with this name and is available before the first one
// is attached.
func (n *Network) Addr(name string) string {
	n.mu.Lock()
	defer n.mu.Unlock()
	return n.addr(name).String()
}

// firstPort is the port of the first node. It is far from the default port, so
// a test notices an address whose port is missing.
const firstPort = 20000

// addr returns the address for a node name. A new name gets the next unused
// address. The mutex must be held.
func (n *Network) addr(name string) netip.AddrPort {
	addr, known := n.addrs[name]
	if !known {
		addr = n.net.NextAddr(firstPort)
		n.addrs[name] = addr
		n.net.Reserve(name, addr)
	}
	return addr
}

// Partition splits the network. Two nodes can communicate only if they are in
// the same group. A node may be in several groups. All nodes that are in no
// group form one more group, so Partition([]string{"a"}) isolates a from all
// others. Each call replaces the previous partition.
//
// Datagrams across the partition are lost. Open streams block until the
// partition ends; opening a stream blocks until its timeout. Programs see no
// errors except timeouts. To the other side, an isolated node looks like a host
// that has lost its cable or its power.
func (n *Network) Partition(groups ...[]string) { n.net.Partition(groups) }

// Heal ends a partition. It does not change the conditions of links. Members
// that consider each other dead try to reconnect, unless their ReconcileTimeout
// is 0. In a small cluster this takes some tens of ProbeIntervals.
func (n *Network) Heal() { n.net.Partition(nil) }

// Pause simulates a process that stalls while its host runs on, as after
// SIGSTOP. Until Resume is called, the node sends and receives nothing, and the
// timers of its protocol stand still, so it suspects nobody. Its host accepts up
// to 128 new streams, and keeps as much data as the buffers of real sockets. So
// the other members suspect the node, but their Config.HostTimeout spares it.
//
// Other goroutines continue to run: those of the application, and of package
// cluster. What they send is held back until Resume.
func (n *Network) Pause(name string) { n.net.Pause(name) }

// Resume ends a pause and releases the data that was held back.
func (n *Network) Resume(name string) { n.net.Resume(name) }

// Crash simulates the end of a process whose host runs on, as after a panic or
// kill -9. The streams of the node end without a goodbye, and new ones are
// refused, so the other members know immediately. In contrast, they need seconds
// after Memberlist.Shutdown, and after a Partition unless they have a
// Config.HostTimeout.
//
// The members begin to watch a node a tenth of a probe interval after its join.
// cluster.Node.Start waits for that if it joins through Options.Seeds, but
// Memberlist.Join does not. Only probes detect an earlier crash.
//
// The goroutines of the node continue to run, but reach nobody: shut it down
// afterwards. A new node can then use its name. Crash has no effect if no node
// with this name is attached.
func (n *Network) Crash(name string) {
	n.mu.Lock()
	t := n.nodes[name]
	n.mu.Unlock()
	if t != nil {
		_ = t.Shutdown() // never fails
	}
}

// Break resets all open streams between two nodes. Both ends then return
// errors, and data in transit is lost.
func (n *Network) Break(a, b string) { n.net.Break(a, b) }

// SetAll sets the conditions of all links between different nodes, including
// nodes that are attached later. It replaces conditions set by Link.Set. It
// panics if the conditions are invalid.
func (n *Network) SetAll(c Conditions) { n.net.SetAll(c.checked()) }

// Link returns the link from one node to another. The opposite direction is
// Link(to, from).
func (n *Network) Link(from, to string) Link { return Link{n, from, to} }

// Conditions are the properties of a link. The zero value is a perfect link.
// Loss, Duplicate and Refuse are probabilities from 0 to 1. The minimum of
// Latency, Jitter and Queue is 1 µs, unless they are 0.
type Conditions struct {
	// Latency is the minimum delay. Opening a stream takes one round trip.
	Latency time.Duration

	// Jitter is the maximum additional delay. It is uniformly distributed
	// and different for each datagram, so that datagrams can be reordered.
	// Streams stay in order.
	Jitter time.Duration

	// Loss is the probability that a datagram is lost. Streams are not
	// affected, because TCP retransmits lost data. A Loss of 1 is equivalent
	// to Cut and also blocks streams.
	Loss float64

	// Duplicate is the probability that a datagram arrives twice.
	Duplicate float64

	// Refuse is the probability that opening a stream over this link fails.
	Refuse float64

	// BreakAfter is the number of bytes after which a stream is reset. The
	// reader receives these bytes and then an error. 0 means no limit.
	BreakAfter int

	// Cut blocks all traffic in this direction, like a partition: datagrams
	// are lost, and streams block. A stream cannot be opened if either
	// direction is cut.
	Cut bool

	// NoUDP drops all datagrams and lets streams pass, like a firewall that
	// only allows TCP.
	NoUDP bool

	// Bandwidth is the capacity of the link in bits per second, for example
	// 10*Mbit. The minimum is Kbit, and 0 means no limit. Only the payload
	// counts. Each link has this capacity to itself: see Network.SetLine for
	// one that all peers of a node share.
	//
	// Datagrams and streams wait in one queue. Datagrams are dropped while it
	// is full. Streams behave as with TCP: they lose nothing, block their
	// writers, and share equally what the datagrams leave. Busy streams keep the
	// queue half full, which delays datagrams and dials. Slow start and
	// retransmission are not simulated, so Loss does not slow a stream down.
	Bandwidth int64

	// Queue is the size of that queue, as the time that the link needs to empty
	// it. 0 means 100 ms. It has no effect without Bandwidth.
	Queue time.Duration
}

// checked returns the conditions for the internal network. It panics if they
// are invalid, for example if a percentage is used as a probability.
func (c Conditions) checked() memnet.Conditions {
	errs := []error{
		text.CheckDuration("Latency", c.Latency, time.Microsecond),
		text.CheckDuration("Jitter", c.Jitter, time.Microsecond),
		text.CheckDuration("Queue", c.Queue, time.Microsecond),
		checkBandwidth("Bandwidth", c.Bandwidth),
	}
	for name, p := range map[string]float64{"Loss": c.Loss, "Duplicate": c.Duplicate, "Refuse": c.Refuse} {
		if p < 0 || p > 1 || math.IsNaN(p) {
			errs = append(errs, fmt.Errorf("%s is %v, but a probability is between 0 and 1: write 0.05 for 5 %%", name, p))
		}
	}
	if c.BreakAfter < 0 {
		errs = append(errs, fmt.Errorf("BreakAfter is negative: %d", c.BreakAfter))
	}
	mustBeValid(errs...)
	return memnet.Conditions(c)
}

// mustBeValid panics if a check of the test's arguments has failed.
func mustBeValid(errs ...error) {
	if err := errors.Join(errs...); err != nil {
		panic(fmt.Sprintf("memberlisttest: %v", err))
	}
}

// Link is one direction between two nodes of a Network.
type Link struct {
	network  *Network
	from, to string
}

// Set replaces the conditions of the link, including those set by SetAll. It
// panics if the conditions are invalid.
func (l Link) Set(c Conditions) { l.network.net.Set(l.from, l.to, c.checked()) }

// Conditions returns the conditions of the link.
func (l Link) Conditions() Conditions { return Conditions(l.network.net.Conditions(l.from, l.to)) }

// Config attaches a node to the network and returns a configuration for it,
// which the caller can modify and pass to memberlist.Create. It sets the name,
// the Transport and a Logger that writes to the test log. The other values are
// those of DefaultLocalConfig with shorter intervals: probes every 100 ms,
// gossip every 20 ms, push/pull every second. In a small cluster, failures are
// detected within about two seconds.
//
// These intervals are long enough for tests in real time on a busy machine. In
// a synctest bubble, consider the intervals that you use in production: they
// take no real time there, and the test covers the behavior that depends on
// them.
//
// The log has no debug messages of the node, unless the environment variable
// MEMBERLIST_DEBUG is 1.
func (n *Network) Config(name string) *memberlist.Config {
	conf := memberlist.DefaultLocalConfig()
	conf.Name = name
	conf.Transport = n.Transport(name)
	conf.Logger = log.New(n.log, name+": ", 0)
	conf.ProbeInterval = 100 * time.Millisecond
	conf.ProbeTimeout = 50 * time.Millisecond
	conf.GossipInterval = 20 * time.Millisecond
	conf.PushPullInterval = time.Second
	conf.SuspicionMaxTimeoutMult = 4
	return conf
}
