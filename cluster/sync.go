package cluster

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/memberlist/memberlist"
	"github.com/memberlist/memberlist/internal/cluster/replica"
)

// ErrNotConfirmed is returned by Sync and Close if no other member has confirmed
// the latest changes of this node, although one may run, or if no majority of a
// shard's voters has. The changes may be lost.
var ErrNotConfirmed = errors.New("cluster: no other member has confirmed the latest changes")

// Sync waits until all changes that this node has made before the call are
// durable: on its disk, if Options.Dir is set, and on another member, if one has
// the map or topic open. If none has a map that was opened after Start, one is asked
// to keep it, and Sync returns ErrNotConfirmed if none has room. An overwritten
// change counts as durable if the newer one is.
//
// A node that has lost its network holds the only copy. So Sync returns
// ErrNotConfirmed if no member is left to confirm a change, and one that could is
// unreachable. That ends when the member returns or is removed with
// Memberlist.ForceRemove. It also ends after 5 minutes, unless this node is alone,
// or has lost most members at once. Members do not count if they have left or
// were closing, or if their process is known to have exited. That takes the end
// of the watch streams (see Config.DisableFastCrashDetection) and a refused
// connection. A firewall that rejects traffic does not suffice. Nor does a proxy
// that closes connections. So a last survivor behind a sidecar, or without watch
// streams, gets the error, too. A leave without Close looks like a change of address,
// so the last member waits a few seconds for that member: see ChangeKeys.
//
// The same holds after a restart from Options.Dir: the replicas that outlived the
// previous process count as unreachable until this one meets them, or finds that no
// process runs at their addresses. While a seed is silent, so do members with a Dir that
// stopped together with it. With Options.Dir, the changes are on the disk even if Sync
// returns ErrNotConfirmed.
//
// A visitor confirms no changes. Without Options.Dir, its own Sync returns
// ErrNotConfirmed if no member has the map open.
//
// If ctx is derived from the context of a running shard with [WithQuorum], or of
// one of its handlers, a majority of that shard's voters must have the changes of
// maps: on the disk if a voter has Options.Dir, and otherwise in memory. Sync
// returns ErrNotConfirmed if that takes longer than the lease, or if the shard is
// lost. One member still suffices for topics, member
// maps, and maps that no majority of the voters opens; after the shard's context
// was canceled in a handoff; and while so many voters have called Close that the
// rest is no majority, as when the whole cluster stops. But with Options.Dir, every
// Sync returns ErrNotConfirmed while such a shard still runs on this node and a
// majority of its voters has closed or failed: these could restart without it.
//
// On a healthy network, Sync takes one round trip to the quickest member, or
// majority, and one write to the disk, whatever the size of the maps. Concurrent
// calls share both. It takes
// three round trips for more than 128 KiB of changes in a map, and once after a
// failover. Before Start has returned, it also waits for Start.
//
// Errors: ErrNotConfirmed, ctx.Err(), memberlist.ErrShutdown, memberlist.ErrLeft
// after Leave of the Memberlist, and that of SaveError. The changes remain in
// effect after an error.
func (n *Node) Sync(ctx context.Context) error {
	if !n.isCreated() {
		return errNoNode
	}
	if lease, ok := n.serving.group.LeaseOf(ctx); ok {
		return n.syncWithVoters(ctx, lease)
	}
	return n.finishSync(ctx, n.replicateToAny(ctx), n.syncDisk)
}

// finishSync follows the replication, whose result is replicated. It calls store to
// wait for the disk, unless Sync was interrupted.
func (n *Node) finishSync(ctx context.Context, replicated error, store func(context.Context) error) error {
	err := cmp.Or(replicated, n.checkVotersStay())
	if err != nil && !errors.Is(err, ErrNotConfirmed) {
		return err
	}
	notStored := store(ctx) // last, because drafts have their final form only now
	if err != nil && notStored != nil {
		return fmt.Errorf("%w; %w", err, notStored)
	}
	return cmp.Or(err, notStored)
}

// replicateToAny waits until another member has the changes so far.
func (n *Node) replicateToAny(ctx context.Context) error {
	if err := n.awaitStart(ctx); err != nil {
		return err
	}
	ticket := n.confirm()
	defer n.release(ticket)
	return n.awaitAnyOrMover(ctx, ticket)
}

// confirm returns a ticket for the changes so far, which the caller must release.
func (n *Node) confirm() (ticket *replica.Ticket) {
	n.updateStore(func(store *replica.Member, t replica.Time) { ticket = store.Confirm(t) })
	return ticket
}

// awaitAnyOrMover is like awaitAny, but does not mistake a move for a leave.
func (n *Node) awaitAnyOrMover(ctx context.Context, ticket *replica.Ticket) error {
	if err := n.awaitAny(ctx, ticket); err != nil {
		return err
	}
	if isBack, err := n.awaitMover(ctx, ticket); !isBack {
		return err
	}
	again := n.confirm()
	defer n.release(again)
	return n.awaitAny(ctx, again)
}

// awaitAny waits until a member has confirmed the changes of a ticket, or until
// there is none that could.
func (n *Node) awaitAny(ctx context.Context, ticket *replica.Ticket) error {
	if ticket.Spaces() == 0 {
		return nil
	}
	isOver, confirmed := false, false
	err := n.await(ctx, n.stopping, func() bool {
		isOver = ticket.Waiting() == nil
		confirmed = isOver && ticket.IsConfirmed()
		return isOver || n.hasLeft()
	})
	switch {
	case err != nil || confirmed:
		return err
	case !isOver:
		return memberlist.ErrLeft
	}
	return cmp.Or(n.checkReached(ctx, ticket), n.checkVisitor(ticket), n.checkKept(ticket))
}

// checkKept returns an error if no member has taken a map that was opened after
// Start, although one remains.
func (n *Node) checkKept(ticket *replica.Ticket) error {
	n.mu.RLock()
	defer n.mu.RUnlock()
	if space := n.store.Unkept(ticket); space != nil {
		return fmt.Errorf("%w of %q: no member has taken the map: if they lack room, raise Options.MaxBytes or add a member", ErrNotConfirmed, space.Name)
	}
	return nil
}

// checkVisitor returns an error if changes of a map would leave with a visitor.
func (n *Node) checkVisitor(ticket *replica.Ticket) error {
	if !n.opts.Visitor {
		return nil
	}
	n.mu.RLock()
	defer n.mu.RUnlock()
	for space := range ticket.Unconfirmed {
		if space.Kind == replica.Map {
			return fmt.Errorf("%w of %q: no member has the map open, and this node is a visitor", ErrNotConfirmed, space.Name)
		}
	}
	return nil
}

// checkReached returns an error if changes of a ticket are only on this node,
// because it is cut off from the members that could confirm them.
func (n *Node) checkReached(ctx context.Context, ticket *replica.Ticket) error {
	space, holders := n.unreached(ticket)
	if space != nil && n.dropStoppedReplicas(ctx) {
		space, holders = n.unreached(ticket)
	}
	if space == nil || n.haveAllExited(ctx, holders) {
		return nil
	}
	return fmt.Errorf("%w of %s: the members that could are %s", ErrNotConfirmed, quoteMap(space.Name), n.adviseOnUnreachable(holders))
}

// unreached calls replica.Member.Unreached.
func (n *Node) unreached(ticket *replica.Ticket) (*replica.Space, []string) {
	seedsAreSilent := n.areSeedsSilent()
	n.mu.RLock()
	defer n.mu.RUnlock()
	return n.store.Unreached(ticket, seedsAreSilent)
}

// areSeedsSilent reports whether the node has started without an answer of some seeds,
// or of their source, and still lacks it.
func (n *Node) areSeedsSilent() bool {
	if n.started.Err() == nil {
		return false
	}
	unheard := n.joiner().Unheard()
	return len(unheard.Seeds) > 0 || unheard.Source != nil
}

// adviseOnUnreachable returns the end of an error that lasts while some members are
// unreachable.
func (n *Node) adviseOnUnreachable(names []string) string {
	return fmt.Sprintf("unreachable: %s. Wait until they return. If they are gone for good, "+
		`remove them with Memberlist.ForceRemove or "memberlist remove"`, someNames(names))
}

// hasLeft reports whether this node is no member, so that nobody answers it. n.mu
// is held.
func (n *Node) hasLeft() bool { return n.members[n.conf.Name] == nil }

// awaitStart waits until Start has returned nil. It returns an error if the node
// is closed or ctx is done.
func (n *Node) awaitStart(ctx context.Context) error {
	select {
	case <-n.started.Done():
	case <-n.closing.Done():
	case <-ctx.Done():
	}
	if n.closing.Err() != nil {
		return memberlist.ErrShutdown
	}
	return n.interrupted(ctx)
}

func (n *Node) release(ticket *replica.Ticket) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.store.Release(ticket)
}

// flushTimeout is how long Close waits for what it does not promise: that
// another member confirms the data of third members, and that all queues are
// empty. It is enough for a few round trips, and hardly delays a shutdown.
const flushTimeout = time.Second

// handOver passes the data of a closing node to another member. It returns an
// error if changes of this node are not confirmed.
func (n *Node) handOver(list *memberlist.Memberlist) error {
	missedMover, err := n.tryHandOver(list)
	if missedMover {
		_, err = n.tryHandOver(list)
	}
	return err
}

// tryHandOver is one attempt of handOver. It reports whether a member that could have
// confirmed the changes was moving, and is back.
func (n *Node) tryHandOver(list *memberlist.Memberlist) (missedMover bool, _ error) {
	var own, late, all *replica.Ticket
	isMember := false
	n.updateStore(func(store *replica.Member, t replica.Time) {
		own, late, all = store.Close(t)
		isMember = !n.hasLeft() && !isClosed(list.Done())
	})
	defer n.release(own)
	defer n.release(late)
	defer n.release(all)
	var notLoaded error
	if isMember {
		if n.awaitTicket(own, n.store.Progress, n.opts.LeaveTimeout) && n.awaitTicket(late, n.store.Progress, n.opts.LeaveTimeout) {
			if !n.awaitTicket(all, n.store.Progress, flushTimeout) {
				notLoaded = n.awaitStarters(all)
			}
		}
		n.flush()
		missedMover, _ = n.awaitMover(context.Background(), own, late) // fails only after Shutdown
	}
	if err := cmp.Or(n.checkHandedOver(own, isMember), n.checkReached(n.stopping, own)); err != nil || !isMember {
		return missedMover, err
	}
	return missedMover, cmp.Or(n.checkHandedOver(late, isMember), notLoaded)
}

// awaitStarters waits for a ticket while only starting members could confirm it. It
// returns an error if the last replica of a map leaves before they have loaded it.
// The ticket's messages queue behind that download, so the link shows the progress.
func (n *Node) awaitStarters(ticket *replica.Ticket) error {
	for n.onlyStartersRemain(ticket) {
		acknowledged := n.link.Acknowledged()
		switch {
		case n.awaitTicket(ticket, n.store.Progress, n.opts.LeaveTimeout):
			return nil
		case n.link.IsSending() && n.link.Acknowledged() != acknowledged:
		case n.opts.Dir == "" && n.onlyStartersRemain(ticket):
			return n.checkHandedOver(ticket, true)
		default:
			return nil
		}
	}
	return nil
}

// onlyStartersRemain reports whether the members that could confirm a ticket are all
// starting. They then have no other source for its maps.
func (n *Node) onlyStartersRemain(ticket *replica.Ticket) bool {
	n.mu.Lock()
	awaited := n.store.Awaited(ticket)
	n.mu.Unlock()
	v := n.view()
	hasStarted := func(name string) bool {
		m := v.find(name)
		return m != nil && m.Status != Starting
	}
	return len(awaited) > 0 && !slices.ContainsFunc(awaited, hasStarted)
}

// checkHandedOver returns an error if members remain, but have not confirmed the
// ticket of a closing node.
func (n *Node) checkHandedOver(ticket *replica.Ticket, isMember bool) error {
	n.mu.Lock()
	space, awaited := ticket.Waiting(), n.store.Awaited(ticket)
	n.mu.Unlock()
	switch {
	case space == nil:
		return n.checkKept(ticket)
	case !isMember || len(awaited) == 0 || !n.haveAllExited(n.stopping, awaited):
		return fmt.Errorf("%w of %s", ErrNotConfirmed, quoteMap(space.Name))
	}
	return nil
}

// awaitTicket reports whether the changes of a ticket were confirmed before the
// result of progress, which is called with n.mu held, has stayed the same for timeout.
func (n *Node) awaitTicket(ticket *replica.Ticket, progress func() uint64, timeout time.Duration) (confirmed bool) {
	var seen uint64
	for err := error(nil); err == nil && !confirmed; {
		ctx, cancel := context.WithTimeout(context.Background(), timeout)
		err = n.await(ctx, n.stopping, func() bool {
			before := seen
			seen, confirmed = progress(), ticket.Waiting() == nil
			return confirmed || seen != before
		})
		cancel()
	}
	return confirmed
}

// flush waits until nothing waits to be sent, but at most for flushTimeout.
func (n *Node) flush() {
	for begun := time.Now(); n.sending() && time.Since(begun) < flushTimeout; {
		time.Sleep(flushTimeout / 100) // no event tells that the queues are empty
	}
}

// sending reports whether changes wait to be sent to other members.
func (n *Node) sending() bool {
	n.mu.Lock()
	defer n.mu.Unlock()
	return len(n.members) > 1 && (n.store.IsSending() || n.link.IsSending())
}
