package replica

import "slices"

// maxPreview is the highest number of keys that a preview holds. It bounds the
// work for a change of one of them.
const maxPreview = 4096

// preview holds the lowest keys of a space, so that a status page can show them
// without visiting all keys. The zero value holds none, and costs nothing.
type preview struct {
	keys     []string // sorted
	capacity int
	isAll    bool // the space has no other keys
}

// add records that a key exists now.
func (p *preview) add(key string) {
	if !p.isAll && (len(p.keys) == 0 || key > p.keys[len(p.keys)-1]) {
		return
	}
	i, _ := slices.BinarySearch(p.keys, key)
	if p.keys = slices.Insert(p.keys, i, key); len(p.keys) > p.capacity {
		p.keys, p.isAll = p.keys[:p.capacity], false
	}
}

// remove records that a key does not exist any more.
func (p *preview) remove(key string) {
	if i, found := slices.BinarySearch(p.keys, key); found {
		p.keys = slices.Delete(p.keys, i, i+1)
	}
}

// FirstKeys returns the n lowest keys, sorted. They are valid until the next
// input. It visits all keys only in its first call, when more than half of
// the keys that it knew were deleted, or for thousands of keys. FirstKeys changes
// the space.
func (sp *Space) FirstKeys(n int) []string {
	n = min(max(n, 0), sp.values)
	p := &sp.first
	if n > len(p.keys) {
		if 2*n > maxPreview {
			return sp.lowestKeys(n)
		}
		p.capacity = max(2*n, bucketSize)
		p.keys, p.isAll = sp.lowestKeys(p.capacity), sp.values <= p.capacity
	}
	return p.keys[:n]
}

// lowestKeys returns up to n keys, sorted. n is positive.
func (sp *Space) lowestKeys(n int) (keys []string) {
	sorted := false // the first n keys are sorted, so higher ones are not needed
	for key := range sp.All {
		if sorted && key > keys[n-1] {
			continue
		}
		if keys = append(keys, key); len(keys) == 2*n {
			slices.Sort(keys)
			keys, sorted = keys[:n], true
		}
	}
	slices.Sort(keys)
	return keys[:min(n, len(keys))]
}
