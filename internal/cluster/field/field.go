// Package field reads and writes the fields of which the messages and records
// of shared data, queries and shards consist: numbers of a fixed size in
// little-endian order, varints, and strings that are preceded by their length
// as a varint.
package field

import (
	"encoding/binary"
	"math"
)

// AppendString appends a string, preceded by its length.
func AppendString[S string | []byte](b []byte, s S) []byte {
	return append(binary.AppendUvarint(b, uint64(len(s))), s...)
}

// NoLimit is the limit of a string that may be as long as the input.
const NoLimit = math.MaxInt

// Reader reads fields one after another. After a failure it is empty and
// returns zero values, so a decoder checks Failed only once, at its end.
type Reader struct {
	rest   []byte // nil after a failure
	failed bool
}

// NewReader returns a reader of b. The slices that it returns are parts of b.
func NewReader(b []byte) Reader { return Reader{rest: b} }

// Fail marks the input as invalid.
func (r *Reader) Fail() { r.rest, r.failed = nil, true }

// Failed reports whether a field was invalid or incomplete, or Fail was called.
func (r *Reader) Failed() bool { return r.failed }

// Empty reports whether nothing is left to read.
func (r *Reader) Empty() bool { return len(r.rest) == 0 }

// Rest returns what is left to read, without reading it.
func (r *Reader) Rest() []byte { return r.rest }

// Take reads n bytes. It fails if there are fewer. Appending to the result does
// not overwrite the input.
func (r *Reader) Take(n int) []byte {
	if n > len(r.rest) {
		r.Fail()
		return nil
	}
	b := r.rest[:n:n]
	r.rest = r.rest[n:]
	return b
}

// Byte reads one byte.
func (r *Reader) Byte() byte {
	if b := r.Take(1); b != nil {
		return b[0]
	}
	return 0
}

// Uint16 reads a number of 2 bytes.
func (r *Reader) Uint16() uint16 {
	if b := r.Take(2); b != nil {
		return binary.LittleEndian.Uint16(b)
	}
	return 0
}

// Uint32 reads a number of 4 bytes.
func (r *Reader) Uint32() uint32 {
	if b := r.Take(4); b != nil {
		return binary.LittleEndian.Uint32(b)
	}
	return 0
}

// Uint64 reads a number of 8 bytes.
func (r *Reader) Uint64() uint64 {
	if b := r.Take(8); b != nil {
		return binary.LittleEndian.Uint64(b)
	}
	return 0
}

// Uvarint reads a varint.
func (r *Reader) Uvarint() uint64 { return r.UvarintUpTo(math.MaxUint64) }

// UvarintUpTo reads a varint. It fails if that is above limit.
func (r *Reader) UvarintUpTo(limit uint64) uint64 {
	v, n := binary.Uvarint(r.rest)
	if n <= 0 || v > limit {
		r.Fail()
		return 0
	}
	r.rest = r.rest[n:]
	return v
}

// Bytes reads a string without copying it. It fails if the string has more than
// limit bytes.
func (r *Reader) Bytes(limit int) []byte { return r.Take(int(r.UvarintUpTo(uint64(limit)))) }

// String is like Bytes, but returns a copy.
func (r *Reader) String(limit int) string { return string(r.Bytes(limit)) }
