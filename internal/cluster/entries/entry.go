package entries

import (
	"math"
	"time"
)

// The limits of one entry.
const (
	// MaxKey and MaxName are the bytes of a key and of the name of a Map. A
	// change is sent with both, so they must leave most of a packet for its
	// value.
	MaxKey  = 255
	MaxName = 64
	// MaxValue is the bytes of a value. A value is sent and stored in one
	// piece, so a much longer one would hold up all other changes.
	MaxValue = 1 << 20

	// MaxTTL is the longest lifetime, 36 years. A longer one is shortened, so
	// that the sum of a lifetime and an age cannot overflow.
	MaxTTL = math.MaxInt64 / 8 / time.Millisecond * time.Millisecond // in whole milliseconds, as on the disk
	// MaxWriter is the maximum length of a member's name, in bytes. It only
	// bounds what is decoded: a name is a key in member maps, so it has at most
	// MaxKey bytes.
	MaxWriter = 512
	// Overhead is what an entry counts in addition to its key and value, in
	// bytes. It is about the memory that the entry takes: a test of package replica
	// checks it against the heap. If it grew, stored data might no longer fit.
	Overhead = 160
)

// Entry is the latest known version of a key: a value or a tombstone. While it
// is stored, only its Store changes it, and never the fields in the first
// group.
type Entry struct {
	Key, Value, Writer string        // Value is empty if it is Deleted or Expired
	Version            uint64        // below MaxVersion: see order.go
	Hash               uint64        // of key, value, writer and version; it stays when the entry expires
	TTL                time.Duration // its lifetime; 0: does not expire, and is no tombstone
	Written            time.Duration // when it was written, as Time.Now; 0 if it was received without its age
	Deleted            bool          // it is a tombstone
	Expired            bool          // its lifetime is over: it is not offered to others, nor counted in digests
	Estimated          bool          // its age contains a time measured by the system clock, which may be wrong

	Covers    bool  // an older value of the key may outlive it, so the key is remembered for longer
	isDraft   bool  // it is in Map.drafts, not in the table, and Version is the time of the call
	Orphaned  bool  // its owner in a member map has been gone since Written: see Store.SetOrphaned
	isDoubted bool  // it may have been deleted: see doubt.go
	Replaced  bool  // it is not stored any more
	deadline  int32 // 1 + its position in Store.ends or Store.forgets, or 0
	memoSize  int32 // the memory of memo in bytes
	memo      any   // the decoded value, or nil
}

// Size returns the memory that the entry counts, in bytes. e may be nil.
func (e *Entry) Size() int {
	if e == nil {
		return 0
	}
	return Overhead + len(e.Key) + len(e.Value)
}

// IsValue reports whether the key exists. e may be nil.
func (e *Entry) IsValue() bool { return e != nil && !e.Deleted && !e.Expired }

// IsWeak reports whether the entry loses to every default and ordinary change.
func (e *Entry) IsWeak() bool { return e.Version < minDefault }

// isOrdinary reports whether the entry is neither weak nor a default.
func (e *Entry) isOrdinary() bool { return e.Version >= minOrdinary }

// End returns when the lifetime of the entry ends.
func (e *Entry) End() time.Duration {
	if e.TTL == 0 {
		return Never
	}
	return e.Written + e.TTL
}

// flag returns 1 for true and 0 for false.
func flag(b bool) uint64 {
	if b {
		return 1
	}
	return 0
}
