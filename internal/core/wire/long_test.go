package wire

import (
	"bytes"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/klauspost/compress/s2"

	"github.com/memberlist/memberlist/internal/testutil/longtest"
)

// records returns size bytes of JSON. Each record has one of the values.
func records(size int, values ...[]byte) []byte {
	b := make([]byte, 0, size)
	for r := rand.New(rand.NewPCG(1, 2)); len(b) < size; {
		b = fmt.Appendf(b, `{"id":%d,"healthy":true,"value":"%x"},`, r.Uint32(), values[r.IntN(len(values))])
	}
	return b[:size]
}

// Buffers are sized by the start of a message, so some of these change their
// ratio on the way. The Compressor is used again before a message is read.
func TestLongMessagesArrive(t *testing.T) {
	text, zeros := records(2*snappyPiece+1, nil), make([]byte, snappyPiece)
	bodies := [][]byte{text, slices.Concat(zeros, text), slices.Concat(text, zeros), text[2:]}
	for _, algorithm := range []Algorithm{Snappy, LZW}[:longtest.Pick(1, 2)] {
		for i, body := range bodies[:longtest.Pick(1, len(bodies))] {
			f := Frame{Compress: &Compressor{Algorithm: algorithm}}
			head := (&UserHeader{UserMsgLen: len(body)}).Append(nil)
			b, rest, err := f.AppendStreamHead(nil, nil, head, body)
			if err != nil || Type(b[0]) != TypeCompressed {
				t.Fatalf("algorithm %d, message %d is not compressed: %v", algorithm, i, err)
			}
			f.Compress.compress(longMessage())
			_, got, err := readFirst(NewStreamReader(bytes.NewReader(append(b, rest...)), nil), StreamFrame{})
			if err != nil || !bytes.Equal(got, append(head, body...)) {
				t.Errorf("algorithm %d, message %d: %d bytes, %v", algorithm, i, len(got), err)
			}
		}
	}
}

func TestCompressionNeedsLittleMemory(t *testing.T) {
	longtest.Require(t)
	body := records(12<<20, nil)
	for _, algorithm := range []Algorithm{LZW, Snappy} {
		f := Frame{Compress: &Compressor{Algorithm: algorithm}}
		wantMaxAllocated(t, func() int {
			if _, _, err := f.AppendStreamHead(nil, nil, user(""), body); err != nil {
				t.Fatal(err)
			}
			return len(body) * 3 / 4
		})
	}
}

// All streams share one budget. This message is like an index that is followed by images.
func TestDecompressionReservesAtMostTwiceTheContent(t *testing.T) {
	longtest.Require(t)
	body := slices.Concat(records(9<<19, nil), randomBytes(3<<20))
	for _, algorithm := range []Algorithm{LZW, Snappy} {
		m, _ := (&Compressor{Algorithm: algorithm}).compress(body)
		reserved := 0
		_, err := m.appendContent(nil, new(inflater), maxStreamInflated, func(n int) error {
			reserved += n
			return nil
		})
		if err != nil || reserved > 2*len(body) {
			t.Errorf("algorithm %d: %d bytes are reserved for %d: %v", algorithm, reserved, len(body), err)
		}
	}
}

func TestLongMessageArrivesEncrypted(t *testing.T) {
	longtest.Require(t)
	key, err := NewKey(randomBytes(16))
	if err != nil {
		t.Fatal(err)
	}
	body := records(2*snappyPiece, nil)
	msg := append((&UserHeader{UserMsgLen: len(body)}).Append(nil), body...)
	f := Frame{Key: key, SealVersion: 1, Compress: &Compressor{Algorithm: Snappy}}
	b, err := f.AppendStream(nil, new(Nonce), msg)
	if err != nil {
		t.Fatal(err)
	}
	_, got, err := readFirst(NewStreamReader(bytes.NewReader(b), nil), StreamFrame{Keys: []*Key{key}, Verify: true})
	if err != nil || !bytes.Equal(got, msg) {
		t.Errorf("%d of %d bytes, %v", len(got), len(msg), err)
	}
}

// Such values are certificates or templates that many entries of a state share.
func TestSnappyFindsDistantRepetitions(t *testing.T) {
	longtest.Require(t)
	for _, count := range []int{20, 200} {
		body := records(2*snappyPiece, slices.Collect(slices.Chunk(randomBytes(count*1000), 1000))...)
		if got, want := len(appendSnappy(nil, [][]byte{body})), len(s2.EncodeSnappyBetter(nil, body)); got > want+want/50 {
			t.Errorf("%d values: %d bytes, but %d in one piece", count, got, want)
		}
	}
}

// FuzzInflateLong damages a message for which the buffer grows several times, and
// varies the limit and the budget, both in KiB.
func FuzzInflateLong(f *testing.F) {
	m, _ := new(Compressor).compress(records(MaxPooled*5/4, nil), make([]byte, MaxPooled))
	f.Add(uint32(0), []byte{}, uint16(2500), uint16(9000))
	f.Add(uint32(0), []byte{}, uint16(9000), uint16(2500))
	f.Add(uint32(5000), []byte{0xff, 0xff, 0xff}, uint16(9000), uint16(9000))
	f.Fuzz(func(t *testing.T, fromEnd uint32, damage []byte, limitKiB, budgetKiB uint16) {
		src, limit, reserved := bytes.Clone(m.Buf), int(limitKiB)<<10, 0
		copy(src[len(src)-int(fromEnd%uint32(len(src))):], damage)
		refused := errors.New("over the budget")
		got, err := new(inflater).appendInflated(nil, src, limit, func(n int) error {
			if reserved+n > int(budgetKiB)<<10 {
				return refused
			}
			reserved += n
			return nil
		})
		if cap(got) > min(reserved, limit+1) {
			t.Fatalf("a buffer of %d bytes, with %d reserved and a limit of %d", cap(got), reserved, limit)
		}
		if errors.Is(err, refused) {
			return
		}
		if want, wantErr := inflateStandard(src, limit); err != wantErr || !bytes.Equal(got, want) {
			t.Fatalf("%d bytes, %v; compress/lzw returns %d bytes, %v", len(got), err, len(want), wantErr)
		}
	})
}
