package history

// This file plays the last broadcasts: see History.LastBroadcasts.

import (
	"slices"
	"time"

	"github.com/memberlist/memberlist/dev/compare/harness"
)

const (
	// deliveryTime is the time after which a last broadcast counts as lost. It
	// is longer than leaveTimeout, and shorter than calmTime.
	deliveryTime = 10 * time.Second
	// lostBroadcast is the error for a lost broadcast. One is enough to make a
	// run worse than another.
	lostBroadcast = 2 * Tolerance
	// gossipMembers is the cluster size for the queues of broadcasts. It gives
	// the number of transmissions of all clusters with up to nine members.
	gossipMembers = 9
)

// A delivery is a last broadcast that a process should receive.
type delivery struct{ from, to *node }

// gossipHook returns the delegate of an application that forwards each new
// broadcast.
func (n *node) gossipHook() *harness.Hook {
	return &harness.Hook{ClusterSize: gossipMembers, Message: func(msg []byte) {
		if n.created.Load() {
			n.broadcast(string(msg))
		}
	}}
}

// broadcast queues a message, unless the node has done so before.
func (n *node) broadcast(msg string) {
	if _, known := n.messages.LoadOrStore(msg, true); !known {
		n.list.Broadcast([]byte(msg))
	}
}

// broadcastLast queues the last broadcast of a process, which is its name. All
// members that it lists and reaches should receive it. A run of the reference is
// the standard for others, so a process that it does not list counts there, too.
func (r *run) broadcastLast(from *node) {
	from.broadcast(from.String())
	listed := r.listedBy(from)
	for _, to := range r.nodes {
		expected := r.Reference || slices.Contains(listed, to.Process)
		if d := (delivery{from, to}); expected && !to.Reference && r.isPossible(d) {
			r.deliveries = append(r.deliveries, d)
		}
	}
}

// isPossible reports whether the receiver of a delivery runs, and no outage
// separates it from the sender.
func (r *run) isPossible(d delivery) bool {
	return d.to.runs(r.now()) && r.network.connects(d.from.Host, d.to.Host)
}

// checkDeliveries records the last broadcasts that are lost, and reports whether
// there are none.
func (r *run) checkDeliveries() (right bool) {
	right = true
	r.deliveries = slices.DeleteFunc(r.deliveries, func(d delivery) bool {
		if _, received := d.to.messages.Load(d.from.String()); received || !r.isPossible(d) {
			return true
		}
		if r.now() < d.from.End+deliveryTime {
			return false
		}
		r.errors[Pair{Observer: d.to.Process, Subject: d.from.Process, Broadcast: true}] = lostBroadcast
		right = false
		return true
	})
	return right
}
