package memberlist

import (
	"context"
	"fmt"

	"github.com/memberlist/memberlist/internal/core/join"
)

// WaitReady waits until the node is ready, and then returns nil. The node stays
// ready until Leave, even if a later Join is refused. It is ready when a member
// has pinged it, or when it is alone and has received nothing for 10 seconds.
// So call Join within that time after Create, or use discover.Run.
//
// A node with a Delegate also waits for the state that it is receiving, until
// MergeRemoteState has returned or the push/pull has failed. So
// MergeRemoteState, and the event methods that precede it, must not wait for
// WaitReady. That state may be the empty one of another new node.
//
// A node does not become ready while more addresses refuse its joins than it
// has other members. docs/members.md lists the other cases in which it waits
// longer.
//
// Errors: ErrShutdown, and the error of ctx, which is wrapped together with
// ErrRefused and its cause if the seeds refuse the node. If ctx is already
// done, WaitReady returns nil if the node is ready.
func (m *Memberlist) WaitReady(ctx context.Context) error {
	for !m.isShutdown() {
		verdict, changed := m.joiner.Verdict()
		switch {
		case verdict.Ready():
			return nil
		case ctx.Err() != nil && verdict.IsKeptOut():
			return fmt.Errorf("%w (%w)", verdict.Refusal, ctx.Err())
		case ctx.Err() != nil:
			return ctx.Err()
		}
		select {
		case <-changed:
		case <-m.calls.Closed():
		case <-ctx.Done():
		}
	}
	return ErrShutdown
}

// CheckReady is WaitReady without waiting. Its error says why the node is not
// ready: it is or wraps ErrRefused, ErrLeft or ErrShutdown, or has only a text
// for people. In package cluster, see also Node.CheckReady.
func (m *Memberlist) CheckReady() error {
	if m.isShutdown() {
		return ErrShutdown
	}
	verdict, _ := m.joiner.Verdict()
	switch verdict.State {
	case join.Stopped:
		return ErrShutdown
	case join.Left:
		return ErrLeft
	}
	return verdict.Err()
}
