package entries

import (
	"iter"
	"slices"
)

// BucketSize is the average number of entries above which a table doubles its
// number of buckets. A comparison sends a digest for each bucket, and the
// hashes of all entries of one that differs: smaller buckets make the first
// longer, and larger ones the second.
const BucketSize = 16

// table holds the entries of a map, ordered by the hashes of their keys. It
// keeps a digest of each bucket up to date, so that a comparison visits only
// the entries in buckets that differ. The zero value is an empty table.
type table struct {
	buckets []bucket // 2^bits, by the first bits of the hash of the key
	bits    int
	stored  int    // number of entries
	count   int    // number of entries that have not expired
	digest  uint64 // sum of their hashes, except for doubted values
}

type bucket struct {
	slots  []slot // sorted by key
	digest uint64
}

type slot struct {
	key   uint64 // hash of the key
	entry *Entry
}

// share returns what an entry adds to a digest.
func (e *Entry) share() uint64 {
	if !e.isCompared() {
		return 0
	}
	return e.Hash
}

// search returns the position of the first slot whose key is at least keyHash.
func (b *bucket) search(keyHash uint64) int {
	low, high := 0, len(b.slots)
	for low < high {
		if middle := int(uint(low+high) / 2); b.slots[middle].key < keyHash {
			low = middle + 1
		} else {
			high = middle
		}
	}
	return low
}

// position returns where a key is stored, or must be inserted.
func (b *bucket) position(keyHash uint64, key string) (i int, found bool) {
	for i = b.search(keyHash); i < len(b.slots) && b.slots[i].key == keyHash; i++ {
		if b.slots[i].entry.Key == key {
			return i, true
		}
	}
	return i, false
}

// find returns the entry of a key, or nil.
func (t *table) find(key string) *Entry {
	if t.stored == 0 {
		return nil
	}
	h := KeyHash(key)
	b := &t.buckets[BucketOf(h, t.bits)]
	if i, found := b.position(h, key); found {
		return b.slots[i].entry
	}
	return nil
}

// withHash returns the slots of the keys that have this hash: rarely more than
// one.
func (t *table) withHash(keyHash uint64) []slot {
	if t.stored == 0 {
		return nil
	}
	b := &t.buckets[BucketOf(keyHash, t.bits)]
	first := b.search(keyHash)
	last := first
	for last < len(b.slots) && b.slots[last].key == keyHash {
		last++
	}
	return b.slots[first:last]
}

// put stores an entry in the place of that with the same key, which it returns.
// keyHash is the KeyHash of the key.
func (t *table) put(keyHash uint64, e *Entry) (old *Entry) {
	if t.buckets == nil {
		t.buckets = make([]bucket, 1)
	}
	b := &t.buckets[BucketOf(keyHash, t.bits)]
	if i, found := b.position(keyHash, e.Key); found {
		old, b.slots[i].entry = b.slots[i].entry, e
		t.add(b, old, -1)
	} else {
		b.slots = slices.Insert(b.slots, i, slot{keyHash, e})
	}
	t.add(b, e, 1)
	if t.stored > BucketSize*len(t.buckets) {
		t.resize(t.bits + 1)
	}
	return old
}

// remove removes the entry of a key, which must exist.
func (t *table) remove(keyHash uint64, key string) {
	b := &t.buckets[BucketOf(keyHash, t.bits)]
	i, _ := b.position(keyHash, key)
	t.add(b, b.slots[i].entry, -1)
	b.slots = slices.Delete(b.slots, i, i+1)
	// Halved at a quarter, the table is far from doubling again.
	if t.bits > 0 && t.stored < BucketSize/4*len(t.buckets) {
		t.resize(t.bits - 1)
	}
}

// add adds an entry to the totals if n is 1, or subtracts it if n is -1.
func (t *table) add(b *bucket, e *Entry, n int) {
	t.stored += n
	if !e.Expired {
		t.count += n
	}
	t.digest += uint64(n) * e.share()
	b.digest += uint64(n) * e.share()
}

// resize moves the entries into 2^bits buckets.
func (t *table) resize(bits int) {
	buckets := make([]bucket, 1<<bits)
	for _, old := range t.buckets {
		for _, s := range old.slots {
			b := &buckets[BucketOf(s.key, bits)]
			if b.slots == nil {
				b.slots = make([]slot, 0, BucketSize)
			}
			b.slots = append(b.slots, s)
			b.digest += s.entry.share()
		}
	}
	t.buckets, t.bits = buckets, bits
}

// all yields all entries, including those that have expired. The table must not
// change meanwhile.
func (t *table) all(yield func(*Entry) bool) {
	for _, b := range t.buckets {
		for _, s := range b.slots {
			if !yield(s.entry) {
				return
			}
		}
	}
}

// from returns the entries in up to n buckets, beginning at a hash of a key. next is
// the hash at which the remaining ones begin, or 0 if there are none.
func (t *table) from(keyHash uint64, n int) (list []*Entry, next uint64) {
	if t.stored == 0 {
		return nil, 0
	}
	first := BucketOf(keyHash, t.bits)
	end := min(first+n, len(t.buckets))
	list = make([]*Entry, 0, min(t.stored, n*BucketSize))
	for _, b := range t.buckets[first:end] {
		for _, s := range b.slots {
			if s.key >= keyHash { // the table may have shrunk since the previous call
				list = append(list, s.entry)
			}
		}
	}
	return list, uint64(end) << (64 - t.bits)
}

// digests returns the digests of 2^k buckets.
func (t *table) digests(k int) []uint64 {
	digests := make([]uint64, 1<<k)
	for i, b := range t.buckets {
		if k <= t.bits {
			digests[i>>(t.bits-k)] += b.digest
			continue
		}
		for _, s := range b.slots {
			digests[BucketOf(s.key, k)] += s.entry.share()
		}
	}
	return digests
}

// selection yields the entries in the selected ones of 2^k buckets, in the
// order of the hashes of their keys. It leaves out those that are not compared.
func (t *table) selection(k int, selected []bool) iter.Seq[slot] {
	return func(yield func(slot) bool) {
		for i, b := range t.buckets {
			if k <= t.bits && !selected[i>>(t.bits-k)] {
				continue
			}
			for _, s := range b.slots {
				if selected[BucketOf(s.key, k)] && s.entry.isCompared() && !yield(s) {
					return
				}
			}
		}
	}
}
