package memberlist

import (
	"context"
	"fmt"
	"time"

	"github.com/memberlist/memberlist/internal/swim"
)

// Broadcast is a message in a TransmitLimitedQueue. Its methods may call
// methods of the queue.
type Broadcast interface {
	// Invalidates reports whether this broadcast replaces b. When this
	// broadcast is queued, Invalidates is called with each queued broadcast
	// that is neither a NamedBroadcast nor a UniqueBroadcast. The Invalidates
	// methods of these two kinds are never called.
	Invalidates(b Broadcast) bool

	// Message returns the message. It is called once, when the broadcast is
	// queued. The slice must not be modified until Finished is called.
	Message() []byte

	// Finished is called exactly once, when the broadcast has left the queue:
	// it was sent often enough, replaced or removed.
	Finished()
}

// NamedBroadcast is a Broadcast that replaces the queued NamedBroadcast with
// the same name. This is faster than calling Invalidates. A NamedBroadcast with
// an empty name is treated like any other Broadcast.
type NamedBroadcast interface {
	Broadcast

	// Name is called once, when the broadcast is queued.
	Name() string
}

// UniqueBroadcast is a Broadcast that does not replace others and is not
// replaced.
type UniqueBroadcast interface {
	Broadcast

	// UniqueBroadcast is never called.
	UniqueBroadcast()
}

// PollBroadcasts notifies the node of new broadcasts. The node then calls
// Delegate.GetBroadcasts within a few milliseconds, and repeatedly until
// GetBroadcasts returns nothing. If the broadcasts are in a
// TransmitLimitedQueue, PollBroadcasts is not needed, because the queue
// notifies the node.
//
// After the first call of PollBroadcasts, the node no longer calls
// GetBroadcasts every GossipInterval. So PollBroadcasts must then be called for
// each new broadcast.
//
// PollBroadcasts never blocks and may be called from every delegate method. It
// has no effect on a nil or zero Memberlist, or without a Delegate.
func (m *Memberlist) PollBroadcasts() {
	if m.created() {
		m.packets.PollBroadcasts()
	}
}

// announce calls change, which changes this node, and waits until the resulting
// events are delivered. If change returns true, announce then waits until sent
// is closed, because the change has been sent to enough members, or until acked
// is closed. acked may be nil.
func (m *Memberlist) announce(ctx context.Context, acked <-chan struct{}, change func(c *swim.Machine, now time.Time, sent chan struct{}) (wait bool)) error {
	sent, wait := make(chan struct{}), false
	if !m.engine.Step(func(c *swim.Machine, now time.Time) { wait = change(c, now, sent) }) {
		return ErrShutdown
	}
	m.flushEvents(ctx)
	if !wait {
		return nil
	}
	return m.awaitSpread(ctx, sent, acked)
}

// awaitSpread waits until a change of this node has been sent to enough
// members, which closes the channel sent, or until enough members have
// acknowledged it, which closes the channel acked.
func (m *Memberlist) awaitSpread(ctx context.Context, sent, acked <-chan struct{}) error {
	select {
	case <-sent:
	case <-acked:
	case <-m.calls.Closed():
	case <-ctx.Done():
	}
	select { // if several channels are closed, acked takes precedence
	case <-acked:
		return nil
	default:
	}
	if m.isShutdown() { // Shutdown closes sent even if the broadcast is not complete
		return ErrShutdown
	}
	if acked != nil {
		// The caller is Leave. Wait for the queued packets even if ctx is done,
		// because the program usually calls Shutdown next, which discards them.
		limit, cancel := context.WithTimeout(context.Background(), shutdownTimeout)
		defer cancel()
		m.packets.Flush(acked, limit.Done())
	}
	select {
	case <-sent:
		return nil
	default:
		return fmt.Errorf("the broadcast is not complete: %w", ctx.Err())
	}
}
