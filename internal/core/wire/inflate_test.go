package wire

import (
	"bytes"
	"compress/lzw"
	"errors"
	"io"
	"math/rand/v2"
	"testing"

	"github.com/memberlist/memberlist/internal/testutil/longtest"
)

// inflateStandard decompresses src with compress/lzw. If that fails, it returns
// the error that this package uses for the same cause.
func inflateStandard(src []byte, limit int) ([]byte, error) {
	r := lzw.NewReader(bytes.NewReader(src), lzw.LSB, litWidth)
	out, err := io.ReadAll(io.LimitReader(r, int64(limit)+1))
	switch {
	case len(out) > limit:
		return nil, errInflateTooMuch
	case err == nil:
		return out, nil
	case errors.Is(err, io.ErrUnexpectedEOF):
		return nil, errInflateCut
	default:
		return nil, errInflateBad
	}
}

// wantStandardResult checks that f decompresses src to the same bytes as
// compress/lzw, or returns the corresponding error.
func wantStandardResult(t *testing.T, f *inflater, src []byte, limit int) {
	t.Helper()
	want, wantErr := inflateStandard(src, limit)
	got, err := f.appendInflated(nil, src, limit, nil)
	if err != wantErr || !bytes.Equal(got, want) {
		t.Fatalf("%d bytes %.64x with limit %d: %d bytes, %v; compress/lzw returns %d bytes, %v",
			len(src), src, limit, len(got), err, len(want), wantErr)
	}
}

// texts returns data whose compressed forms cover all paths of the decoder:
// codes that refer to the entry that they add, cleared code tables, and data
// that does not become shorter.
func texts(r *rand.Rand) [][]byte {
	random := make([]byte, 30_000)
	for i := range random {
		random[i] = byte(r.Uint32())
	}
	few := bytes.Clone(random) // only 4 different bytes
	for i := range few {
		few[i] &= 3
	}
	return [][]byte{
		nil, []byte("a"), bytes.Repeat([]byte("a"), 50_000), bytes.Repeat([]byte("ab"), 3000), longMessage(), random, few,
		append(bytes.Clone(random[:5000]), bytes.Repeat([]byte("state"), 5000)...),
	}
}

func TestInflateMatchesStandardLibrary(t *testing.T) {
	r := rand.New(rand.NewPCG(1, 2))
	var f inflater
	for _, text := range texts(r) {
		var b bytes.Buffer
		w := lzw.NewWriter(&b, lzw.LSB, litWidth)
		if _, err := w.Write(text); err != nil {
			t.Fatal(err)
		}
		if err := w.Close(); err != nil {
			t.Fatal(err)
		}
		src := b.Bytes()
		wantStandardResult(t, &f, src, len(text))
		wantStandardResult(t, &f, src, max(0, len(text)-1))
		for range longtest.Pick(100, 300) { // flip a few bits and truncate the data
			bad := bytes.Clone(src)
			for range 1 + r.IntN(3) {
				bad[r.IntN(len(bad))] ^= 1 << r.IntN(8)
			}
			wantStandardResult(t, &f, bad[:r.IntN(len(bad)+1)], 40_000)
		}
	}
}

// compress/lzw clears the code table as soon as it is full. Other encoders may
// continue to use the full table. To test this, the test writes random codes
// itself.
func TestInflateWithFullTable(t *testing.T) {
	r := rand.New(rand.NewPCG(3, 4))
	var f inflater
	for range 20 {
		var packed []byte
		var bits uint64 // bits that are not in packed yet
		numBits := uint(0)
		width, highest := uint(litWidth+1), uint(lzwEnd) // number of bits of a code, and highest valid code
		for range 6000 {
			code := uint(r.IntN(int(highest) + 1))
			if code == lzwClear || code == lzwEnd {
				code = uint(r.IntN(lzwClear))
			}
			bits |= uint64(code) << numBits
			for numBits += width; numBits >= 8; numBits -= 8 {
				packed, bits = append(packed, byte(bits)), bits>>8
			}
			// Each code adds a table entry until the table is full. The
			// codes get one more bit when the next entry requires it.
			if highest+1 < 1<<width {
				highest++
			} else if width < lzwMaxWidth {
				highest, width = highest+1, width+1
			}
		}
		bits |= uint64(lzwEnd) << numBits
		for range 3 { // the remaining bits fit into 3 bytes
			packed, bits = append(packed, byte(bits)), bits>>8
		}
		wantStandardResult(t, &f, packed, maxStreamInflated)
	}
}

func FuzzInflateMatchesStandardLibrary(f *testing.F) {
	for _, text := range texts(rand.New(rand.NewPCG(1, 2))) {
		if m, ok := new(Compressor).compress(text); ok {
			f.Add(m.Buf)
		}
	}
	var used inflater
	f.Fuzz(func(t *testing.T, src []byte) { wantStandardResult(t, &used, src, 100_000) })
}

func BenchmarkInflate(b *testing.B) {
	text := longMessage()
	m, ok := new(Compressor).compress(text)
	if !ok {
		b.Fatal("the text was not compressed")
	}
	var f inflater
	dst := make([]byte, 0, len(text))
	b.SetBytes(int64(len(text)))
	for b.Loop() {
		if _, err := f.appendInflated(dst[:0], m.Buf, maxStreamInflated, nil); err != nil {
			b.Fatal(err)
		}
	}
}
