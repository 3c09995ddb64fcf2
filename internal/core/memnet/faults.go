package memnet

import (
	"math/rand/v2"
	"slices"
	"time"

	"github.com/memberlist/memberlist/internal/util/hashing"
)

// Conditions are the faults of a link. A link is one direction between two
// nodes. The zero value is a perfect link.
type Conditions struct {
	Latency    time.Duration // minimum delay
	Jitter     time.Duration // maximum additional delay, uniformly distributed
	Loss       float64       // probability that a datagram is lost; 1 also blocks streams
	Duplicate  float64       // probability that a datagram arrives twice
	Refuse     float64       // probability that a new stream is refused
	BreakAfter int           // number of bytes after which a stream is reset; 0 means never
	Cut        bool          // datagrams are lost and streams block
	NoUDP      bool          // datagrams are lost, but streams pass
	Bandwidth  int64         // in bits per second; 0 means no limit
	Queue      time.Duration // longest wait for the bandwidth; 0 means defaultQueue
}

// delay returns a random delay.
func (c *Conditions) delay(r *rand.Rand) time.Duration {
	if c.Jitter <= 0 {
		return c.Latency
	}
	return c.Latency + time.Duration(r.Int64N(int64(c.Jitter)+1))
}

// faults holds all faults of a network.
type faults struct {
	active   bool                // whether faults were ever changed; if not, all checks are skipped
	defaults Conditions          // conditions of new links
	links    map[direction]*link // created on demand
	lines    map[string]line     // by the name of the node
	groups   map[string][]int    // numbers of each node's partition groups; nil without a partition
	paused   map[string]bool     // names of paused nodes
}

// line connects one node to all others. A direction without a limit is nil.
type line struct{ up, down *bottleneck }

// direction is a direction between two nodes, which are identified by name.
type direction struct{ from, to string }

func (d direction) reverse() direction { return direction{d.to, d.from} }

// link is one direction between two nodes, with its own random source.
type link struct {
	Conditions
	bottleneck *bottleneck // nil if Bandwidth is 0
	rand       *rand.Rand  // for datagrams and dials
	seed       [2]uint64   // Network.Seed, and a hash of the two names
	streams    uint64      // number of streams opened so far
}

// set replaces the conditions of the link.
func (l *link) set(c Conditions) {
	l.Conditions = c
	l.bottleneck = l.bottleneck.withLimit(c.Bandwidth, c.Queue)
}

// newRand returns a random source of the link. Different numbers give
// independent sources.
func (l *link) newRand(number uint64) *rand.Rand {
	return rand.New(rand.NewPCG(l.seed[0], l.seed[1]+number))
}

// change calls modify, and applies the modified faults to all open streams.
func (n *Network) change(modify func(f *faults)) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.faults.active = true
	modify(&n.faults)
	n.applyAllFaults()
	n.wake()
}

// SetAll sets the conditions of all links, including future ones.
func (n *Network) SetAll(c Conditions) {
	n.change(func(f *faults) {
		f.defaults = c
		for d, l := range f.links {
			if d.from != d.to { // the link from a node to itself is not affected
				l.set(c)
			}
		}
	})
}

// Set sets the conditions of a link. The nodes need not exist yet.
func (n *Network) Set(from, to string, c Conditions) {
	n.change(func(*faults) { n.link(from, to).set(c) })
}

// SetLine limits what a node sends to all others together, and what it receives
// from them. The values are like Bandwidth and Queue of Conditions.
func (n *Network) SetLine(name string, up, down int64, queue time.Duration) {
	n.change(func(f *faults) {
		if f.lines == nil {
			f.lines = make(map[string]line)
		}
		l := f.lines[name]
		f.lines[name] = line{l.up.withLimit(up, queue), l.down.withLimit(down, queue)}
	})
}

// Conditions returns the conditions of a link.
func (n *Network) Conditions(from, to string) Conditions {
	n.mu.Lock()
	defer n.mu.Unlock()
	return n.link(from, to).Conditions
}

// Partition splits the network: nodes can communicate only if they have a group
// in common. Nodes that are in no group form another group. Each call replaces
// the previous partition. A call without groups ends the partition.
func (n *Network) Partition(groups [][]string) {
	n.change(func(f *faults) {
		f.groups = nil
		for i, names := range groups {
			if f.groups == nil {
				f.groups = make(map[string][]int)
			}
			for _, name := range names {
				f.groups[name] = append(f.groups[name], i)
			}
		}
	})
}

// Break resets all streams between two nodes.
func (n *Network) Break(a, b string) {
	n.mu.Lock()
	var broken []*stream
	for s := range n.streams {
		if s.direction == (direction{a, b}) || s.direction == (direction{b, a}) {
			broken = append(broken, s)
		}
	}
	n.mu.Unlock()
	for _, s := range broken {
		s.reset()
	}
}

// link returns the link from one node to another. It creates the link if
// necessary. The mutex must be held.
func (n *Network) link(from, to string) *link {
	d := direction{from, to}
	l := n.faults.links[d]
	if l == nil {
		names := hashing.FNV(from + "\x00" + to)
		l = &link{seed: [2]uint64{n.Seed, names}}
		l.rand = l.newRand(0)
		if from != to { // the link from a node to itself has no faults by default
			l.set(n.faults.defaults)
		}
		if n.faults.links == nil {
			n.faults.links = make(map[direction]*link)
		}
		n.faults.links[d] = l
	}
	return l
}

// bottleneck returns what limits the bandwidth from one node to another, or nil.
// The mutex must be held.
func (n *Network) bottleneck(from, to string) *bottleneck {
	own := n.link(from, to).bottleneck
	if from == to {
		return own
	}
	return narrowest(n.faults.lines[from].up, n.faults.lines[to].down, own)
}

// passes reports whether traffic can pass from one node to another. The mutex
// must be held.
func (n *Network) passes(from, to string) bool {
	if !n.faults.active {
		return true
	}
	l := n.link(from, to)
	return !l.Cut && l.Loss < 1 && n.faults.samePartition(from, to)
}

// samePartition reports whether the partition allows two nodes to communicate.
func (f *faults) samePartition(a, b string) bool {
	if f.groups == nil || a == b {
		return true
	}
	groupsA, groupsB := f.groups[a], f.groups[b]
	if len(groupsA) == 0 || len(groupsB) == 0 {
		return len(groupsA) == len(groupsB) // nodes without a group can reach each other
	}
	return slices.ContainsFunc(groupsA, func(group int) bool { return slices.Contains(groupsB, group) })
}

// newStreamRand returns the random source for one direction of a new stream. It
// must be called when the stream is opened. Then the source depends only on the
// number of streams opened before, and a test can be repeated exactly. The
// mutex must be held.
func (n *Network) newStreamRand(d direction) *rand.Rand {
	l := n.link(d.from, d.to)
	l.streams++
	return l.newRand(l.streams)
}

// applyAllFaults applies the current faults to all open streams. The mutex must
// be held.
func (n *Network) applyAllFaults() {
	for s := range n.streams {
		n.applyFaults(s)
	}
}

// applyFaults applies the current faults to a stream. The mutex must be held.
func (n *Network) applyFaults(s *stream) {
	if n.faults.active {
		n.applyFlowFaults(s.toServer, s.client.node, s.server.node)
		n.applyFlowFaults(s.toClient, s.server.node, s.client.node)
	}
}

// applyFlowFaults applies the current faults to one direction of a stream. The
// mutex must be held.
func (n *Network) applyFlowFaults(f *flow, from, to *Node) {
	current := flowFaults{
		Conditions: n.link(from.name, to.name).Conditions,
		bottleneck: n.bottleneck(from.name, to.name),
		blocked:    !n.passes(from.name, to.name) || from.paused(),
		paused:     to.paused(),
	}
	f.change(func() { f.setFaults(current) })
}
