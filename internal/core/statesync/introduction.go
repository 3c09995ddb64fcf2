package statesync

// This file keeps the members from sending their state to a restarted seed all at
// once. They find it at about the same time, and it would hold a copy for each.
//
// So a member first joins it with only the member table. The response shows whether
// another member has done that before, and only the first one sends the state. If
// that fails, the seed has members, and loads the state from one of them. It
// could always do that, but then it would wait a second in each restart, and its data
// from disk would not reach the cluster. See TestRestartedSeedGetsFewStates.

import (
	"context"

	"github.com/memberlist/memberlist/internal/core/readiness"
	"github.com/memberlist/memberlist/internal/core/swim"
	"github.com/memberlist/memberlist/internal/core/wire"
)

// isOneOfSeveralHolders reports whether this node has the state, and other members
// that may send it, too.
func (s *Syncer) isOneOfSeveralHolders() bool {
	return s.answer().Holding == readiness.Holds && s.hasOtherMembers()
}

// introduce sends the members to a node that lacks the state. It returns nil if the
// join must follow, and errSuperfluous if that node knew the cluster already.
func (s *Syncer) introduce(ctx context.Context, p swim.PushPull, o *outbound) error {
	p.MembersOnly = true
	theirs, err := s.exchange(ctx, p, new(outbound))
	if err != nil {
		return err
	}
	defer s.Streams.Pool.PutState(theirs)
	var outsider *wire.Row
	s.Engine.View(func(m *swim.Machine) { _, outsider = m.CompareTable(theirs.Rows) })
	if isFirst := outsider != nil; isFirst {
		o.mayBeMember = false // a retry must not take this introduction for another member's
		return nil
	}
	if err := s.approve(ctx, theirs, true); err != nil {
		return err
	}
	if _, err := s.mergeMembers(ctx, theirs, &p.Peer); err != nil {
		return err
	}
	return errSuperfluous
}
