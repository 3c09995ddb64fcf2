package harness

import (
	"fmt"
	"net"
	"sync/atomic"
	"time"
)

// Hook contains callbacks for benchmarks. Each is called by the delegate method
// in its comment. A node has a delegate only if one of its callbacks is set.
type Hook struct {
	Joined       func()            // EventDelegate.NotifyJoin
	Arrived      func(name string) // the same, with the member's name
	Departed     func(name string) // EventDelegate.NotifyLeave
	Merged       func()            // Delegate.MergeRemoteState
	Asked        func()            // Delegate.LocalState
	Message      func([]byte)      // Delegate.NotifyMsg; also enables the broadcast queue
	Taken        func(count int)   // Delegate.GetBroadcasts, with the number of messages
	Updated      func()            // EventDelegate.NotifyUpdate
	CheckedAlive func()            // AliveDelegate.NotifyAlive

	// These need Message.
	Snapshot func() []byte                 // Delegate.LocalState, in place of State
	Restore  func(state []byte, join bool) // Delegate.MergeRemoteState

	State []byte // result of Delegate.LocalState
	// ClusterSize is the result of TransmitLimitedQueue.NumNodes. It
	// determines how often each broadcast is sent. If it is 0, this is ten
	// times.
	ClusterSize int
}

// ManualNode is a node without a network. It receives only the packets and
// streams that the benchmark passes to it.
type ManualNode interface {
	Node
	// Packet converts a buffer to the argument of Feed. It is a separate
	// method so that Feed does not allocate memory. The node may modify the
	// buffer.
	Packet(buf []byte) any
	// Feed makes the node receive a packet.
	Feed(packet any)
	// Connect makes the node accept a stream.
	Connect(conn net.Conn)
}

// Counter counts events, for example the packets that a ManualNode sends. Wait
// waits until an expected number of events has occurred.
type Counter struct {
	total, goal atomic.Int64  // number of events so far, and the number for which Wait waits
	reached     chan struct{} // receives a value when total reaches goal
}

// NewCounter returns a new Counter.
func NewCounter() *Counter { return &Counter{reached: make(chan struct{}, 1)} }

// Count counts one event.
func (c *Counter) Count() {
	if c.total.Add(1) == c.goal.Load() {
		select {
		case c.reached <- struct{}{}:
		default: // the previous signal has not been received yet
		}
	}
}

// Sent returns the number of events so far.
func (c *Counter) Sent() int64 { return c.total.Load() }

// Expect makes Wait wait for the next n events. It must be called before these
// events.
func (c *Counter) Expect(n int) {
	select {
	case <-c.reached: // discard an old signal
	default:
	}
	c.goal.Store(c.total.Load() + int64(n))
}

// Wait waits for the events that were set by Expect. After limit it returns an
// error.
func (c *Counter) Wait(limit time.Duration) error { return Await(c.reached, limit, "events") }

// Await waits until it receives a value from signal, or signal is closed. After
// limit it returns an error.
func Await(signal <-chan struct{}, limit time.Duration, what string) error {
	timer := time.NewTimer(limit)
	defer timer.Stop()
	select {
	case <-signal:
		return nil
	case <-timer.C:
		return fmt.Errorf("timeout while waiting for %s", what)
	}
}

// Queue is a TransmitLimitedQueue of either library. Add and Take correspond to
// QueueBroadcast and GetBroadcasts.
type Queue interface {
	Add(name string, msg []byte)
	AddPlain(msg []byte)          // neither named nor unique; it invalidates no other
	Take(overhead, limit int) int // returns the number of messages taken
	Len() int
	Reset()
}
