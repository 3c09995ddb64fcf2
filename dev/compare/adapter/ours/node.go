// Package ours adapts this library to package harness.
//
// Package reference is generated from this package, so that both libraries are
// used by the same code.
package ours

import (
	"cmp"
	"errors"
	"fmt"
	"net"
	"time"

	"github.com/memberlist/memberlist"
	"github.com/memberlist/memberlist/dev/compare/harness"
)

//go:generate go run ../generate

const kind = harness.Ours

// node implements harness.Node.
type node struct {
	list  *memberlist.Memberlist
	ring  *memberlist.Keyring
	queue *memberlist.TransmitLimitedQueue
	name  string
}

// New starts a node with real sockets.
func New(s harness.Settings) (harness.Node, error) {
	conf := configOf(s)
	if s.Links != nil {
		transport, err := newLinkedTransport(s)
		if err != nil {
			return nil, err
		}
		conf.Transport = transport
		conf.BindPort, conf.AdvertisePort = transport.GetAutoBindPort(), transport.GetAutoBindPort()
	}
	n := &node{name: s.Name}
	return n, n.start(s, conf)
}

// start creates the node. The settings contain an App, a Hook, a Delegate, or
// none of them.
func (n *node) start(s harness.Settings, conf *memberlist.Config) error {
	// The queue sends each broadcast ten times, each time to a random node.
	// That is enough to reach all nodes of a small cluster.
	n.queue = &memberlist.TransmitLimitedQueue{RetransmitMult: 10, NumNodes: numNodes}
	switch {
	case s.App != nil:
		app := delegates{App: s.App, queue: n.queue}
		conf.Delegate, conf.Events, conf.Conflict = app, app, app
		conf.Merge, conf.Ping, conf.Alive = app, app, app
		// Both settings disable stream pings. DisableTcpPingsForNode
		// also counts failed direct pings, but is called only if
		// DisableTcpPings is false. Nodes with Links need this count.
		conf.DisableTcpPings = s.NoStreamPings && s.Links == nil
		conf.DisableTcpPingsForNode = func(name string) bool { s.App.Fallback(name); return s.NoStreamPings }
	case s.Hook != nil:
		if size := s.Hook.ClusterSize; size > 0 {
			n.queue.RetransmitMult, n.queue.NumNodes = conf.RetransmitMult, func() int { return size }
		}
		hooks{s.Hook, n.queue}.configure(conf)
	case s.Delegate != nil:
		conf.Delegate = s.Delegate
	}
	list, err := memberlist.Create(conf)
	if err != nil {
		if conf.Transport != nil {
			err = errors.Join(err, conf.Transport.Shutdown())
		}
		return err
	}
	n.list, n.ring = list, conf.Keyring
	return nil
}

// List returns the Memberlist of a node that NewInMemory has started.
func List(n harness.Node) *memberlist.Memberlist { return n.(*node).list }

// configOf converts the settings to a configuration of the library.
func configOf(s harness.Settings) *memberlist.Config {
	c := memberlist.DefaultLANConfig()
	c.Name, c.BindAddr, c.BindPort, c.AdvertisePort = s.Name, s.Bind, s.Port, s.Port
	c.Logger = cmp.Or(s.Logger, discardLogger)
	c.SecretKey, c.Label, c.EnableCompression = s.Key, s.Label, s.Compress
	c.GossipVerifyIncoming, c.GossipVerifyOutgoing = s.VerifyIncoming, s.VerifyOutgoing
	c.ProtocolVersion, c.UDPBufferSize = s.Protocol, s.PacketSize
	c.RequireNodeNames, c.DisableTcpPings = s.NamesRequired, s.NoStreamPings
	c.ProbeInterval, c.ProbeTimeout = s.ProbeInterval, s.ProbeTimeout
	c.GossipInterval, c.PushPullInterval = s.GossipInterval, s.PushPullInterval
	c.GossipToTheDeadTime, c.TCPTimeout = s.GossipToTheDead, s.Stream
	c.SuspicionMult, c.SuspicionMaxTimeoutMult = s.SuspicionMult, s.SuspicionMaxTimeoutMult
	c.GossipNodes, c.HandoffQueueDepth = cmp.Or(s.GossipNodes, c.GossipNodes), cmp.Or(s.HandoffQueueDepth, c.HandoffQueueDepth)
	c.RetransmitMult = cmp.Or(s.RetransmitMult, c.RetransmitMult)
	c.HostTimeout, c.BroadcastRate = s.HostTimeout, s.BroadcastRate
	c.Meta, c.DisableFastCrashDetection = s.Meta, s.DisableFastCrashDetection
	c.Outbox, _ = s.Outbox.(*memberlist.Outbox)
	if s.Snappy {
		c.CompressionAlgorithm = memberlist.CompressionAlgorithmSnappy
	}
	return c
}

// numNodes is the function NumNodes of the queues. With 9 nodes, a queue sends
// each broadcast RetransmitMult times.
func numNodes() int { return 9 }

func (n *node) Kind() harness.Kind                  { return kind }
func (n *node) Name() string                        { return n.name }
func (n *node) Addr() string                        { return n.list.LocalNode().Address() }
func (n *node) Port() int                           { return int(n.list.LocalNode().Port) }
func (n *node) Join(targets ...string) (int, error) { return n.list.Join(targets) }
func (n *node) Leave(timeout time.Duration) error   { return n.list.Leave(timeout) }
func (n *node) Shutdown() error                     { return n.list.Shutdown() }
func (n *node) Update(timeout time.Duration) error  { return n.list.UpdateNode(timeout) }
func (n *node) NumMembers() int                     { return n.list.NumMembers() }
func (n *node) Health() int                         { return n.list.GetHealthScore() }
func (n *node) AddKey(key []byte) error             { return n.ring.AddKey(key) }
func (n *node) UseKey(key []byte) error             { return n.ring.UseKey(key) }
func (n *node) RemoveKey(key []byte) error          { return n.ring.RemoveKey(key) }

func (n *node) Ping(name string, addr net.Addr) (time.Duration, error) {
	return n.list.Ping(name, addr)
}

func (n *node) Listed() int { return len(n.list.Members()) }
func (n *node) Queued() int { return n.queue.NumQueued() }

func (n *node) Queue() harness.Queue { return &queue{n.queue} }
func (n *node) Broadcast(msg []byte) { n.queue.QueueBroadcast(broadcast(msg)) }

func (n *node) Members() []harness.Peer {
	var peers []harness.Peer
	for _, m := range n.list.Members() {
		peers = append(peers, peerOf(m))
	}
	return peers
}

// member returns the member with the given name, or nil.
func (n *node) member(name string) *memberlist.Node {
	for _, m := range n.list.Members() {
		if m.Name == name {
			return m
		}
	}
	return nil
}

// Send implements harness.Node. It calls the given method of the library.
func (n *node) Send(method harness.Method, to string, msg []byte) error {
	switch m := n.member(to); {
	case m == nil:
	case method == harness.SendBestEffort:
		return n.list.SendBestEffort(m, msg)
	case method == harness.SendToUDP:
		//lint:ignore SA1019 programs still use it
		return n.list.SendToUDP(m, msg)
	case method == harness.SendTo:
		//lint:ignore SA1019 programs still use it
		return n.list.SendTo(&net.UDPAddr{IP: m.Addr, Port: int(m.Port)}, msg)
	case method == harness.SendToAddress:
		return n.list.SendToAddress(m.FullAddress(), msg)
	case method == harness.SendReliable:
		return n.list.SendReliable(m, msg)
	case method == harness.SendToTCP:
		//lint:ignore SA1019 programs still use it
		return n.list.SendToTCP(m, msg)
	}
	return fmt.Errorf("%s cannot send to %s by %s", n.name, to, method)
}

// ReliableSender implements harness.Node.
func (n *node) ReliableSender(to string) func(msg []byte) error {
	m := n.member(to)
	if m == nil {
		return func([]byte) error { return fmt.Errorf("%s does not know %s", n.name, to) }
	}
	return func(msg []byte) error { return n.list.SendReliable(m, msg) }
}

// peerOf converts a member to a harness.Peer.
func peerOf(m *memberlist.Node) harness.Peer {
	return harness.Peer{
		Name: m.Name, Addr: m.Address(), Meta: string(m.Meta), State: harness.State(m.State),
		Versions: [6]uint8{m.PMin, m.PMax, m.PCur, m.DMin, m.DMax, m.DCur},
	}
}

// broadcast is a broadcast that replaces no other.
type broadcast []byte

func (b broadcast) Invalidates(memberlist.Broadcast) bool { return false }
func (b broadcast) Message() []byte                       { return b }
func (b broadcast) Finished()                             {}
