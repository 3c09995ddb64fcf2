package cluster

// A member whose address changes leaves, and joins again a moment later. Close
// announces itself before its leave, so only a leave without that announcement can be
// the beginning of a move. Calls that must not miss a member wait for such a member.

import (
	"context"
	"maps"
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
	maps.DeleteFunc(n.movers, func(other string, m mover) bool { return other == name || !time.Now().Before(m.until) })
	if a, ok := n.store.Announcement(name); ok && !a.Closing && name != n.conf.Name {
		n.movers[name] = mover{a, time.Now().Add(n.moveTime())}
	}
}

// forgetMover records that the application has removed a member.
func (n *Node) forgetMover(name string) {
	n.mu.Lock()
	defer n.mu.Unlock()
	delete(n.movers, name)
}

// recentMovers yields the members that may be moving, or have just moved. n.mu is held.
func (n *Node) recentMovers(yield func(string, mover) bool) {
	for name, m := range n.movers {
		latest, _ := n.store.Announcement(name) // that of Close can arrive after the leave
		if time.Now().Before(m.until) && !latest.Closing && !yield(name, m) {
			return
		}
	}
}

// awaitMover waits while a member that could have confirmed a ticket may be moving. It
// reports whether one is back. The changes then need a new ticket.
func (n *Node) awaitMover(ctx context.Context, tickets ...*replica.Ticket) (isBack bool, err error) {
	isOver := func() bool {
		mayReturn := false
		for name, m := range n.recentMovers {
			if slices.ContainsFunc(tickets, func(t *replica.Ticket) bool { return n.store.CouldConfirm(m.Announcement, t) }) {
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
		err = n.await(ctx, n.stopping, isOver) // the store's timer makes it notice the time
	}
	return isBack, err
}
