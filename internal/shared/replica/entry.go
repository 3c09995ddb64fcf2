package replica

import (
	"cmp"
	"encoding/binary"
	"hash/crc32"
	"math"
	"strings"
	"time"
)

// The limits of one entry.
const (
	MaxKey   = 255     // bytes
	MaxName  = 64      // bytes of the name of a Space, which is a map or a topic
	MaxValue = 1 << 20 // bytes

	// Entries with a version of maxVersion or higher are refused. A version is
	// usually the time of writing, in microseconds since 1970.
	maxVersion = 1 << 62
	// maxAhead is how far a received version may be ahead of the local clock:
	// 100 years in microseconds. A member whose clock was reset to 1970
	// therefore still accepts the versions of others. A forged version within
	// this limit is far below maxVersion, so it can be replaced by a higher
	// one.
	maxAhead = 100 * 365 * 24 * 3600 * 1e6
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

// entry is the latest known version of a key: a value or a tombstone.
type entry struct {
	key, value, writer string
	version            uint64
	deleted            bool          // it is a tombstone
	early              bool          // this member wrote it before it had the data of the others: see early.go
	overrode           bool          // it, or an entry that it has replaced, has replaced an early change of this member: see Ignored
	expired            bool          // the lifetime of this tombstone or topic message is over: it is no longer sent or counted in digests
	known              bool          // this member wrote it before the latest time when it was cut off: others knew it, and may have deleted it
	estimated          bool          // its age contains a time measured by the system clock, which may be wrong
	ttl                time.Duration // its lifetime; 0: does not expire
	written            time.Duration // when it was written, measured like the field Now of Time; 0 if it was received without its age
	hash               uint64        // see computeHash
	next               *entry        // another key with the same hash
}

// size returns the memory that the entry takes, in bytes.
func (e *entry) size() int { return entryOverhead + len(e.key) + len(e.value) }

// newerThan reports whether e replaces oldEntry, which may be nil. If the
// versions are equal, other fields decide, so that all members keep the same
// entry.
func (e *entry) newerThan(oldEntry *entry) bool {
	if oldEntry == nil {
		return true
	}
	return cmp.Or(
		cmp.Compare(e.version, oldEntry.version),
		strings.Compare(e.writer, oldEntry.writer),
		cmp.Compare(flag(e.deleted), flag(oldEntry.deleted)),
		strings.Compare(e.value, oldEntry.value),
	) > 0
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
// same entry.
func (e *entry) computeHash() uint64 {
	sum := uint64(crc32.Checksum([]byte(e.value), castagnoli))
	return mix(Hash(e.key) + mix(e.version) + mix(fnv64(e.writer)) + mix(sum) + flag(e.deleted))
}

// The flags of an encoded entry.
const (
	flagDeleted = 1
	flagTTL     = 2
	knownFlags  = flagDeleted | flagTTL
)

// appendEntry encodes an entry in the format described in message.go.
func appendEntry(b []byte, space uint32, e *entry, now time.Duration) []byte {
	flags := byte(0)
	if e.deleted {
		flags |= flagDeleted
	}
	if e.ttl > 0 {
		flags |= flagTTL
	}
	b = append(b, flags)
	b = binary.LittleEndian.AppendUint32(b, space)
	b = binary.AppendUvarint(b, e.version)
	if e.ttl > 0 {
		b = binary.AppendUvarint(b, uint64(e.ttl/time.Millisecond))
		age := max(0, now-e.written)
		b = binary.AppendUvarint(b, uint64(age/time.Millisecond))
	}
	b = appendString(b, e.writer)
	b = appendString(b, e.key)
	return appendString(b, e.value)
}

func appendString(b []byte, s string) []byte {
	return append(binary.AppendUvarint(b, uint64(len(s))), s...)
}

// readEntry decodes an entry. If the entry is invalid, r.failed is true
// afterwards.
func (r *reader) readEntry(now time.Duration) (space uint32, e *entry) {
	flags := r.byte()
	if flags&^knownFlags != 0 {
		r.fail()
		return 0, nil
	}
	space = r.uint32()
	e = &entry{version: r.uvarint(), deleted: flags&flagDeleted != 0}
	if flags&flagTTL != 0 {
		e.ttl = min(r.duration(), earlyTTL)
		age := r.duration()
		e.written = now - age
	}
	e.writer, e.key, e.value = r.string(maxWriter), r.string(MaxKey), r.string(MaxValue)
	badTTL := flags&flagTTL != 0 && e.ttl <= 0
	badTombstone := e.deleted && (e.value != "" || e.ttl <= 0) // a tombstone has a lifetime, but no value
	if e.version >= maxVersion || badTTL || badTombstone {
		r.fail()
	}
	if r.failed {
		return 0, nil
	}
	return space, e
}
