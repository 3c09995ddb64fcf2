package entries

// This file has what two members need to find the entries in which their maps
// differ: digests of buckets of keys, and hashes of single entries. Expired
// entries, doubted values and drafts do not count.

import (
	"cmp"
	"iter"
	"slices"
)

// NumBuckets returns the number of buckets that a call of Digests or Select
// visits.
func (m *Map) NumBuckets() int { return len(m.table.buckets) }

// Digests divides the keys into 2^bits buckets, and returns the digest of each.
func (m *Map) Digests(bits int) []uint64 { return m.table.digests(bits) }

// BucketOf returns the number of the bucket of a key among 2^bits buckets.
func BucketOf(keyHash uint64, bits int) int { return int(keyHash >> (64 - bits)) }

// Select yields the entries in the selected buckets with the hashes of their
// keys, in the order of these hashes.
func (m *Map) Select(buckets Selection) iter.Seq2[uint64, *Entry] {
	return func(yield func(uint64, *Entry) bool) {
		for s := range m.table.selection(buckets.Bits, buckets.Selected) {
			if !yield(s.key, s.entry) {
				return
			}
		}
	}
}

// WithKeyHash yields the entries whose keys have this hash, even if they have
// expired, but no doubted values. That is rarely more than one.
func (m *Map) WithKeyHash(keyHash uint64) iter.Seq[*Entry] {
	return func(yield func(*Entry) bool) {
		for _, s := range m.table.withHash(keyHash) {
			if !s.entry.isDoubted && !yield(s.entry) {
				return
			}
		}
	}
}

// Selection is a set of the 2^Bits buckets of a map.
type Selection struct {
	Bits     int
	Selected []bool
}

// Hashes identify an entry in a comparison.
type Hashes struct {
	Key   uint64 // hash of the key
	Entry uint64 // Entry.Hash
}

// Compare orders hashes by Key, and then by Entry.
func (h Hashes) Compare(other Hashes) int {
	if h.Key != other.Key { // nearly always
		return cmp.Compare(h.Key, other.Key)
	}
	return cmp.Compare(h.Entry, other.Entry)
}

// Has reports whether the map contains an entry with these hashes that takes
// part in comparisons.
func (m *Map) Has(h Hashes) bool {
	return slices.ContainsFunc(m.table.withHash(h.Key), func(s slot) bool { return s.entry.Hash == h.Entry && s.entry.isCompared() })
}
