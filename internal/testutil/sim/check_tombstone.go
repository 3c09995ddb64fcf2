package sim

import (
	"github.com/memberlist/memberlist/internal/core/swim"
)

// checkReturn checks a member that joins again after it was removed from the
// table. If its process has ended, it must not join: only another node's
// outdated table can list it as alive.
func (c *checker) checkReturn(n *Node, e *swim.Event, row *rowState) {
	s, o := c.sim, c.owners[e.Member.Name]
	set := &s.opt.Settings
	wasRemoved := row.Identity != nil && !aliveOrSuspect(row.State) && s.time().Sub(row.Since) >= set.GossipToTheDeadTime
	hasEnded := o != nil && o.lastProcess.gone
	if !wasRemoved || !hasEnded || e.Member.Incarnation > row.Incarnation || !set.follows(n.index, swim.Tombstones) {
		return
	}
	// The member may join because of an ack that it sent before its process
	// ended. The ack arrives within maxDelay, unless the node is paused.
	maxDelay := 2 * set.ProbeInterval
	if ended := o.lastProcess.checked.ended; s.now > max(ended, n.checked.resumed)+maxDelay {
		s.violate(n, e.Member.Name, invTombstone, "joined under %d, was forgotten as %v under %d, ended at %v",
			e.Member.Incarnation, row.State, row.Incarnation, ended)
	}
}
