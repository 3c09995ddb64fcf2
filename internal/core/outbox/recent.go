package outbox

import (
	"hash/maphash"
	"time"
)

const (
	// recentTime is far more than a message needs to go around the ring.
	recentTime = 10 * time.Second
	// maxRecent limits the hashes to about 2 MB.
	maxRecent = 100_000
)

// recent has the hashes of recent messages. It forgets all of them at once, which
// lets a circling message go around one more time. The zero value is empty.
type recent struct {
	seed   maphash.Seed
	hashes map[uint64]struct{}
	since  time.Time
}

// find returns the hash of a message, and reports whether that is recent.
func (r *recent) find(now time.Time, body []byte) (hash uint64, isRecent bool) {
	if r.hashes == nil || now.Sub(r.since) > recentTime || len(r.hashes) >= maxRecent {
		*r = recent{seed: maphash.MakeSeed(), hashes: make(map[uint64]struct{}), since: now}
	}
	hash = maphash.Bytes(r.seed, body)
	_, isRecent = r.hashes[hash]
	return hash, isRecent
}

// add adds the latest result of find.
func (r *recent) add(hash uint64) { r.hashes[hash] = struct{}{} }
