package statesync

// This file joins a seed that the user has not named in a call of Join.
//
// Its address is no member's advertised one, but may be a member's second: in the
// other address family, on another interface, or at a NAT or load balancer. So a node
// that has a cluster previews the member table there, and moves the application's
// state only if one side lacks something.

import (
	"context"
	"errors"
	"net/netip"
	"slices"

	"github.com/memberlist/memberlist/internal/core/readiness"
	"github.com/memberlist/memberlist/internal/core/stream"
	"github.com/memberlist/memberlist/internal/core/swim"
	"github.com/memberlist/memberlist/internal/core/wire"
	"github.com/memberlist/memberlist/internal/util/address"
	"github.com/memberlist/memberlist/internal/util/logging"
)

// Discover joins the node at a seed, unless that is a member already. It asks the
// Merge delegate before that node gets any members, and it fails if this node has
// left.
func (s *Syncer) Discover(ctx context.Context, with swim.Peer) error {
	o := &outbound{mayBeMember: true}
	err := s.join(ctx, swim.PushPull{Peer: with, Purpose: swim.Discovery}, o)
	switch {
	case errors.Is(err, errSuperfluous):
		return nil
	case o.outsider == nil, stream.IsInterrupted(err): // a state that breaks off may be too large for the link
		return err
	case s.joinOutsider(ctx, *o.outsider):
		return nil
	}
	return err
}

// joinOutsider joins a node at its advertised address, because a load balancer has led
// the preview to its cluster, and the join to another one or to a backend that is down.
// With round-robin, that can happen each time. A failure is not the seed's, so it is
// only logged.
func (s *Syncer) joinOutsider(ctx context.Context, row wire.Row) (joined bool) {
	if admitted, _ := s.admit(ctx, []wire.Row{row}); len(admitted) == 0 {
		return false
	}
	node := swim.Peer{Name: row.Name, Addr: address.FromBytes(row.Addr, row.Port)}
	err := s.PushPull(ctx, node, swim.Discovery)
	if err != nil {
		s.Log.Debug("a node behind a load balancer could not be joined", "address", node.Addr.String(), logging.Error(err))
	}
	return err == nil
}

// preview requests the members that another node knows, and sends none to it. It
// returns errSuperfluous if they show that no join is needed, and otherwise passes
// them to the Merge delegate. A node that lacks the state then gets an introduction.
// preview does nothing if there is nothing to decide.
func (s *Syncer) preview(ctx context.Context, p swim.PushPull, o *outbound) error {
	mayBeSuperfluous := o.mayBeMember && (s.hasOtherMembers() || s.answer().Holding == readiness.Holds)
	if s.Merge() == nil && !mayBeSuperfluous {
		return nil
	}
	theirs, err := s.exchange(ctx, swim.PushPull{Peer: p.Peer, Purpose: swim.Preview}, o)
	if err != nil {
		return err
	}
	var isMember bool
	var outsider *wire.Row // points into theirs, which is therefore not reused
	s.Engine.View(func(m *swim.Machine) { isMember, outsider = m.CompareTable(theirs.Rows) })
	if mayBeSuperfluous && isMember && !s.needsStateOf(theirs) {
		s.Streams.Pool.PutState(theirs)
		return errSuperfluous
	}
	if err := s.approve(ctx, theirs, true); err != nil {
		return err
	}
	switch {
	case !isAdvertised(p.Addr, theirs.Rows):
		o.outsider = outsider
	case o.mayBeMember && !isHolder(theirs) && s.isOneOfSeveralHolders():
		return s.introduce(ctx, p, o)
	}
	return nil
}

// isAdvertised reports whether an address is a node's own, and so no load balancer's.
func isAdvertised(addr netip.AddrPort, rows []wire.Row) bool {
	return slices.ContainsFunc(rows, func(r wire.Row) bool { return address.FromBytes(r.Addr, r.Port) == addr })
}

// needsStateOf reports whether the sender of a preview has the state, and this node
// has yet to receive it. Streams may reach the sender only at this address.
func (s *Syncer) needsStateOf(theirs *wire.State) bool {
	return isHolder(theirs) && s.Role().NeedsState() && s.merging.Load() == 0 && s.Readiness.Answer().Holding != readiness.Holds
}

// noteJoined is called with the table of the node that has answered the join.
func (o *outbound) noteJoined(rows []wire.Row) {
	if o.outsider != nil && slices.ContainsFunc(rows, func(r wire.Row) bool { return r.Name == o.outsider.Name }) {
		o.outsider = nil
	}
}
