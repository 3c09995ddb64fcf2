package memberlist

// This file sends the messages of an Outbox before its node leaves.

import (
	"context"
	"slices"
	"time"

	"github.com/memberlist/memberlist/internal/core/outbox"
	"github.com/memberlist/memberlist/internal/core/swim"
)

// An outboxFlush follows the messages that waited when Leave began. The zero value
// is that of a node without an Outbox.
type outboxFlush struct {
	sender *outboxSender
	last   outbox.Seq
}

// flush sends all waiting messages at once. The node must already say that it does
// not forward, so that no member relies on it for later ones.
func (s *outboxSender) flush() outboxFlush {
	f := outboxFlush{sender: s}
	if s != nil {
		s.update(func(time.Time) { f.last = s.machine.Flush() })
	}
	return f
}

// wait returns when the messages are saved and have had time to spread, at the
// latest at the deadline. A receiver that is lost or stalled gets only that time.
func (f outboxFlush) wait(ctx context.Context, deadline time.Time) {
	s := f.sender
	if s == nil {
		return
	}
	ctx, cancel := context.WithDeadline(ctx, deadline)
	defer cancel()
	spreadTime := outbox.SpreadTime(s.node.conf.GossipInterval)
	f.await(ctx, s.machine.IsSaved)
	ctx, cancel = context.WithTimeout(ctx, spreadTime)
	defer cancel()
	f.await(ctx, s.machine.IsAcked)
	s.mu.Lock()
	spreadAt := s.machine.PutAckedAt().Add(spreadTime)
	s.mu.Unlock()
	select {
	case <-time.After(time.Until(spreadAt)):
	case <-ctx.Done():
	case <-s.node.calls.Closed():
	}
}

// await waits until a method of the machine returns true, or ctx is done.
func (f outboxFlush) await(ctx context.Context, holds func(last outbox.Seq) bool) {
	for s := f.sender; ; {
		s.mu.Lock()
		isDone := holds(f.last)
		s.mu.Unlock()
		if isDone {
			return
		}
		select {
		case <-s.ticked:
		case <-ctx.Done():
			return
		case <-s.node.calls.Closed():
			return
		}
	}
}

// isAtRisk reports whether a message would be lost with this node: no member has
// acknowledged it, and no push/pull has brought it to one since.
func (f outboxFlush) isAtRisk() bool {
	s := f.sender
	if s == nil || !s.node.leavesOthersBehind() {
		return false
	}
	gossipMayFail := s.node.hasGossipedInOutage()
	s.mu.Lock()
	unsavedAt, needsState := s.machine.UnsavedAt(f.last), s.machine.NeedsState(f.last, gossipMayFail)
	s.mu.Unlock()
	// The push/pulls of a Stateless node carry none of its messages.
	return s.node.syncer.IsUnsaved(unsavedAt) || s.node.conf.Stateless && needsState
}

// hasNewPutAtRisk reports whether Put was called since the latest flush, and a
// message is at risk.
func (s *outboxSender) hasNewPutAtRisk() bool {
	if s == nil {
		return false
	}
	s.mu.Lock()
	hasNewPut := s.machine.HasPutSinceFlush()
	s.mu.Unlock()
	return hasNewPut && outboxFlush{sender: s}.isAtRisk()
}

// hasGossipedInOutage reports whether an outage may ever have taken a broadcast.
func (m *Memberlist) hasGossipedInOutage() (has bool) {
	m.engine.View(func(c *swim.Machine) { has = !c.BroadcastAtRisk().IsZero() })
	return has
}

// lastUnacked returns the time of the latest broadcast that nobody acknowledges. The
// Outbox's gossip does not count, because bundles carry the same messages. lastAt is
// the time of the node's latest broadcast of any kind.
func (f outboxFlush) lastUnacked(lastAt time.Time) time.Time {
	if f.sender == nil {
		return lastAt
	}
	return slices.MinFunc([]time.Time{lastAt, f.sender.ownBroadcastAt.Time()}, time.Time.Compare)
}
