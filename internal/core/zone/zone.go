// Package zone chooses the receivers of gossip so that most of it stays inside
// of a zone.
//
// Every member sends each broadcast the same number of times, the transmit
// limit. Of all these transmissions in a zone, as many go to other zones as one
// member makes, however large the zone is. So the zones gossip with each other
// as members do without zones, and a zone of one member behaves as that member
// does without a zone.
//
// The living members of a zone form a ring, which all of them compute alike.
// The transmissions to other zones are the duty of a few consecutive members on
// the ring, and move on by one member every second. So each other zone gets a
// fixed number of copies, where independent random choices would sometimes
// give none. If the clocks or the rings of members differ, the mean number of
// copies stays the same.
package zone

import (
	"cmp"
	"iter"
	"slices"
	"strings"

	"github.com/memberlist/memberlist/internal/util/hashing"
)

// MaxName is the maximum length of the name of a zone, in bytes. Names of real
// zones are far shorter, and each alive message carries one.
const MaxName = 128

// Clean returns the name of a zone as it is announced: without the spaces around
// it, and with at most MaxName bytes.
func Clean(name string) string {
	name = strings.TrimSpace(name)
	if len(name) > MaxName {
		return strings.ToValidUTF8(name[:MaxName], "")
	}
	return name
}

// Table has the members that are in a zone. M is the caller's type for a
// member. The zero value is empty.
type Table[M comparable] struct {
	zones []*zone[M] // sorted by name; none is empty
	len   int
}

// zone has the members of one zone.
type zone[M comparable] struct {
	name  string
	seats []seat[M] // sorted, so the living members come first
	alive int       // seats[:alive] is the ring
}

// seat is a member and its place in the order of a zone.
type seat[M comparable] struct {
	rank   uint64
	member M
}

// Placement is what the table knows of a member.
type Placement struct {
	Zone, Name string
	Alive      bool // it is on the ring; other members only receive gossip
}

// rank returns the place of a member. It is a hash, because members with
// similar names often fail together.
func (e Placement) rank() uint64 {
	const (
		golden   = 0x9e3779b97f4a7c15 // 2^64 divided by the golden ratio: spreads the last letters to the high bits
		notAlive = 1 << 63            // sorts a member behind the ring
	)
	rank := hashing.FNV(e.Name) * golden >> 1
	if !e.Alive {
		rank |= notAlive
	}
	return rank
}

// Compare orders members by their zones, and within a zone as on its ring.
func (e Placement) Compare(other Placement) int {
	return cmp.Or(strings.Compare(e.Zone, other.Zone), cmp.Compare(e.rank(), other.rank()), strings.Compare(e.Name, other.Name))
}

// Len returns the number of members.
func (t *Table[M]) Len() int { return t.len }

// Zones returns the number of zones.
func (t *Table[M]) Zones() int { return len(t.zones) }

// Name returns a copy of the name of a zone, which its members share.
func (t *Table[M]) Name(name string) string {
	if i, found := t.find(name); found {
		return t.zones[i].name
	}
	return strings.Clone(name)
}

// Alive returns the number of living members in a zone.
func (t *Table[M]) Alive(name string) int {
	if i, found := t.find(name); found {
		return t.zones[i].alive
	}
	return 0
}

// NotAlive iterates over the members of a zone that are not on its ring.
func (t *Table[M]) NotAlive(name string) iter.Seq[M] {
	return func(yield func(M) bool) {
		i, found := t.find(name)
		if !found {
			return
		}
		z := t.zones[i]
		for _, s := range z.seats[z.alive:] {
			if !yield(s.member) {
				return
			}
		}
	}
}

// Add adds a member.
func (t *Table[M]) Add(e Placement, member M) {
	i, found := t.find(e.Zone)
	if !found {
		t.zones = slices.Insert(t.zones, i, &zone[M]{name: e.Zone})
	}
	z, rank := t.zones[i], e.rank()
	z.seats = slices.Insert(z.seats, z.search(rank), seat[M]{rank, member})
	if e.Alive {
		z.alive++
	}
	t.len++
}

// Remove removes a member that was added with the same placement.
func (t *Table[M]) Remove(e Placement, member M) {
	i, _ := t.find(e.Zone)
	z := t.zones[i]
	at := z.search(e.rank())
	for z.seats[at].member != member { // another name has the same hash
		at++
	}
	z.seats = slices.Delete(z.seats, at, at+1)
	if e.Alive {
		z.alive--
	}
	if len(z.seats) == 0 {
		t.zones = slices.Delete(t.zones, i, i+1)
	}
	t.len--
}

func (t *Table[M]) find(name string) (index int, found bool) {
	return slices.BinarySearchFunc(t.zones, name, func(z *zone[M], name string) int { return strings.Compare(z.name, name) })
}

// search returns the index of the first seat with at least that rank.
func (z *zone[M]) search(rank uint64) int {
	i, _ := slices.BinarySearchFunc(z.seats, rank, func(s seat[M], rank uint64) int { return cmp.Compare(s.rank, rank) })
	return i
}
