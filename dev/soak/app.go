package main

import (
	"bytes"
	"encoding/binary"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/memberlist/memberlist"
)

// app is the application on a node. Each start of the node creates a new app.
//
// The applications replicate one counter per node. Each node increments only
// its own counter and broadcasts the new value. A node that misses a broadcast
// gets the value in the next push/pull.
type app struct {
	soak         *soak
	name         string
	index        int
	queue        *memberlist.TransmitLimitedQueue
	stopped      atomic.Bool  // the node has been stopped or is being stopped
	blockedUntil atomic.Int64 // callbacks block until this time, in nanoseconds since 1970
	pending      atomic.Int64 // number of broadcasts whose Finished has not been called

	mu       sync.Mutex
	counters []uint64        // latest known counter of each node
	members  map[string]bool // members according to the events
}

// prefix is the start of all messages and states of the applications. The nodes
// also receive messages and states without this prefix: random data that
// sendRandomPackets and openRandomStreams have sent.
const prefix = "soak"

// Types of messages. Each message starts with its type.
const (
	reliableMsg   = prefix + "R" // followed by the id of the message
	bestEffortMsg = prefix + "L" // followed by any text
	counterMsg    = prefix + "C" // followed by the index of a node and the value of its counter
)

// newApp returns the application for a node that is about to start.
func newApp(s *soak, index int, name string) *app {
	a := &app{
		soak: s, name: name, index: index,
		counters: make([]uint64, s.opts.nodes), members: make(map[string]bool),
	}
	a.counters[index] = s.counters[index].Load() // a node's own counter survives its restart
	a.queue = &memberlist.TransmitLimitedQueue{RetransmitMult: 3, NumNodes: func() int { return s.opts.nodes }}
	return a
}

// waitWhileBlocked simulates an application whose callbacks block. It returns
// at the time blockedUntil.
func (a *app) waitWhileBlocked() {
	if until := a.blockedUntil.Load(); until > 0 {
		time.Sleep(time.Until(time.Unix(0, until)))
	}
}

// NodeMeta implements memberlist.Delegate.
func (a *app) NodeMeta(int) []byte { return a.soak.meta(a.index) }

// NotifyMsg implements memberlist.Delegate.
func (a *app) NotifyMsg(b []byte) {
	a.waitWhileBlocked()
	n := min(len(b), len(reliableMsg)) // all types have the same length
	kind, rest := string(b[:n]), b[n:]
	switch {
	case kind == reliableMsg && len(rest) >= 8:
		a.soak.deliveries.received(binary.BigEndian.Uint64(rest), a)
	case kind == counterMsg && len(rest) == 16:
		a.merge(binary.BigEndian.Uint64(rest), binary.BigEndian.Uint64(rest[8:]))
	case kind == bestEffortMsg:
		a.soak.bestEffort.Add(1)
	case strings.HasPrefix(kind, prefix):
		a.soak.violations.add("%s received an incomplete message: %.20q", a.name, b)
	default:
		a.soak.garbageReceived.Add(1)
	}
}

// merge stores the value of a node's counter, unless a higher value is known.
func (a *app) merge(index, value uint64) {
	a.mu.Lock()
	defer a.mu.Unlock()
	if index < uint64(len(a.counters)) && value > a.counters[index] {
		a.counters[index] = value
	}
}

// increment increments the node's own counter and broadcasts it.
func (a *app) increment() {
	value := a.soak.counters[a.index].Add(1)
	a.merge(uint64(a.index), value)
	msg := binary.BigEndian.AppendUint64([]byte(counterMsg), uint64(a.index))
	a.pending.Add(1)
	a.queue.QueueBroadcast(&counterBroadcast{app: a, msg: binary.BigEndian.AppendUint64(msg, value)})
}

// counterBroadcast is a broadcast with the value of a counter.
type counterBroadcast struct {
	app      *app
	msg      []byte
	finished atomic.Bool
}

// Message implements memberlist.Broadcast.
func (c *counterBroadcast) Message() []byte { return c.msg }

// Invalidates implements memberlist.Broadcast. All broadcasts in a queue are
// values of the same counter, so the newest one replaces the others.
func (c *counterBroadcast) Invalidates(memberlist.Broadcast) bool { return true }

// Finished implements memberlist.Broadcast. A second call is a violation.
func (c *counterBroadcast) Finished() {
	if c.finished.Swap(true) {
		c.app.soak.violations.add("a broadcast of %s was finished twice", c.app.name)
	}
	c.app.pending.Add(-1)
}

// GetBroadcasts implements memberlist.Delegate.
func (a *app) GetBroadcasts(overhead, limit int) [][]byte {
	a.waitWhileBlocked()
	return a.queue.GetBroadcasts(overhead, limit)
}

// LocalState implements memberlist.Delegate. It returns all counters.
func (a *app) LocalState(bool) (b []byte) {
	a.waitWhileBlocked()
	a.mu.Lock()
	defer a.mu.Unlock()
	b = append(b, prefix...)
	for _, value := range a.counters {
		b = binary.BigEndian.AppendUint64(b, value)
	}
	return b
}

// MergeRemoteState implements memberlist.Delegate.
func (a *app) MergeRemoteState(b []byte, _ bool) {
	a.waitWhileBlocked()
	b, ok := bytes.CutPrefix(b, []byte(prefix))
	switch {
	case !ok:
		a.soak.garbageReceived.Add(1)
		return
	case len(b) != 8*a.soak.opts.nodes:
		a.soak.violations.add("%s received a state of %d bytes", a.name, len(b))
		return
	}
	for i := range a.soak.opts.nodes {
		a.merge(uint64(i), binary.BigEndian.Uint64(b[8*i:]))
	}
}

// NotifyJoin implements memberlist.EventDelegate.
func (a *app) NotifyJoin(n *memberlist.Node) { a.recordEvent(n.Name, true) }

// NotifyLeave implements memberlist.EventDelegate.
func (a *app) NotifyLeave(n *memberlist.Node) { a.recordEvent(n.Name, false) }

// NotifyUpdate implements memberlist.EventDelegate.
func (a *app) NotifyUpdate(n *memberlist.Node) {
	a.waitWhileBlocked()
	a.mu.Lock()
	defer a.mu.Unlock()
	if !a.members[n.Name] {
		a.soak.violations.add("%s received an update event for %s, which is not a member", a.name, n.Name)
	}
}

// recordEvent records a join or leave event. For each member, joins and leaves
// must alternate.
func (a *app) recordEvent(name string, joined bool) {
	a.waitWhileBlocked()
	a.mu.Lock()
	defer a.mu.Unlock()
	if a.members[name] == joined {
		a.soak.violations.add("%s received two consecutive events of the same kind for %s (joined: %t)", a.name, name, joined)
	}
	if joined {
		a.members[name] = true
	} else {
		delete(a.members, name)
	}
}

// AckPayload implements memberlist.PingDelegate.
func (a *app) AckPayload() []byte { return []byte(a.name) }

// NotifyPingComplete implements memberlist.PingDelegate. A payload must be the
// name of the pinged node, because AckPayload returns the node's name.
func (a *app) NotifyPingComplete(n *memberlist.Node, _ time.Duration, payload []byte) {
	if len(payload) > 0 && string(payload) != n.Name {
		a.soak.violations.add("%s pinged %s and received the payload %q", a.name, n.Name, payload)
	}
}
