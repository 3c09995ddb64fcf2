package entries

import "slices"

// maxPreview is the highest number of keys that a preview holds. It bounds the
// work for a change of one of them. A page for people shows far fewer.
const maxPreview = 4096

// preview holds the lowest keys of a map, so that a status page can show them
// without visiting all keys. The zero value holds none, and costs nothing.
type preview struct {
	keys     []string // sorted
	capacity int
	isAll    bool // the map has no other keys
}

// add records that a key exists now.
func (p *preview) add(key string) {
	if !p.isAll && (len(p.keys) == 0 || key > p.keys[len(p.keys)-1]) {
		return
	}
	i, _ := slices.BinarySearch(p.keys, key)
	p.keys = slices.Insert(p.keys, i, key)
	if len(p.keys) > p.capacity {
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
// input. It visits all keys only in its first call, when more than half of the
// keys that it knew were deleted, or for thousands of keys. FirstKeys changes
// the map.
func (m *Map) FirstKeys(n int) []string {
	n = min(max(n, 0), m.values)
	p := &m.first
	if n > len(p.keys) {
		if 2*n > maxPreview {
			return m.lowestKeys(n)
		}
		p.capacity = max(2*n, BucketSize)
		p.keys, p.isAll = m.lowestKeys(p.capacity), m.values <= p.capacity
	}
	return p.keys[:n]
}

// lowestKeys returns up to n keys, sorted. n is positive.
func (m *Map) lowestKeys(n int) (keys []string) {
	sorted := false // the first n keys are sorted, so higher ones are not needed
	for key := range m.All {
		if sorted && key > keys[n-1] {
			continue
		}
		keys = append(keys, key)
		if len(keys) == 2*n {
			slices.Sort(keys)
			keys, sorted = keys[:n], true
		}
	}
	slices.Sort(keys)
	return keys[:min(n, len(keys))]
}
