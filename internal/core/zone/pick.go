package zone

import (
	"math/rand/v2"
	"slices"
)

// neighborSteps are the distances on the ring between a member and its
// neighbors, which always receive its new broadcasts. So every member has several
// senders, which random receivers do not guarantee. Each step is about 2.6 times
// the previous one, so that few hops reach the whole ring.
var neighborSteps = [...]int{1, 3, 8, 21, 55, 144, 377}

// The values of Request.Neighbors for new broadcasts.
const (
	// SomeNeighbors is for those that are repeated later. The repetitions reach
	// a member whose three senders have all failed.
	SomeNeighbors = 3
	// AllNeighbors is for those that are not. If a third of the members has
	// just failed, one of 2,000 others has no living sender.
	AllNeighbors = len(neighborSteps)
)

// Request asks for the receivers of gossip.
type Request[M comparable] struct {
	From  Placement // the sender, which is alive and in the table
	Count int       // number of receivers
	Limit int       // the transmit limit; at least 1
	Fewer int       // reduces the copies that leave the zone; less than Limit
	// Neighbors is how many neighbors receive the first transmissions of new
	// broadcasts, which include the duties without delay. It is 0 for repetitions.
	// They go to random members, and include their share of the duties.
	Neighbors int
	Second    int64        // the time, in seconds since 1970
	Fit       func(M) bool // whether a member may be a receiver; false for the sender
	Rand      *rand.Rand
}

// Pick appends receivers that are not in dst yet. They may be fewer than
// requested, for example in a small zone.
func (t *Table[M]) Pick(dst []M, r Request[M]) []M {
	home, _ := t.find(r.From.Zone)
	z, end := t.zones[home], len(dst)+r.Count
	at := z.search(r.From.rank())
	dst = t.cross(dst, &r, home, at)
	for _, step := range neighborSteps[:r.Neighbors] {
		if x, ok := r.next(dst, z.seats[:z.alive], at+step); ok && len(dst) < end {
			dst = append(dst, x)
		}
	}
	for len(dst) < end {
		x, ok := r.any(dst, z.seats)
		if !ok {
			break
		}
		dst = append(dst, x)
	}
	return dst
}

// cross appends the receivers in other zones. home is the index of the sender's
// zone, and at is the sender's place on its ring.
//
// The zone has Limit - Fewer duties. Each is one transmission of each broadcast.
// They are dealt out along the ring, and to the other zones in turn. A member
// keeps its other zone while the duties move on. So a broadcast that spreads at
// that moment lacks at most one copy.
func (t *Table[M]) cross(dst []M, r *Request[M], home, at int) []M {
	ring, others := t.zones[home].alive, len(t.zones)-1
	if others == 0 {
		return dst
	}
	const turns = 1 << 20 // keeps the turn positive and small, also on 32-bit systems
	turn := int(uint64(r.Second) % turns)
	all := r.Limit - r.Fewer
	first := (at + turn) % ring               // the sender has the duties first, first + ring, ...
	duties := (all - first + ring - 1) / ring // that are below all
	if duties == 0 {
		return dst
	}
	rounding := r.Limit - 1
	if r.Neighbors == 0 {
		rounding = r.Rand.IntN(r.Limit)
	}
	start := r.Rand.IntN(duties)
	for i := range (duties*r.Count + rounding) / r.Limit {
		to := first + (start+i)%duties*ring + others - turn%others
		if others > all { // there is no duty for each zone
			to = r.Rand.IntN(others)
		}
		for j := range others { // the next zone if this one has no receiver
			if x, ok := r.anyOf(dst, t.zones[(home+1+(to+j)%others)%len(t.zones)]); ok {
				dst = append(dst, x)
				break
			}
		}
	}
	return dst
}

// OffRing draws n members of a zone. It returns the first one that fits and is
// not on the ring, and so is nobody's neighbor.
func (t *Table[M]) OffRing(name string, n int, fit func(M) bool, random *rand.Rand) (member M, ok bool) {
	i, _ := t.find(name)
	for z := t.zones[i]; n > 0 && z.alive < len(z.seats); n-- {
		if at := random.IntN(len(z.seats)); at >= z.alive && fit(z.seats[at].member) {
			return z.seats[at].member, true
		}
	}
	return member, false
}

// Elsewhere returns a random member that fits and is in neither of two zones.
func (t *Table[M]) Elsewhere(a, b string, fit func(M) bool, random *rand.Rand) (member M, ok bool) {
	r := Request[M]{Fit: fit, Rand: random}
	for i, start := 0, random.IntN(len(t.zones)); i < len(t.zones) && !ok; i++ {
		if z := t.zones[(start+i)%len(t.zones)]; z.name != a && z.name != b {
			member, ok = r.anyOf(nil, z)
		}
	}
	return member, ok
}

// anyOf returns a new receiver in a zone, if possible a living one.
func (r *Request[M]) anyOf(dst []M, z *zone[M]) (member M, ok bool) {
	if x, ok := r.any(dst, z.seats[:z.alive]); ok {
		return x, true
	}
	return r.any(dst, z.seats[z.alive:])
}

// any returns a random new receiver. After a few tries it searches from a random
// seat, so that it finds even a single one.
func (r *Request[M]) any(dst []M, seats []seat[M]) (member M, ok bool) {
	const tries = 4 // few, because the search finds a receiver in any case
	if len(seats) == 0 {
		return member, false
	}
	for range tries - 1 {
		if x := seats[r.Rand.IntN(len(seats))].member; r.takes(dst, x) {
			return x, true
		}
	}
	return r.next(dst, seats, r.Rand.IntN(len(seats)))
}

// next returns the first new receiver from a seat on. The last seat is followed
// by the first one.
func (r *Request[M]) next(dst []M, seats []seat[M], from int) (member M, ok bool) {
	for i := range seats {
		if x := seats[(from+i)%len(seats)].member; r.takes(dst, x) {
			return x, true
		}
	}
	return member, false
}

// takes reports whether a member can be added to the receivers.
func (r *Request[M]) takes(dst []M, x M) bool { return r.Fit(x) && !slices.Contains(dst, x) }
