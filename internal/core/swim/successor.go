package swim

// The successor. Random receivers alone leave some member out of one user
// broadcast in thirty. So the living members form a ring, which all of them
// compute alike, and each gives the first transmission of a broadcast to the
// next one. If each member passes on what is new to it, and no packet is lost,
// the ring reaches all members. The other transmissions go to random members,
// which makes a broadcast fast, and bridges the gaps in the ring: losses,
// undetected failures, members of other implementations, and members to which a
// push/pull has brought the news first.
//
// The ring passes through the zones one after another, so it leaves each zone
// once. It includes only Selection.Members: a preferred member is usually in
// another zone, and would take the ring out of this one.

// Successor returns the member that gets the first transmission of each user
// broadcast. There is none if this node is alone, or does not forward.
func (n *node) Successor() (_ Target, ok bool) {
	x := n.successor()
	if x == nil || !n.params.enabled(Forward) {
		return Target{}, false
	}
	return x.target(), true
}

// successor returns the next member on the ring, or nil.
func (n *node) successor() *member {
	s := &n.selection
	if s.version != n.table.version {
		s.successor, s.version = n.findSuccessor(), n.table.version
	}
	return s.successor
}

func (n *node) findSuccessor() *member {
	var first, next *member // the least of all members, and of those after this node
	for _, x := range n.table.order {
		if x == n.self || !isAlive(x) || n.selection.enabled && !x.selected {
			continue
		}
		if first == nil || precedes(x, first) {
			first = x
		}
		if precedes(n.self, x) && (next == nil || precedes(x, next)) {
			next = x
		}
	}
	if next == nil {
		return first
	}
	return next
}

// precedes is the order of the ring.
func precedes(a, b *member) bool { return a.entry().Compare(b.entry()) < 0 }
