package swim

import "slices"

// Selection is the set of members to which this node sends broadcasts. It also
// limits periodic push/pulls, and those after a join or many changes: this node
// starts them only with members in the selection. Its purpose is to keep
// traffic inside an availability zone. Probes, reconnects, leave notices and
// replies ignore the selection, because otherwise the zones would lose contact
// with each other.
type Selection struct {
	// Members are the names of the selected members. Unknown names and the name
	// of this node have no effect.
	Members []string
	// Preferred is the name of a member that is always chosen first. It need
	// not be in Members. "" means that there is none.
	Preferred string
}

// selection is the result of the latest Select. The table also marks the
// selected members, see member.selected.
type selection struct {
	enabled      bool // false: all members are selected
	preferred    string
	nextAnswered int // index in table.order of the latest result of nextAnswered

	successors []*member // the result of findSuccessors, as of version
	version    uint64    // of the table

	ring        []*member // the result of node.ring, as of ringVersion
	ringVersion uint64
}

// choose replaces the selection. A member that joins later is not selected until
// the next call.
func (n *node) choose(s Selection) {
	n.selection = selection{enabled: true, preferred: s.Preferred}
	for _, x := range n.table.order {
		x.selected = false
	}
	for _, name := range s.Members {
		if x := n.table.find(name); x != nil {
			x.selected = true
		}
	}
}

// isSelected reports whether a member belongs to the selection.
func (n *node) isSelected(x *member) bool {
	return !n.selection.enabled || x.selected || x.Name == n.selection.preferred
}

// sampleSelected returns up to k random members of Selection.Members for which
// fit returns true. It never returns the excluded member. If Select was never
// called, it chooses from all members.
func (n *node) sampleSelected(k int, excluded *member, fit func(*member) bool) []*member {
	if !n.selection.enabled {
		return n.sample(k, excluded, fit)
	}
	return n.sample(k, excluded, func(x *member) bool { return x.selected && fit(x) })
}

// samplePreferred is like sampleSelected, but returns the preferred member
// first if it fits. With zones, it prefers members of our own zone.
func (n *node) samplePreferred(k int, fit func(*member) bool) []*member {
	if n.usesZones() {
		return n.sampleZones(k, false, fit)
	}
	x := n.named(n.selection.preferred)
	if k <= 0 || x == nil || x == n.self || !fit(x) {
		return n.sampleSelected(k, nil, fit)
	}
	t := &n.table
	t.sampled = append(n.sampleSelected(k-1, x, fit), x)
	last := len(t.sampled) - 1 // the position of x
	t.sampled[0], t.sampled[last] = x, t.sampled[0]
	return t.sampled
}

// minAnswered is the number of members that must have answered this node before
// sampleGossip prefers such members. A node that has just started has fewer.
const minAnswered = 4

// sampleGossip returns up to k members for which fit returns true. They will
// receive broadcasts. If Selection.Preferred fits, it is the first of them.
//
// At least half of the returned members have answered this node before, if
// there are enough such members. They are chosen in turn. This is a protection
// in clusters without keys. There an attacker can add many forged members, and a
// random choice might contain only these.
//
// The other members are random, because this node may not have pinged all
// members yet.
//
// With zones, sampleZones decides instead. first is true if the members receive
// new broadcasts.
func (n *node) sampleGossip(k int, first bool, fit func(*member) bool) []*member {
	if n.usesZones() {
		return n.sampleZones(k, first, fit)
	}
	to := n.samplePreferred(k, fit)
	missing := (len(to) + 1) / 2 // how many members that have answered are still missing in the result
	for _, x := range to {
		if x.answered {
			missing--
		}
	}
	if missing <= 0 || n.table.answered < minAnswered {
		return to
	}
	to = slices.Clone(to)
	for i := len(to) - 1; i >= 0 && missing > 0; i-- {
		if to[i].answered {
			continue
		}
		x := n.nextAnswered(to, fit)
		if x == nil {
			break
		}
		to[i] = x
		missing--
	}
	return to
}

// nextAnswered returns a member that has answered this node and for which fit
// returns true. It skips the excluded members. The search begins after the
// previous result. nextAnswered returns nil if there is no such member.
func (n *node) nextAnswered(excluded []*member, fit func(*member) bool) *member {
	order, next := n.table.order, &n.selection.nextAnswered
	for range order {
		*next = (*next + 1) % len(order)
		x := order[*next]
		if x.answered && x != n.self && n.isSelected(x) && fit(x) && !slices.Contains(excluded, x) {
			return x
		}
	}
	return nil
}
