package memberlisttest

// This file makes the random numbers for Replica.Write. Most mistakes show only if
// two writes have the same key, and the test does not know the program's keys. So
// writes share most of their numbers, and meet on a key even among a million.

import "math/rand/v2"

// choices are the first random numbers of a write.
type choices [8]uint64

// A chooser makes the choices of a test's writes.
type chooser struct {
	rand   *rand.Rand
	recent []choices // the latest first
}

// fresh returns choices that have nothing in common with earlier ones.
func (c *chooser) fresh() (fresh choices) {
	for i := range fresh {
		fresh[i] = c.rand.Uint64()
	}
	return fresh
}

// next returns fresh choices, or more often a variant of recent ones.
func (c *chooser) next() choices {
	const maxRecent = 3
	next := c.fresh()
	if len(c.recent) > 0 && c.rand.IntN(4) > 0 {
		next = c.vary(c.recent[c.rand.IntN(len(c.recent))])
	}
	c.recent = append([]choices{next}, c.recent[:min(len(c.recent), maxRecent-1)]...)
	return next
}

// vary replaces a third of the numbers.
func (c *chooser) vary(old choices) choices {
	for i := range old {
		if c.rand.IntN(3) == 0 {
			old[i] = c.rand.Uint64()
		}
	}
	return old
}

// variants returns the choices of three similar writes.
func (c *chooser) variants(of choices) [3]choices {
	return [3]choices{c.vary(of), c.vary(of), c.vary(of)}
}

// rand returns a generator that begins with c. Its further numbers follow from c.
func (c choices) rand() *rand.Rand {
	return rand.New(&replay{first: c[:], rest: rand.NewPCG(c[len(c)-2], c[len(c)-1])})
}

// replay is a rand.Source that begins with given numbers.
type replay struct {
	first []uint64
	rest  rand.Source
}

func (r *replay) Uint64() (n uint64) {
	if len(r.first) == 0 {
		return r.rest.Uint64()
	}
	n, r.first = r.first[0], r.first[1:]
	return n
}
