package format

import (
	"encoding/binary"
	"math"
	"time"
)

// reader decodes a message or a record. After an error, failed is true and all
// methods return zero values.
type reader struct {
	b      []byte
	failed bool
	writer string // of the latest entry; the next one often shares it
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

// bytes reads a string without copying it. It fails if the string has more than
// limit bytes.
func (r *reader) bytes(limit int) []byte {
	n := r.uvarint()
	if n > uint64(limit) {
		r.fail()
		return nil
	}
	return r.take(int(n))
}

func (r *reader) string(limit int) string { return string(r.bytes(limit)) }

// appendString appends a string, preceded by its length.
func appendString(b []byte, s string) []byte {
	return append(binary.AppendUvarint(b, uint64(len(s))), s...)
}
