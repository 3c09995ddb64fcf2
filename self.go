package memberlist

import (
	"context"
	"fmt"
	"time"

	"github.com/memberlist/memberlist/internal/swim"
)

// This file reads and announces the state of the local node.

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

// hasLeft reports whether this node has left, or its Alive delegate has refused
// it.
func (m *Memberlist) hasLeft() (left bool) {
	m.engine.View(func(c *swim.Machine) { left = c.HasLeft() })
	return left
}

// self returns the row of this node in the member table.
func (m *Memberlist) self() (row swim.Member) {
	m.engine.View(func(c *swim.Machine) { row = c.Self() })
	return row
}

// isShutdown reports whether Shutdown was called.
func (m *Memberlist) isShutdown() bool {
	select {
	case <-m.calls.Closed():
		return true
	default:
		return false
	}
}
