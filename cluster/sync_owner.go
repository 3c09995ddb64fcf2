package cluster

// This file makes the changes of a KV's owner durable. Any majority of the voters
// suffices, however slow it is. Usually the owner is a part of it. If its disk fails or
// lags, a further voter takes its place.

import (
	"context"
	"errors"
	"fmt"

	"github.com/memberlist/memberlist/internal/cluster/replica"
)

// syncAsOwner is like Sync for the changes of one map, but with a quorum it makes no
// exceptions: after nil, a majority of the voters has them, and the lease holds. It
// waits until ctx is done, as it is when the lease is lost. If the map has no new
// changes, it sends and writes nothing.
func (h *handle) syncAsOwner(ctx context.Context) error {
	n := h.node
	lease, hasVoters := n.serving.group.OwnLease(ctx)
	if !hasVoters {
		return n.Sync(ctx)
	}
	var own *save
	if n.opts.Dir != "" {
		own = n.disk.covering() // it runs while the other voters write
	}
	err := h.awaitMajority(ctx, lease.Voters, (*replica.Member).ConfirmMapBy)
	if err == nil && own != nil && !own.awaitWithin(n.probeInterval()/diskLagDivisor) {
		err = h.awaitLastVote(ctx, lease.Voters, own)
	}
	if _, lost := lease.CheckWrite(n.clock.now().Now); lost != nil {
		return lostShardError(ctx, lost)
	}
	return err
}

// diskLagDivisor is the part of a probe interval by which the owner's disk may lag behind
// those of the other voters. Asking a further voter costs messages, so it is long against
// the usual differences between disks.
const diskLagDivisor = 4

// confirmFunc returns a ticket for the changes of a map, or nil if the voters cannot
// confirm them.
type confirmFunc func(*replica.Member, replica.Time, *replica.Space, []string) *replica.Ticket

var errTooFewVoters = errors.New("the other voters are no majority")

// awaitMajority waits until the voters have confirmed the ticket that confirm returns.
func (h *handle) awaitMajority(ctx context.Context, voters []string, confirm confirmFunc) error {
	n := h.node
	var ticket *replica.Ticket
	n.updateStore(func(store *replica.Member, t replica.Time) { ticket = confirm(store, t, h.space, voters) })
	if ticket == nil {
		return errTooFewVoters
	}
	defer n.release(ticket)
	if ticket.Spaces() == 0 {
		return nil
	}
	confirmed := false
	err := n.await(ctx, n.stopping, func() bool {
		confirmed = ticket.IsConfirmed()
		return ticket.Waiting() == nil
	})
	if err == nil && !confirmed {
		err = fmt.Errorf("%w of %s: most of the voters %q close, or have not opened it", ErrNotConfirmed, quoteMap(h.space.Name), voters)
	}
	return err
}

// errOthersHaveStored ends the wait for the owner's disk.
var errOthersHaveStored = errors.New("a majority has stored the changes without their owner")

// awaitLastVote waits until this member's disk has the changes of a write, or the other
// voters are a majority that has them.
func (h *handle) awaitLastVote(ctx context.Context, voters []string, own *save) error {
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	go func() {
		if h.awaitMajority(ctx, voters, (*replica.Member).ConfirmMapByOthers) == nil {
			cancel(errOthersHaveStored)
		}
	}()
	err := h.node.disk.awaitSuccess(ctx, own)
	if context.Cause(ctx) == errOthersHaveStored {
		return nil
	}
	return err
}
