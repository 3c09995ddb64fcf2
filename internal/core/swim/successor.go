package swim

import (
	"slices"

	"github.com/memberlist/memberlist/internal/core/zone"
)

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

// maxSuspectSuccessors limits the additional copies of a broadcast while many
// members are suspected.
const maxSuspectSuccessors = 3

// successors returns the members that get the first transmission of each user
// broadcast: the next one that is alive, and the suspects before it. A suspect
// may only have stalled, and finds its copies when it continues.
func (n *node) successors() []*member {
	s := &n.selection
	if s.version != n.table.version {
		s.successors, s.version = n.findSuccessors(), n.table.version
	}
	return s.successors
}

// successor returns the next member on the ring that is alive, or nil.
func (n *node) successor() *member {
	if all := n.successors(); len(all) > 0 && isAlive(all[len(all)-1]) {
		return all[len(all)-1]
	}
	return nil
}

func (n *node) findSuccessors() (all []*member) {
	var next *member
	for _, x := range n.table.order {
		switch {
		case x == n.self || n.selection.enabled && !x.selected:
		case x.state == Suspect:
			all = append(all, x)
		case isAlive(x) && (next == nil || n.compareDistance(x, next) < 0):
			next = x
		}
	}
	all = slices.DeleteFunc(all, func(x *member) bool { return next != nil && n.compareDistance(x, next) > 0 })
	slices.SortFunc(all, n.compareDistance)
	all = all[:min(len(all), maxSuspectSuccessors)]
	if next == nil {
		return all
	}
	return append(all, next)
}

// compareDistance orders members as they follow this node on the ring.
func (n *node) compareDistance(a, b *member) int {
	if (compareOnRing(a, n.self) < 0) != (compareOnRing(b, n.self) < 0) { // the ring wraps around between them
		return compareOnRing(b, a)
	}
	return compareOnRing(a, b)
}

// compareOnRing is the order of the ring. A suspect keeps its place.
func compareOnRing(a, b *member) int {
	seat := func(x *member) zone.Placement { return zone.Placement{Zone: x.zone(), Name: x.Name, Alive: true} }
	return seat(a).Compare(seat(b))
}

// A Ring has the other members that are alive or suspect, for an Outbox.
type Ring struct {
	Zone      string // of this node
	Seats     []Seat // the selected ones, as they follow this node
	Preferred []Seat // Selection.Preferred, if there is one
}

// A Seat is a member of a Ring.
type Seat struct {
	*Identity
	Incarnation uint32
	IsSuspect   bool
	Zone        string
}

// Peer returns the destination of streams to the member.
func (s Seat) Peer() Peer { return s.target().Peer }

// Ring overwrites r with the current ring, and reuses its memory.
func (n *node) Ring(r *Ring) {
	seatOf := func(x *member) Seat { return Seat{x.Identity, x.incarnation, x.state == Suspect, x.zone()} }
	r.Seats, r.Preferred = r.Seats[:0], r.Preferred[:0]
	if n.self != nil {
		r.Zone = n.self.zone()
	}
	for _, x := range n.ring() {
		r.Seats = append(r.Seats, seatOf(x))
	}
	if x := n.named(n.selection.preferred); x != nil && x != n.self && isPresent(x) {
		r.Preferred = append(r.Preferred, seatOf(x))
	}
}

// ring returns the members of Ring.Seats. It sorts them only after a change.
func (n *node) ring() []*member {
	s := &n.selection
	if n.self != nil && s.ringVersion != n.table.version {
		s.ring = slices.DeleteFunc(slices.Clone(n.table.order), func(x *member) bool {
			return x == n.self || !isPresent(x) || s.enabled && !x.selected
		})
		slices.SortFunc(s.ring, n.compareDistance)
		s.ringVersion = n.table.version
	}
	return s.ring
}

// Everyone appends the members of Ring.Seats to dst.
func (n *node) Everyone(dst []Target) []Target {
	for _, x := range n.ring() {
		dst = append(dst, x.target())
	}
	return dst
}
