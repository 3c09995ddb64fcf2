package direct

import (
	"time"

	"github.com/memberlist/memberlist/internal/util/hashing"
)

const (
	// hotGap is the time between two writes of a key below which gossip causes a member
	// fewer calls, because it sends only the latest write.
	hotGap = 8 * time.Millisecond
	// numKeys is eight times the number of writes that the route takes in hotGap.
	numKeys = 256
)

// hotKeys remembers when keys were last written. A key can displace another, whose next
// write then takes the route. The zero value is empty.
type hotKeys [numKeys]struct {
	hash    uint64
	hotTill int64 // in Unix nanoseconds
}

// Rewrites records a write, and reports whether it replaces one that was made a moment
// ago. The caller then does not offer it. The empty key replaces nothing.
func (m *Machine) Rewrites(now time.Time, key string) bool {
	if key == "" {
		return false
	}
	hash := hashing.Mix(hashing.FNV(key))
	slot := &m.hotKeys[hash%numKeys]
	isHot := slot.hash == hash && now.UnixNano() < slot.hotTill
	slot.hash, slot.hotTill = hash, now.Add(hotGap).UnixNano()
	return isHot
}
