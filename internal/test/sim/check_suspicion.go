package sim

import (
	"time"

	"github.com/memberlist/memberlist/internal/swim"
)

// minSuspicion returns how long the node must suspect a member before it may
// declare it dead. This is usually the minimum timeout. It is shorter if
// SuspicionFloor is set, or if the member's host has refused a connection,
// which proves that the process has ended.
func (c *checker) minSuspicion(n *Node, row *rowState) time.Duration {
	p := &c.sim.opt.Settings.Params
	shortest := row.minTimeout
	// Only a node that follows the rule Verification may use a shorter time.
	if n.without&swim.Verification != 0 {
		return shortest
	}
	if row.doubted >= row.Incarnation { // another node has declared it dead
		return 0
	}
	if p.SuspicionFloor > 0 {
		shortest = min(shortest, p.SuspicionFloor)
	}
	// The connection must have been refused during the suspicion, or at most
	// longestProbe before the suspicion began.
	longestProbe := time.Duration(p.AwarenessMax+1) * p.ProbeInterval
	if row.wasRefused && row.refusedAt+longestProbe >= row.suspectedAt {
		// In restartTime the process can restart and refute the suspicion.
		restartTime := max(2*p.ProbeInterval, time.Duration(p.SuspicionMult)*p.ProbeInterval/2)
		shortest = min(shortest, restartTime)
	}
	return shortest
}

// noteRefused records that a member's host has refused a connection of the
// node.
func (n *Node) noteRefused(name string) {
	if n.sim.checker != nil {
		row := n.checked.row(name)
		row.refusedAt, row.wasRefused = n.sim.now, true
	}
}

// noteBrokenWatch records that the node's watch stream to a member has ended
// without a goodbye.
func (n *Node) noteBrokenWatch(name string) {
	if n.sim.checker != nil {
		n.checked.row(name).brokenAt = n.sim.now
	}
}

// checkCrash checks the facts of a crash that the node has found itself.
func (c *checker) checkCrash(n *Node, e *swim.Event, row *rowState) {
	if n.checked.byTimer && (row.brokenAt == 0 || row.refusedAt < row.brokenAt) {
		c.sim.violate(n, e.Member.Name, invCrash, "its stream ended at %v, a connection was refused at %v", row.brokenAt, row.refusedAt)
	}
}
