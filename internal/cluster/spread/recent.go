package spread

import "github.com/memberlist/memberlist/internal/util/recent"

// recentSize is the maximum number of hashes in a Recent. Copies of a
// broadcast arrive within a second, in which gossip carries far fewer entries.
const recentSize = 4096

// Recent is a set of hashes. When it is full, a new hash replaces the oldest
// one.
type Recent struct {
	hashes recent.Map[uint64, struct{}]
}

// Add adds a hash. It returns false if the set already contains it.
func (r *Recent) Add(hash uint64) bool { return r.hashes.Add(hash, struct{}{}, recentSize) }
