package field

import (
	"bytes"
	"encoding/binary"
	"math"
	"testing"
)

// FuzzReader checks that fields are read as they were written, and that a
// reader fails and stays empty if their last byte is missing.
func FuzzReader(f *testing.F) {
	f.Add(uint64(0), "")
	f.Add(uint64(math.MaxUint64), string(make([]byte, 200)))
	f.Fuzz(func(t *testing.T, n uint64, s string) {
		b := binary.LittleEndian.AppendUint16([]byte{byte(n)}, uint16(n))
		b = binary.LittleEndian.AppendUint32(b, uint32(n))
		b = binary.LittleEndian.AppendUint64(b, n)
		b = AppendString(binary.AppendUvarint(b, n), s)
		for size := range len(b) + 1 {
			r := NewReader(b[:size])
			got := [...]uint64{uint64(r.Byte()), uint64(r.Uint16()), uint64(r.Uint32()), r.Uint64(), r.UvarintUpTo(n)}
			text := r.String(len(s))
			if isCut := size < len(b); r.Failed() != isCut || !r.Empty() {
				t.Fatalf("%d of %d bytes: failed is %v, and %x is left", size, len(b), r.Failed(), r.Rest())
			}
			want := [...]uint64{uint64(byte(n)), uint64(uint16(n)), uint64(uint32(n)), n, n}
			if !r.Failed() && (got != want || text != s) {
				t.Fatalf("read %v and %q, want %v and %q", got, text, want, s)
			}
		}
	})
}

func TestBytesRefusesWrongLengths(t *testing.T) {
	for name, c := range map[string]struct {
		input []byte
		limit int
	}{
		"above the limit":  {AppendString(nil, "abc"), 2},
		"above the input":  {binary.AppendUvarint(nil, math.MaxInt), NoLimit},
		"negative as int":  {binary.AppendUvarint(nil, math.MaxUint64), NoLimit},
		"varint overflows": {bytes.Repeat([]byte{0xff}, 11), NoLimit},
	} {
		r := NewReader(c.input)
		if b := r.Bytes(c.limit); b != nil || !r.Failed() || !r.Empty() {
			t.Errorf("%s: read %q, failed is %v, and %x is left", name, b, r.Failed(), r.Rest())
		}
	}
}

func TestAppendingToBytesKeepsTheInput(t *testing.T) {
	r := NewReader(append(AppendString(nil, "a"), 'b'))
	longer := append(r.Bytes(NoLimit), 'x')
	if next := r.Byte(); next != 'b' {
		t.Errorf("after %q, the next byte is %q, want 'b'", longer, next)
	}
}
