package cluster

// A member whose address changes leaves, and joins again a moment later. Close
// announces itself before its leave, so only a leave without that announcement can be
// the beginning of a move. Calls that must not miss a member wait for such a member,
// and so do its shards. Otherwise the shards would run twice, and a key rotation would
// lock the member out. It does not count as failed, because each Leave without Close
// would then need an operator.

import (
	"context"
	"slices"
	"time"

	"github.com/memberlist/memberlist/internal/cluster/replica"
)

// mover is a member that has recently left without Close. It may be back already.
type mover struct {
	replica.Announcement           // its latest one
	until                time.Time // if it is not back by then, it has left for good
}

// moveTime returns how long a move may take. A member joins again after at most five
// gossip intervals, and that message may need as many to replace a lost packet.
func (n *Node) moveTime() time.Duration { return max(3*time.Second, 10*n.conf.GossipInterval) }

// noteLeave records that a member has left.
func (n *Node) noteLeave(name string) {
	n.mu.Lock()
	defer n.mu.Unlock()
	delete(n.movers, name)
	if a, ok := n.store.Announcement(name); ok && !a.Closing && name != n.conf.Name && !n.store.IsBeingRemoved(name) {
		n.movers[name] = mover{a, time.Now().Add(n.moveTime())}
		time.AfterFunc(n.moveTime(), func() { n.expireMover(name) })
	}
}

// expireMover forgets a mover, unless it has left again since.
func (n *Node) expireMover(name string) {
	if n.stopping.Err() != nil {
		return
	}
	n.updateStore(func(*replica.Member, replica.Time) { // which wakes awaitAnyMover
		if !time.Now().Before(n.movers[name].until) {
			n.forgetMover(name)
		}
	})
}

// forgetMover ends the wait for a member that may be moving. n.mu is held.
func (n *Node) forgetMover(name string) {
	if _, ok := n.movers[name]; ok {
		delete(n.movers, name)
		n.updateRoster(name)
	}
}

// isRecentMover reports whether a member may be moving, or has just moved. n.mu is held.
func (n *Node) isRecentMover(name string) bool {
	if !time.Now().Before(n.movers[name].until) {
		return false
	}
	latest, _ := n.store.Announcement(name) // that of Close can arrive after the leave
	return !latest.Closing
}

// mayMoveWithShards reports whether a member may be moving while it runs shards. n.mu
// is held.
func (n *Node) mayMoveWithShards(name string) bool {
	if !n.isRecentMover(name) {
		return false
	}
	p := decodeProfile(n.movers[name].Profile)
	for _, offer := range p.Shards {
		if !offer.Observes && !p.hasFinalStatus() {
			return true
		}
	}
	return false
}

// movingReplicas yields the members that can have maps, may be moving, and are not back
// yet. n.mu is held.
func (n *Node) movingReplicas(yield func(string) bool) {
	for name, m := range n.recentMovers {
		if _, isBack := n.store.Peer(name); !isBack && !m.Visitor && !yield(name) {
			return
		}
	}
}

// recentMovers yields the members for which isRecentMover is true. n.mu is held.
func (n *Node) recentMovers(yield func(string, mover) bool) {
	for name, m := range n.movers {
		if n.isRecentMover(name) && !yield(name, m) {
			return
		}
	}
}

// awaitMover waits while a member that could have confirmed some tickets may be moving.
// It reports whether one is back. The changes then need new tickets.
func (n *Node) awaitMover(ctx context.Context, tickets ...*replica.Ticket) (isBack bool, err error) {
	return n.awaitAnyMover(ctx, func(_ string, m mover) bool {
		return slices.ContainsFunc(tickets, func(t *replica.Ticket) bool { return n.store.CouldConfirm(m.Announcement, t) })
	})
}

// awaitReturn waits while a member may be moving, and reports whether it has moved.
func (n *Node) awaitReturn(member string) bool {
	isBack, _ := n.awaitAnyMover(context.Background(), func(name string, _ mover) bool { return name == member })
	return isBack
}

// awaitAnyMover waits until one of the wanted movers is back, or none may return.
// isWanted is called with n.mu held.
func (n *Node) awaitAnyMover(ctx context.Context, isWanted func(string, mover) bool) (isBack bool, err error) {
	isOver := func() bool {
		mayReturn := false
		for name, m := range n.recentMovers {
			if isWanted(name, m) {
				_, isPresent := n.store.Peer(name)
				mayReturn, isBack = true, isBack || isPresent
			}
		}
		return isBack || !mayReturn
	}
	n.mu.RLock()
	needsNoWait := isOver()
	n.mu.RUnlock()
	if !needsNoWait {
		err = n.await(ctx, n.stopping, isOver)
	}
	return isBack, err
}
