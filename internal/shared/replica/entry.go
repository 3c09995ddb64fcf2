package replica

import (
	"cmp"
	"hash/crc32"
	"math"
	"strings"
	"time"
	"unsafe"
)

// The limits of one entry.
const (
	MaxKey   = 255     // bytes
	MaxName  = 64      // bytes of the name of a Space
	MaxValue = 1 << 20 // bytes

	// MaxTTL is the longest lifetime, 36 years. A longer one is shortened, so
	// that the sum of a lifetime and an age does not exceed what reader.duration
	// accepts, in messages and on the disk.
	MaxTTL = math.MaxInt64 / 8 / time.Millisecond * time.Millisecond // in whole milliseconds, as on the disk
	// maxWriter is the maximum length of a member's name, in bytes.
	maxWriter = 512
	// entryOverhead is the memory that an entry takes in addition to its key
	// and value, in bytes.
	entryOverhead = 160
)

// The ranges of versions. An ordinary version is a time in microseconds since
// 1970. Weak versions are below all ordinary ones.
const (
	// minOrdinary is the lowest ordinary version: April 1970.
	minOrdinary = 1 << 43
	// maxVersion and higher versions are refused.
	maxVersion = 1 << 62
	// maxAhead is how far a received version may be ahead of the local clock:
	// 100 years. A member whose clock was reset to 1970 therefore still accepts
	// the versions of others. A forged version within this limit is far below
	// maxVersion, so it can be replaced by a higher one.
	maxAhead = 100 * 365 * 24 * 3600 * 1e6
	// seenStep is the least difference between the versions of an ordinary
	// change and of another member's entry that it replaces. So the change wins
	// over weak changes of that entry, even if the clock of its writer is behind.
	seenStep = 1000
)

// entry is the latest known version of a key: a value or a tombstone. The
// fields in the first group never change while the entry is stored.
type entry struct {
	key, value, writer string
	version            uint64
	hash               uint64        // see computeHash; it stays when the entry expires
	ttl                time.Duration // its lifetime; 0: does not expire
	written            time.Duration // when it was written, as Time.Now; 0 if it was received without its age
	deleted            bool          // it is a tombstone
	expired            bool          // its lifetime is over: it has no value, and is neither sent nor counted in digests
	estimated          bool          // its age contains a time measured by the system clock, which may be wrong

	covers   bool  // an older value of the key may outlive it: see expire.go
	isDraft  bool  // see draft.go
	replaced bool  // it is not stored any more
	deadline int32 // 1 + its position in a deadlines heap, or 0
	memoSize int32
	memo     any // see Member.SetMemo
}

// size returns the memory that the entry takes, in bytes. e may be nil.
func (e *entry) size() int {
	if e == nil {
		return 0
	}
	return entryOverhead + len(e.key) + len(e.value)
}

// isValue reports whether the key exists. e may be nil.
func (e *entry) isValue() bool { return e != nil && !e.deleted && !e.expired }

// isWeak reports whether the entry loses to every ordinary change.
func (e *entry) isWeak() bool { return e.version < minOrdinary }

// end returns when the lifetime of the entry ends.
func (e *entry) end() time.Duration {
	if e.ttl == 0 {
		return never
	}
	return e.written + e.ttl
}

// newerThan reports whether e replaces old, which may be nil. This is the only
// order of entries. If the versions are equal, other fields decide, so that all
// members keep the same entry.
func (e *entry) newerThan(old *entry) bool {
	if old == nil {
		return true
	}
	if e.version != old.version {
		return e.version > old.version
	}
	return cmp.Or(
		strings.Compare(e.writer, old.writer),
		cmp.Compare(flag(!e.isValue()), flag(!old.isValue())),
		strings.Compare(e.value, old.value),
	) > 0
}

// ordinaryVersion returns the version of a change that writer makes at the time
// wall: that time, or a higher number if the change would otherwise not replace
// old, which may be nil.
func ordinaryVersion(wall uint64, writer string, old *entry) uint64 {
	version := max(wall, minOrdinary)
	switch {
	case old == nil:
	case old.writer == writer:
		version = max(version, old.version+1)
	default:
		version = max(version, old.version+seenStep)
	}
	return min(version, maxVersion-1)
}

// weakVersion returns the version of a change that must replace old, which may
// be nil, but no ordinary change that its writer has not seen. Of two weak values
// the older one wins, because it is more likely to be in use.
func weakVersion(wall uint64, old *entry) uint64 {
	if old != nil {
		return min(old.version+1, maxVersion-1)
	}
	const margin = 1 << 32 // so that further changes of the key remain weak
	return minOrdinary - min(max(wall/1000, margin), minOrdinary/2)
}

// flag returns 1 for true and 0 for false.
func flag(b bool) uint64 {
	if b {
		return 1
	}
	return 0
}

// mix distributes the bits of a hash evenly. It is the finalizer of
// MurmurHash3.
func mix(h uint64) uint64 {
	h = (h ^ h>>33) * 0xff51afd7ed558ccd
	h = (h ^ h>>33) * 0xc4ceb9fe1a85ec53
	return h ^ h>>33
}

// fnv64 returns the 64-bit FNV-1a hash of s.
func fnv64(s string) uint64 {
	h := uint64(14695981039346656037)
	for i := range len(s) {
		h = (h ^ uint64(s[i])) * 1099511628211
	}
	return h
}

// fnv32 returns the 32-bit FNV-1a hash of s.
func fnv32(s string) uint32 {
	h := uint32(2166136261)
	for i := range len(s) {
		h = (h ^ uint32(s[i])) * 16777619
	}
	return h
}

// Hash returns the hash that identifies a key in messages.
func Hash(key string) uint64 { return mix(fnv64(key)) }

var castagnoli = crc32.MakeTable(crc32.Castagnoli)

// computeHash returns the hash by which members detect whether they have the
// same entry. keyHash is the Hash of its key.
func (e *entry) computeHash(keyHash uint64) uint64 {
	value := unsafe.Slice(unsafe.StringData(e.value), len(e.value)) // a conversion would copy it
	sum := uint64(crc32.Checksum(value, castagnoli))
	return mix(keyHash + mix(e.version) + mix(fnv64(e.writer)) + mix(sum) + flag(e.deleted))
}
