package memberlist

import (
	"context"
	"fmt"

	"github.com/memberlist/memberlist/internal/core/join"
)

// WaitReady waits until the node is ready, and then returns nil. The node stays
// ready until Leave, even if a later Join is refused. It becomes ready in one of
// two ways, whether or not anybody waits for that:
//
//   - A member has pinged it, which shows that members reach it. The result of
//     Members does not show this: it contains other nodes even if this one
//     cannot be reached.
//   - It is the first node of its cluster: it is alone, and has received nothing
//     for 10 seconds. This takes a minute if a DNS lookup for the latest join
//     has failed, or if it has lost all other members. So call Join within 10
//     seconds after Create, or use discover.Run.
//
// A node with a Delegate also waits for the state that it is receiving, until
// MergeRemoteState has returned or the push/pull has failed. So MergeRemoteState,
// and the event methods that precede it, must not wait for WaitReady. That state
// may be the empty one of another new node: after one push/pull, the node does
// not wait for a seed that has not begun to answer.
//
// A node does not become ready while more addresses refuse its joins than it has
// other members, for example because of another encryption key or label. Nor is
// it the first node if the state of a seed has arrived only in part. Both end
// when the address is joined, or after a minute if no seed leads to that node any
// more, which the node checks by itself. If the node has other members, an IP
// address counts as a seed for more than a minute only if joins repeat it.
//
// Errors: ErrShutdown, and the error of ctx, which is wrapped together with
// ErrRefused and its cause if the seeds refuse the node. If ctx is already done,
// WaitReady returns nil if the node is ready. CheckReady names all reasons.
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

// CheckReady returns nil if the node is ready, as described at WaitReady. It
// does not wait. Otherwise the error says why the node is not ready: it is or
// wraps ErrRefused, ErrLeft or ErrShutdown, or has only a text for people.
// Problems has the same reason. For a node of package cluster, see also
// Node.CheckReady there.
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
