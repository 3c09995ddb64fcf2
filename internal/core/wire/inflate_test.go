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

// texts returns data of many sizes and compression ratios, so that the buffer
// grows never, once and often.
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

func TestInflateKeepsLimitAndNamesErrors(t *testing.T) {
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

func TestInflateIntoExactBufferAllocatesNothing(t *testing.T) {
	text := longMessage()
	m, _ := new(Compressor).compress(text)
	var f inflater
	dst := make([]byte, 0, len(text))
	allocations := testing.AllocsPerRun(3, func() {
		if got, err := f.appendInflated(dst, m.Buf, maxStreamInflated, nil); err != nil || !bytes.Equal(got, text) {
			t.Errorf("%d of %d bytes, %v", len(got), len(text), err)
		}
	})
	if allocations > 0 {
		t.Errorf("%v allocations", allocations)
	}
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
