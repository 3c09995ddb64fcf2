package sim

import (
	"slices"

	"github.com/memberlist/memberlist/internal/core/swim"
)

// The results of these functions are based on what the checker has recorded, not
// on the protocol implementation that is being tested.

// hasMember reports whether node n lists o as a member, at its present address.
func (n *Node) hasMember(o *Node) bool {
	row := n.checked.rows[o.Name]
	return row != nil && row.Identity != nil && row.Addr == o.currentHost().addr && aliveOrSuspect(row.State)
}

// knows reports whether node n lists o as a member, or as a failed member that
// it tries to reconnect to.
func (n *Node) knows(o *Node) bool {
	if n.hasMember(o) {
		return true
	}
	row := n.checked.rows[o.Name]
	return row != nil && row.Identity != nil && row.Addr == o.currentHost().addr &&
		row.State == swim.Dead && row.leftIncarnation < row.Incarnation
}

// finds reports whether node n must find o without a join. It must know o, and
// one of them must recognize a living member of the other, besides o. Otherwise
// o may belong to another cluster.
func (n *Node) finds(o *Node) bool {
	return n.knows(o) && slices.ContainsFunc(n.sim.Running(), func(x *Node) bool {
		return x != o && ((x == n || n.hasMember(x)) && o.knows(x) || o.hasMember(x) && n.knows(x))
	})
}

// components divides the running nodes into groups. The nodes of a group must
// find each other without a join; nodes of different groups cannot.
func (s *Sim) components() (groups [][]*Node) {
	remaining := s.Running()
	for len(remaining) > 0 {
		group := []*Node{remaining[0]}
		remaining = remaining[1:]
		for i := 0; i < len(group); i++ { // the loop appends to group
			var unconnected []*Node
			for _, o := range remaining {
				if group[i].finds(o) || o.finds(group[i]) {
					group = append(group, o)
				} else {
					unconnected = append(unconnected, o)
				}
			}
			remaining = unconnected
		}
		groups = append(groups, group)
	}
	return groups
}
