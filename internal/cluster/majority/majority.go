// Package majority says what a majority of some voters is. Any two majorities of
// one list share a voter, on which leases, confirmed writes and fetches rely.
package majority

import "slices"

// Voters is a list of different names. An empty list has no majority.
type Voters []string

// Has reports whether a member is a voter.
func (v Voters) Has(name string) bool { return slices.Contains(v, name) }

// Needed returns the size of the smallest majority.
func (v Voters) Needed() int { return len(v)/2 + 1 }

// Suffice reports whether n of the voters are a majority.
func (v Voters) Suffice(n int) bool { return n >= v.Needed() }

// Most reports whether a condition holds for a majority. With an even number of
// voters, it can be false both for a condition and for its opposite.
func (v Voters) Most(holds func(name string) bool) bool {
	n := 0
	for _, name := range v {
		if holds(name) {
			n++
		}
	}
	return v.Suffice(n)
}

// Overlaps reports whether each majority of v shares a voter with each majority
// of another list.
func (v Voters) Overlaps(other Voters) bool {
	all := slices.Compact(slices.Sorted(slices.Values(slices.Concat(v, other))))
	return len(v) == 0 || len(other) == 0 || v.Needed()+other.Needed() > len(all)
}
