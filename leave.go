package memberlist

import (
	"context"
	"fmt"
	"time"

	"github.com/memberlist/memberlist/internal/extension"
	"github.com/memberlist/memberlist/internal/swim"
	"github.com/memberlist/memberlist/internal/text"
)

// Leave is LeaveContext with a timeout. 0 and negative values mean no timeout.
func (m *Memberlist) Leave(timeout time.Duration) error {
	ctx, cancel := withTimeout(timeout)
	defer cancel()
	return text.ExplainTimeout(m.LeaveContext(ctx), timeout)
}

// LeaveContext notifies the cluster that this node leaves, so that it is not
// declared dead. Without other members it does not wait. It has two steps:
//
//   - It sends the broadcasts that the Delegate still has, and lets a
//     GossipInterval pass after the last one, so that they arrive first. This
//     takes up to five intervals, and at most half the time until the deadline
//     of ctx. Without recent broadcasts it takes no time.
//   - It sends the leave message, and waits until some members have
//     acknowledged it and one has applied it. If they do not, it returns nil
//     after ten tries. With Config.ProbeByStream or a Config.GossipInterval of
//     0, it only waits until the message has been sent to enough members.
//
// NotifyLeave for this node is called before LeaveContext returns. The node
// continues to answer other nodes until Shutdown, which should follow. Further
// calls wait for the first one and return nil.
//
// A Join that runs concurrently or later makes the node a member again.
//
// Errors: ErrShutdown and the error of ctx. If ctx is done first, the message
// continues to spread.
func (m *Memberlist) LeaveContext(ctx context.Context) error {
	if !m.beginLeave(ctx) {
		return fmt.Errorf("leave: another call is in progress: %w", ifTimeout(ctx.Err(), wordsLeaveTimeout))
	}
	defer func() { <-m.leaving }()
	m.packets.SendLastBroadcasts(ctx, m.conf.GossipInterval)
	acked := make(chan struct{})
	err := m.announce(ctx, acked, func(c *swim.Machine, now time.Time, sent chan struct{}) bool {
		return !c.HasLeft() && c.Leave(now, sent, acked)
	})
	if err != nil {
		return fmt.Errorf("leave: %w", ifTimeout(err, wordsLeaveTimeout))
	}
	return nil
}

// beginLeave waits until no other call of Leave is in progress, and puts a
// token into m.leaving. It returns false if ctx is done first. Without another
// call it succeeds even if ctx is done, because the node must leave.
func (m *Memberlist) beginLeave(ctx context.Context) bool {
	select {
	case m.leaving <- struct{}{}:
		return true
	default:
	}
	select {
	case m.leaving <- struct{}{}:
		return true
	case <-ctx.Done():
		return false
	}
}

// ForceRemove marks a member as left and notifies the cluster. A member that is
// alive refutes this and becomes a member again. ForceRemove does not wait for
// events, so NotifyLeave may call it. It returns an error if no other member,
// living or failed, has the name.
//
// Package cluster stops waiting for the member, even if it has left with a data
// directory: see MaxBytes in its Options.
func (m *Memberlist) ForceRemove(name string) error {
	found := false
	if !m.engine.Step(func(c *swim.Machine, now time.Time) { found = c.ForceRemove(now, name) }) {
		return ErrShutdown
	}
	if awaited := m.layer.Gone(name, extension.Removed); !found && !awaited {
		return fmt.Errorf("force remove: no other member is named %.200q", name)
	}
	return nil
}

// rejoin makes this node a member again if it has left, or if its Alive
// delegate has refused it. The Alive delegate must accept the node now.
func (m *Memberlist) rejoin(ctx context.Context) {
	if self := m.self(); self.State == swim.Left && m.admitted(ctx, self.Identity) {
		m.engine.Step(func(c *swim.Machine, now time.Time) { c.Rejoin(now) })
	}
}

// admitted reports whether the Alive delegate accepts this node. If not, the
// node sees the members, but is not one itself. Some programs refuse their own
// node on purpose.
func (m *Memberlist) admitted(ctx context.Context, self *swim.Identity) bool {
	err := m.admission.notifyAlive(ctx, newNode(self, StateAlive))
	if err != nil {
		m.log.Warn("this node is not a member", "error", err)
	}
	return err == nil
}

// hasLeft reports whether this node has left, or its Alive delegate has refused
// it.
func (m *Memberlist) hasLeft() (left bool) {
	m.engine.View(func(c *swim.Machine) { left = c.HasLeft() })
	return left
}
