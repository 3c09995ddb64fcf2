package ours

import (
	"errors"
	"net"
	"time"

	"github.com/memberlist/memberlist"
	"github.com/memberlist/memberlist/dev/compare/harness"
)

// hooks implements the delegates of the library. Each method calls the
// corresponding callback in Hook, if it is set.
type hooks struct {
	*harness.Hook
	queue *memberlist.TransmitLimitedQueue
}

// configure sets those delegates in conf for which Hook has a callback.
func (h hooks) configure(conf *memberlist.Config) {
	if h.Joined != nil || h.Arrived != nil || h.Departed != nil || h.Updated != nil {
		conf.Events = h
	}
	if h.Asked != nil || h.Merged != nil || h.Message != nil {
		conf.Delegate = h
	}
	if h.CheckedAlive != nil {
		conf.Alive = h
	}
}

func (h hooks) NodeMeta(int) []byte                { return nil }
func (h hooks) NotifyUpdate(*memberlist.Node)      { call(h.Updated) }
func (h hooks) NotifyAlive(*memberlist.Node) error { call(h.CheckedAlive); return nil }
func (h hooks) GetBroadcasts(overhead, limit int) [][]byte {
	msgs := h.queue.GetBroadcasts(overhead, limit)
	if h.Taken != nil {
		h.Taken(len(msgs))
	}
	return msgs
}

func (h hooks) LocalState(bool) []byte {
	call(h.Asked)
	if h.Snapshot != nil {
		return h.Snapshot()
	}
	return h.State
}

func (h hooks) MergeRemoteState(state []byte, join bool) {
	call(h.Merged)
	if h.Restore != nil {
		h.Restore(state, join)
	}
}

func (h hooks) NotifyJoin(n *memberlist.Node) {
	call(h.Joined)
	if h.Arrived != nil {
		h.Arrived(n.Name)
	}
}

func (h hooks) NotifyLeave(n *memberlist.Node) {
	if h.Departed != nil {
		h.Departed(n.Name)
	}
}

func (h hooks) NotifyMsg(msg []byte) {
	if h.Message != nil {
		h.Message(msg)
	}
}

// call calls f, which may be nil.
func call(f func()) {
	if f != nil {
		f()
	}
}

// memTransport is a transport without a network. It counts sent packets and
// discards them. The methods Feed and Connect of manualNode provide the
// received packets and streams. memTransport does not allocate memory.
type memTransport struct {
	counter *harness.Counter
	packets chan *memberlist.Packet
	streams chan net.Conn
}

// NewManualNode starts a node without a network (see harness.ManualNode).
// counter counts the packets that the node sends.
func NewManualNode(s harness.Settings, counter *harness.Counter) (harness.ManualNode, error) {
	conf := configOf(s)
	t := &memTransport{counter: counter, packets: make(chan *memberlist.Packet, 64), streams: make(chan net.Conn, 1)}
	conf.Transport = t
	n := &manualNode{node{name: s.Name}, t}
	return n, n.start(s, conf)
}

func (t *memTransport) PacketCh() <-chan *memberlist.Packet { return t.packets }
func (t *memTransport) StreamCh() <-chan net.Conn           { return t.streams }
func (t *memTransport) Shutdown() error                     { return nil }

func (t *memTransport) FinalAdvertiseAddr(string, int) (net.IP, int, error) {
	return net.IPv4(127, 0, 0, 1).To4(), 7946, nil
}

func (t *memTransport) WriteTo([]byte, string) (time.Time, error) {
	t.counter.Count()
	return time.Time{}, nil
}

func (t *memTransport) WriteToAddress(b []byte, a memberlist.Address) (time.Time, error) {
	return t.WriteTo(b, a.Addr)
}

func (t *memTransport) DialTimeout(string, time.Duration) (net.Conn, error) {
	return nil, errors.New("no network")
}

func (t *memTransport) DialAddressTimeout(a memberlist.Address, limit time.Duration) (net.Conn, error) {
	return t.DialTimeout(a.Addr, limit)
}

// manualNode implements harness.ManualNode.
type manualNode struct {
	node
	memTransport *memTransport
}

// sourceAddr is the source address of all received packets.
var sourceAddr = &net.UDPAddr{IP: net.IPv4(127, 0, 0, 9).To4(), Port: 7946}

func (n *manualNode) Packet(buf []byte) any {
	return &memberlist.Packet{Buf: buf, From: sourceAddr, Timestamp: time.Now()}
}

func (n *manualNode) Feed(packet any)       { n.memTransport.packets <- packet.(*memberlist.Packet) }
func (n *manualNode) Connect(conn net.Conn) { n.memTransport.streams <- conn }

// queue implements harness.Queue.
type queue struct {
	*memberlist.TransmitLimitedQueue
}

// NewQueue returns a queue that sends each message once (see numNodes).
func NewQueue() harness.Queue {
	return &queue{&memberlist.TransmitLimitedQueue{RetransmitMult: 1, NumNodes: numNodes}}
}

func (q *queue) Add(name string, msg []byte)  { q.QueueBroadcast(&namedBroadcast{name, msg}) }
func (q *queue) AddPlain(msg []byte)          { q.QueueBroadcast(broadcast(msg)) }
func (q *queue) Take(overhead, limit int) int { return len(q.GetBroadcasts(overhead, limit)) }
func (q *queue) Len() int                     { return q.NumQueued() }

// namedBroadcast implements memberlist.NamedBroadcast: it replaces the previous
// broadcast with the same name.
type namedBroadcast struct {
	name string
	msg  []byte
}

func (b *namedBroadcast) Name() string                          { return b.name }
func (b *namedBroadcast) Invalidates(memberlist.Broadcast) bool { return false }
func (b *namedBroadcast) Message() []byte                       { return b.msg }
func (b *namedBroadcast) Finished()                             {}
