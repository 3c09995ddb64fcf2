package cluster

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/memberlist/memberlist"
	"github.com/memberlist/memberlist/internal/shared/shards"
)

// drainQuery returns when the called member knows that the caller drains, and has
// started the shards that it takes over.
var drainQuery = Query[struct{}, struct{}]{Name: "\x00drain"}

// Drain hands the work of this node over to other members. The node becomes
// Draining, for good: it owns no keys any more, and its shards move. Drain returns
// nil when they run on other members, if there are any that can run them, and all
// members know the status. The node still answers queries. Call Close next.
//
// If a member has failed, Drain waits until that is detected. If ctx ends first,
// the error wraps that of ctx and says what is missing; the shards continue to
// move. After Close, the error is memberlist.ErrShutdown.
func (n *Node) Drain(ctx context.Context) error {
	if !n.isCreated() {
		return errNoNode
	}
	if n.closing.Err() != nil {
		return memberlist.ErrShutdown
	}
	n.serving.beginDrain()
	if err := n.serving.awaitShards(ctx); err != nil {
		return fmt.Errorf("cluster: drain: %w", err)
	}
	return n.serving.awaitMembers(ctx)
}

// beginDrain announces that this node takes no work any more.
func (s *serving) beginDrain() {
	s.setStatus(Draining, "")
	s.setDraining()
}

// awaitShards waits until no shard runs on this node.
func (s *serving) awaitShards(ctx context.Context) error {
	for _, sh := range s.opened() {
		if !sh.await(ctx, sh.isIdle) {
			info := sh.inspect()
			return fmt.Errorf("shards %q: %d still run, and %d have not returned after their context ended: %w",
				info.Name, len(info.Running), len(info.Ending), ctx.Err())
		}
	}
	return nil
}

// close is called when Close begins. It ends all shards and waits for their
// functions: after the leave, other members would start the shards in any case.
func (s *serving) close() error {
	if len(s.opened()) == 0 || s.node.closing.Err() != nil {
		return nil
	}
	s.beginDrain()
	for _, sh := range s.opened() {
		sh.step((*shards.Machine).Close)
	}
	ctx, cancel := context.WithTimeout(context.Background(), s.node.opts.LeaveTimeout)
	defer cancel()
	if err := s.awaitShards(ctx); err != nil {
		return fmt.Errorf("cluster: close: %w", err)
	}
	return nil
}

// awaitMembers waits until all other members have answered drainQuery or are gone.
func (s *serving) awaitMembers(ctx context.Context) error {
	var late []string
	for _, m := range s.roster.view().members {
		if m.Name != s.roster.self && !m.profile.isOld {
			late = append(late, m.Name)
		}
	}
	for len(late) > 0 {
		late = s.askDrained(ctx, late)
		switch {
		case s.node.closing.Err() != nil:
			return memberlist.ErrShutdown
		case ctx.Err() != nil && len(late) > 0:
			return fmt.Errorf("cluster: drain: %d members have not confirmed, such as %q: %w", len(late), slices.Min(late), ctx.Err())
		}
	}
	return nil
}

// drainAttempt is the time after which a member is asked anew: a call is not
// repeated for ever.
const drainAttempt = 10 * time.Second

// askDrained calls drainQuery once, and returns the members that must be asked again.
func (s *serving) askDrained(ctx context.Context, members []string) (late []string) {
	ctx, cancel := context.WithTimeout(ctx, drainAttempt)
	defer cancel()
	for r := range drainQuery.callEach(ctx, s.node, struct{}{}, func() []string { return members }) {
		if r.Err != nil && !errors.Is(r.Err, ErrMemberGone) && !errors.Is(r.Err, ErrNoHandler) {
			late = append(late, r.From)
		}
	}
	return late
}

// awaitDrained handles drainQuery. If this node closes, the caller need not wait
// for it.
func (s *serving) awaitDrained(ctx context.Context, from string, _ struct{}) (struct{}, error) {
	for v := range s.node.views(ctx) {
		if m := v.find(from); m == nil || m.Status == Draining || m.Status == Visiting {
			break
		}
	}
	for _, sh := range s.opened() {
		sh.await(ctx, func() bool { return !sh.machine.Awaits(from) })
	}
	if s.node.closing.Err() != nil {
		return struct{}{}, nil
	}
	return struct{}{}, ctx.Err()
}
