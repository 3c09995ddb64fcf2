package zone

import (
	"math/rand/v2"
	"slices"
)

// neighbors are the distances on the ring of the members that always receive a
// new broadcast. So every member has some senders, which random receivers do
// not guarantee.
var neighbors = [...]int{1, 3, 8}

// Request asks for the receivers of gossip.
type Request[M comparable] struct {
	From  Entry // the sender, which is alive and in the table
	Count int   // number of receivers
	Limit int   // the transmit limit; at least 1
	// First is true for the first transmissions of new broadcasts. They include
	// the neighbors, and the duties without delay. Repetitions go to random
	// members, and include their share of the duties.
	First  bool
	Second int64        // the time, in seconds since 1970
	Fit    func(M) bool // whether a member may be a receiver; false for the sender
	Rand   *rand.Rand
}

// Pick appends receivers that are not in dst yet. They may be fewer than
// requested, for example in a small zone.
func (t *Table[M]) Pick(dst []M, r Request[M]) []M {
	home, _ := t.find(r.From.Zone)
	z, end := t.zones[home], len(dst)+r.Count
	at := z.search(r.From.rank())
	dst = t.cross(dst, &r, home, at)
	for _, distance := range neighbors {
		if x := z.seats[(at+distance)%z.alive].member; r.First && len(dst) < end && r.takes(dst, x) {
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
// The zone has Limit duties. Each is one transmission of each broadcast. They
// are dealt out along the ring, and to the other zones in turn.
func (t *Table[M]) cross(dst []M, r *Request[M], home, at int) []M {
	ring, others := t.zones[home].alive, len(t.zones)-1
	if others == 0 {
		return dst
	}
	turn := int(uint64(r.Second) % (1 << 20))
	first := (at + turn%ring*r.Limit) % ring      // the sender has the duties first, first + ring, ...
	duties := (r.Limit - first + ring - 1) / ring // that are below Limit
	if duties == 0 {
		return dst
	}
	rounding := r.Limit - 1
	if !r.First {
		rounding = r.Rand.IntN(r.Limit)
	}
	start := r.Rand.IntN(duties)
	for i := range (duties*r.Count + rounding) / r.Limit {
		to := turn + first + (start+i)%duties*ring
		if others > r.Limit { // there is no duty for each zone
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
	const tries = 4
	if len(seats) == 0 {
		return member, false
	}
	at := 0
	for i := range tries + len(seats) - 1 {
		if i < tries {
			at = r.Rand.IntN(len(seats))
		} else {
			at = (at + 1) % len(seats)
		}
		if x := seats[at].member; r.takes(dst, x) {
			return x, true
		}
	}
	return member, false
}

// takes reports whether a member can be added to the receivers.
func (r *Request[M]) takes(dst []M, x M) bool { return r.Fit(x) && !slices.Contains(dst, x) }
