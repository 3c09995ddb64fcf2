// Package owners selects the members that are responsible for a key, by
// rendezvous hashing (Thaler and Ravishankar, "Using Name-Based Mappings to
// Increase Hit Rates", 1998). Each member has a rank for each key, and the
// members with the highest ranks own the key. So if a member joins or leaves,
// only its own keys get new owners.
//
// All members must compute the same ranks, so the hash function must not
// change.
//
// [AtWork] decides which members of a group get keys or shards if the checks of
// some fail, and [Checks] what a member announces for that.
package owners

import (
	"cmp"
	"slices"
	"strings"

	"github.com/memberlist/memberlist/internal/util/hashing"
)

// Member is a member that can own keys.
type Member struct{ Name, Zone string }

// Table selects owners among a fixed set of members. It is safe for concurrent
// use.
type Table struct {
	members  []Member // sorted by name
	prefixes []uint64 // for each member, the FNV-1a hash of its name and a zero byte
	zones    []int    // for each member, the number of its zone, from 1; 0 if it has none
	numZones int
}

// NewTable returns the table of the given members, whose names are different.
func NewTable(members []Member) *Table {
	t := &Table{members: slices.Clone(members)}
	slices.SortFunc(t.members, func(a, b Member) int { return strings.Compare(a.Name, b.Name) })
	zones := map[string]int{"": 0}
	for _, m := range t.members {
		if _, known := zones[m.Zone]; !known {
			zones[m.Zone] = len(zones)
		}
		t.prefixes = append(t.prefixes, hashing.FNV(m.Name+"\x00"))
		t.zones = append(t.zones, zones[m.Zone])
	}
	t.numZones = len(zones)
	return t
}

// Owners returns the names of up to count members that own a key, the first
// owner first. A zone has a second owner only if each other zone has one. Each
// member without a zone counts as a zone of its own.
func (t *Table) Owners(key string, count int) []string {
	count = min(count, len(t.members))
	if count <= 0 {
		return nil
	}
	var buffer [256]uint64 // no allocation in most clusters
	ranks := t.appendRanks(buffer[:0], key)
	names := make([]string, count)
	if count > maxScans {
		for i, member := range t.sorted(ranks)[:count] {
			names[i] = t.members[member].Name
		}
		return names
	}
	var chosen [maxScans]int
	for i := range names {
		chosen[i] = t.next(ranks, chosen[:i])
		names[i] = t.members[chosen[i]].Name
	}
	return names
}

// maxScans is the number of owners up to which one pass over the members for
// each owner costs less than sorting them.
const maxScans = 8

// appendRanks appends the rank of each member: the hash of its name, a zero
// byte and the key.
func (t *Table) appendRanks(ranks []uint64, key string) []uint64 {
	rest := t.prefixes
	for ; len(rest) >= 4; rest = rest[4:] { // the processor overlaps four independent multiplications
		a, b, c, d := rest[0], rest[1], rest[2], rest[3]
		for i := range len(key) {
			k := uint64(key[i])
			a, b, c, d = (a^k)*hashing.FNVPrime, (b^k)*hashing.FNVPrime, (c^k)*hashing.FNVPrime, (d^k)*hashing.FNVPrime
		}
		ranks = append(ranks, hashing.Mix(a), hashing.Mix(b), hashing.Mix(c), hashing.Mix(d))
	}
	for _, prefix := range rest {
		ranks = append(ranks, hashing.Mix(hashing.ContinueFNV(prefix, key)))
	}
	return ranks
}

// next returns the owner that follows the chosen ones: the member with the
// highest rank in the zones that have the fewest owners.
func (t *Table) next(ranks []uint64, chosen []int) int {
	best, bestRank, fewest := -1, uint64(0), len(chosen)+1
	for i, rank := range ranks {
		cannotWin := fewest == 0 && rank <= bestRank
		if cannotWin || slices.Contains(chosen, i) {
			continue
		}
		inZone := 0 // number of owners in the zone of this member
		for _, owner := range chosen {
			if t.zones[i] != 0 && t.zones[owner] == t.zones[i] {
				inZone++
			}
		}
		if inZone < fewest || inZone == fewest && rank > bestRank {
			best, bestRank, fewest = i, rank, inZone
		}
	}
	return best
}

// sorted returns all members in the order in which next chooses them.
func (t *Table) sorted(ranks []uint64) []int {
	order := make([]int, len(ranks))
	for i := range order {
		order[i] = i
	}
	slices.SortFunc(order, func(a, b int) int { return cmp.Or(cmp.Compare(ranks[b], ranks[a]), a-b) })
	ahead := make([]int, len(order)) // for each member, those of its zone with a higher rank
	inZone := make([]int, t.numZones)
	for _, i := range order {
		if zone := t.zones[i]; zone != 0 {
			ahead[i] = inZone[zone]
			inZone[zone]++
		}
	}
	slices.SortStableFunc(order, func(a, b int) int { return ahead[a] - ahead[b] })
	return order
}
