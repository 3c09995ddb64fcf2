package spread

// recentSize is the maximum number of hashes in a Recent. Copies of a
// broadcast arrive within a second, in which gossip carries far fewer entries.
const recentSize = 4096

// Recent is a set of hashes. When it is full, a new hash replaces the oldest
// one.
type Recent struct {
	hashes map[uint64]struct{}
	order  []uint64 // ring buffer of the hashes
	oldest int      // index of the oldest hash, if order is full
}

// Add adds a hash. It returns false if the set already contains it.
func (r *Recent) Add(hash uint64) bool {
	if _, known := r.hashes[hash]; known {
		return false
	}
	if r.hashes == nil {
		r.hashes = make(map[uint64]struct{})
	}
	if len(r.order) < recentSize {
		r.order = append(r.order, hash)
	} else {
		delete(r.hashes, r.order[r.oldest])
		r.order[r.oldest] = hash
		r.oldest = (r.oldest + 1) % recentSize
	}
	r.hashes[hash] = struct{}{}
	return true
}
