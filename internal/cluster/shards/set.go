package shards

import (
	"math/bits"
	"slices"
)

// Set is a set of shards, as a bitmap without zero words at its end. Sets are
// shared, so only one that is being built may be modified.
type Set []uint64

// wordBits is the number of shards in one word of a Set.
const wordBits = 64

// SetOf returns the set of the given shards.
func SetOf(shards ...int) (s Set) {
	for _, shard := range shards {
		s.add(shard)
	}
	return s
}

// add modifies the set.
func (s *Set) add(shard int) {
	for len(*s) <= shard/wordBits {
		*s = append(*s, 0)
	}
	(*s)[shard/wordBits] |= 1 << (shard % wordBits)
}

// Empty reports whether the set has no shard.
func (s Set) Empty() bool { return len(s) == 0 }

// Len returns the number of shards in the set.
func (s Set) Len() (n int) {
	for _, word := range s {
		n += bits.OnesCount64(word)
	}
	return n
}

// Has reports whether the set contains a shard.
func (s Set) Has(shard int) bool { return s.word(shard/wordBits)&(1<<(shard%wordBits)) != 0 }

// All yields the shards in ascending order.
func (s Set) All(yield func(shard int) bool) {
	for i, word := range s {
		for ; word != 0; word &= word - 1 {
			if !yield(i*wordBits + bits.TrailingZeros64(word)) {
				return
			}
		}
	}
}

func (s Set) word(i int) uint64 {
	if i < len(s) {
		return s[i]
	}
	return 0
}

// Overlaps reports whether two sets have a shard in common.
func (s Set) Overlaps(o Set) bool { return !s.intersect(o).Empty() }

// Union returns the shards that are in either set.
func (s Set) Union(o Set) Set {
	if s.Empty() {
		return o
	}
	return s.combine(o, func(a, b uint64) uint64 { return a | b })
}

func (s Set) intersect(o Set) Set { return s.combine(o, func(a, b uint64) uint64 { return a & b }) }

func (s Set) minus(o Set) Set { return s.combine(o, func(a, b uint64) uint64 { return a &^ b }) }

// combine applies an operation to each pair of words. It allocates only if the
// result is neither s nor empty.
func (s Set) combine(o Set, op func(a, b uint64) uint64) Set {
	length, same := 0, true
	for i := range max(len(s), len(o)) {
		word := op(s.word(i), o.word(i))
		same = same && word == s.word(i)
		if word != 0 {
			length = i + 1
		}
	}
	if same {
		return s
	}
	result := slices.Grow(Set(nil), length)
	for i := range length {
		result = append(result, op(s.word(i), o.word(i)))
	}
	return result
}
