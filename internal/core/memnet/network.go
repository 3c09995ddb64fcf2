package memnet

import (
	"errors"
	"net"
	"net/netip"
	"sync"
	"syscall"
	"time"

	"github.com/memberlist/memberlist/internal/util/hashing"
)

// Limits of a network. They imitate the buffers of a kernel, so that tests meet
// the losses and blocked calls of real sockets.
const (
	// InboxSize is the number of datagrams in the receive queue of a node.
	// Further ones are lost. About as many full packets fit into the receive
	// buffer of the default transport.
	InboxSize = 1024
	// BacklogSize is the number of streams that a node has not accepted yet.
	// Further dials block. It is the traditional SOMAXCONN (listen(2)).
	BacklogSize = 128
	// BufferSize is the number of bytes that each direction of a stream
	// buffers. Further writes block: those of large states and messages, but
	// not usual ones.
	BufferSize = 256 << 10
	// MaxIngestSize is the maximum size of a datagram for Node.IngestPacket, in
	// bytes. Each UDP packet fits.
	MaxIngestSize = 1 << 16
)

// Limits of the addresses that NextAddr returns. A host is an IP address 127.0.x.y, and
// a subnet has all hosts with the same x.
const (
	lastPort       = 65535
	hostsPerSubnet = 255 // y is never 0
)

// Causes of errors when sending and dialing.
var (
	ErrUnreachable = errors.New("no node at this address")
	ErrRefused     = error(syscall.ECONNREFUSED) // the same error as for TCP, because programs check for it
	ErrFull        = errors.New("queue full")
	ErrTooLarge    = errors.New("datagram too large")
)

// Network is an in-memory network. The zero value is an empty network without
// faults. It is safe for concurrent use.
type Network struct {
	// Seed determines all random decisions. Each link has its own random
	// source, so traffic on one link does not affect others. Seed must be
	// set before first use.
	Seed uint64

	// mu protects the following fields and the nodes. It must not be locked
	// while the mutex of a flow is held. The opposite order is allowed.
	mu      sync.Mutex
	addrs   int // number of addresses that NextAddr has returned
	byAddr  map[string]endpoint
	byName  map[string]*Node  // the latest node with each name
	starts  map[string]uint64 // number of nodes that have had each name
	streams map[*stream]struct{}
	faults  faults
	changed chan struct{} // closed at the next change that may unblock a dial or end a pause; nil if nobody waits
	closed  bool
}

// endpoint is the node at an address. The network keeps the endpoint after the
// node has shut down. Otherwise, traffic to this address could reach another
// node with the same name.
type endpoint struct {
	name string
	node *Node // nil before Attach and after Shutdown
}

// NextAddr returns an unused address. It starts with 127.0.0.1 and firstPort,
// and counts up.
func (n *Network) NextAddr(firstPort int) netip.AddrPort {
	portsPerHost := lastPort - firstPort + 1
	n.mu.Lock()
	defer n.mu.Unlock()
	i := n.addrs
	n.addrs++
	host := i / portsPerHost
	x, y := host/hostsPerSubnet, 1+host%hostsPerSubnet
	ip := netip.AddrFrom4([4]byte{127, 0, byte(x), byte(y)})
	port := firstPort + i%portsPerHost
	return netip.AddrPortFrom(ip, uint16(port))
}

// Reserve gives an address to a name that has no node yet. The faults of the name
// then apply to the address, as after its node has shut down.
func (n *Network) Reserve(name string, addr netip.AddrPort) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.init()
	n.byAddr[addr.String()] = endpoint{name: name}
}

// init creates the maps of a zero Network. The mutex must be held.
func (n *Network) init() {
	if n.byAddr == nil {
		n.byAddr = make(map[string]endpoint)
		n.byName = make(map[string]*Node)
		n.starts = make(map[string]uint64)
		n.streams = make(map[*stream]struct{})
	}
}

// Attach adds a node to the network. Other nodes reach it by its address or by
// its name. handle is called with each received datagram, the sender's address
// and the time of arrival. It must not block. It returns false if the node
// drops the datagram, because its receive queue is full. If the network is
// closed, the returned node is already shut down.
func (n *Network) Attach(name string, addr net.Addr, handle func(b []byte, from net.Addr, at time.Time) bool) *Node {
	node := &Node{
		net:     n,
		name:    name,
		addr:    addr,
		addrKey: addr.String(),
		handle:  handle,
		streams: make(chan net.Conn, BacklogSize),
		done:    make(chan struct{}),
	}
	node.inTransit.deliver = node.deliverArrived
	n.mu.Lock()
	defer n.mu.Unlock()
	n.init()
	n.starts[name]++
	node.seed = hashing.Mix(hashing.Mix(n.Seed^hashing.FNV(name)) + n.starts[name])
	if n.closed {
		node.closed = true
		close(node.done)
		return node
	}
	n.byAddr[node.addrKey] = endpoint{name, node}
	n.byName[name] = node
	return node
}

// find returns the node at the target's address. If no node ever had this
// address, it returns the node with the target's name. The second result is
// false if there is no such node either. The mutex must be held.
func (n *Network) find(t target) (endpoint, bool) {
	if e, ok := n.byAddr[t.addr]; ok {
		return e, true
	}
	if t.name == "" {
		return endpoint{}, false
	}
	node := n.byName[t.name]
	return endpoint{t.name, node}, node != nil
}

// remove removes a node. The mutex must be held.
func (n *Network) remove(node *Node) {
	if n.byAddr[node.addrKey].node == node {
		n.byAddr[node.addrKey] = endpoint{name: node.name}
	}
	if n.byName[node.name] == node {
		delete(n.byName, node.name)
	}
}

// Close shuts down all nodes and resets all streams. Further calls have no
// effect.
func (n *Network) Close() {
	n.mu.Lock()
	n.closed = true
	var nodes []*Node
	for _, e := range n.byAddr {
		if e.node != nil {
			nodes = append(nodes, e.node)
		}
	}
	var streams []*stream
	for s := range n.streams {
		streams = append(streams, s)
	}
	n.mu.Unlock()
	for _, node := range nodes {
		node.Shutdown()
	}
	for _, s := range streams {
		s.reset()
	}
}

// wake wakes all goroutines that wait until the network changes. The mutex must be
// held.
func (n *Network) wake() {
	if n.changed != nil {
		close(n.changed)
		n.changed = nil
	}
}

// nextChange returns a channel that is closed by the next call to wake. The
// mutex must be held.
func (n *Network) nextChange() <-chan struct{} {
	if n.changed == nil {
		n.changed = make(chan struct{})
	}
	return n.changed
}
