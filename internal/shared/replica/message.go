package replica

import (
	"encoding/binary"
	"errors"
	"math"
	"time"

	"github.com/memberlist/memberlist/internal/wire"
)

// Prefix starts every message of this package and of package cluster.
const Prefix = wire.SharedDataPrefix

// The kinds of messages. A message consists of Prefix, a byte with its kind,
// and this content:
//
//	kinds 1, 2  entry…
//	kind 3      from, state, (space, digest)…; see also origin.go
//	kind 4      from, state, space, k, 2^k bucket digests
//	kind 5      from, state, space, k, n, n bucket numbers, (key hash, entry hash)…
//	kind 6      from, space, key hash…
//	kind 7      from, space, key hash, entry hash, version, size of the value
//
//	entry       flags, space, version, [ttl, age], writer, key, value
//
// An item before … can occur several times. ttl and age are in milliseconds,
// and are present only if the entry has a lifetime. from is the name of the
// sender. For state, see the type with this name. The keys of a space are
// divided into 2^k buckets.
//
// Strings are preceded by their length. Flags, state and k have 1 byte, n and
// bucket numbers 2, the identifier of a space 4, and digests and hashes 8, in
// little-endian order. All other numbers are varints.
//
// Kinds 8 and 9 are requests and responses, which package cluster handles.
const (
	kindEntries   = 1 // entries that are broadcast
	kindRequested = 2 // entries that the receiver has requested, or lacks according to a comparison
	kindDigests   = 3 // begins a comparison, or confirms that all digests are equal
	kindBuckets   = 4 // response to digests that differ
	kindHashes    = 5 // response to bucket digests that differ, or to other hashes
	kindWant      = 6 // requests entries
	kindNotice    = 7 // announces an entry that is too large for a broadcast
)

// ErrInvalid is returned for messages that cannot be decoded.
var ErrInvalid = errors.New("invalid message")

// reader decodes a message. After an error, failed is true and all methods
// return zero values.
type reader struct {
	b      []byte
	failed bool
}

func (r *reader) fail() { r.failed, r.b = true, nil }

func (r *reader) empty() bool { return len(r.b) == 0 }

// take reads n bytes. It returns nil if there are fewer.
func (r *reader) take(n int) []byte {
	if n > len(r.b) {
		r.fail()
		return nil
	}
	b := r.b[:n]
	r.b = r.b[n:]
	return b
}

func (r *reader) byte() byte {
	if b := r.take(1); b != nil {
		return b[0]
	}
	return 0
}

func (r *reader) uint16() uint16 {
	if b := r.take(2); b != nil {
		return binary.LittleEndian.Uint16(b)
	}
	return 0
}

func (r *reader) uint32() uint32 {
	if b := r.take(4); b != nil {
		return binary.LittleEndian.Uint32(b)
	}
	return 0
}

func (r *reader) uint64() uint64 {
	if b := r.take(8); b != nil {
		return binary.LittleEndian.Uint64(b)
	}
	return 0
}

func (r *reader) uvarint() uint64 {
	v, n := binary.Uvarint(r.b)
	if n <= 0 {
		r.fail()
		return 0
	}
	r.b = r.b[n:]
	return v
}

// duration reads a number of milliseconds. It fails for values so large that a
// sum of them could overflow.
func (r *reader) duration() time.Duration {
	v := r.uvarint()
	if v > uint64(math.MaxInt64/4/time.Millisecond) {
		r.fail()
		return 0
	}
	return time.Duration(v) * time.Millisecond
}

// string reads a string. It fails if the string has more than limit bytes.
func (r *reader) string(limit int) string {
	n := r.uvarint()
	if n > uint64(limit) {
		r.fail()
		return ""
	}
	return string(r.take(int(n)))
}

// header returns the start of a message: Prefix, kind and the name of this
// member.
func (s *Store) header(kind byte) []byte {
	return appendString(append([]byte(Prefix), kind), s.Self)
}

// syncHeader returns the start of a message that belongs to a comparison:
// header, and a byte with the state of this member and flags. sp is the space that
// is compared, or nil for all.
func (s *Store) syncHeader(kind byte, sp *Space, flags state) []byte {
	return append(s.header(kind), byte(s.state(sp)|flags))
}
