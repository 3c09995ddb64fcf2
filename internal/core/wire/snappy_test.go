package wire

import (
	"bytes"
	"errors"
	"math"
	"math/rand/v2"
	"testing"
)

// tenTimesA is a snappy block that contains "aaaaaaaaaa". It consists of the
// size 10, the literal "a", and a copy of 9 bytes that begins 1 byte back,
// which repeats the "a".
var tenTimesA = []byte{10, 0, 'a', (9-4)<<2 | 1, 1}

// snappyMessage returns msg as a message that is compressed with snappy.
func snappyMessage(t testing.TB, msg []byte) []byte {
	t.Helper()
	c := Compressor{Algorithm: Snappy}
	m, _ := c.compress(msg)
	return m.Append(nil)
}

func TestSnappyFormat(t *testing.T) {
	got, err := decodeSnappy([]byte("before "), tenTimesA, 10, nil)
	if err != nil || string(got) != "before aaaaaaaaaa" {
		t.Errorf("%q, %v", got, err)
	}
	const longest = 16 // the encoder in Go needs so many bytes, and the one in assembly fewer
	text := bytes.Repeat([]byte("a"), 100)
	m, _ := (&Compressor{Algorithm: Snappy}).compress(text)
	if m.Algo != 1 || len(m.Buf) > longest || m.Buf[0] != 100 {
		t.Errorf("algorithm %d, data %x; want algorithm 1, the size 100 first, and at most %d bytes", m.Algo, m.Buf, longest)
	}
	if got, err := decodeSnappy(nil, m.Buf, len(text), nil); err != nil || !bytes.Equal(got, text) {
		t.Errorf("%x is decoded as %q, %v", m.Buf, got, err)
	}
}

func TestSnappyRoundTrip(t *testing.T) {
	for _, text := range texts(rand.New(rand.NewPCG(1, 2))) {
		if len(text) < minCompress {
			continue // never compressed
		}
		msg := user(string(text))
		f := Frame{Compress: &Compressor{Algorithm: Snappy}}
		packet, err := f.AppendPacket(nil, nil, [][]byte{msg})
		if err != nil {
			t.Fatal(err)
		}
		// The message must be compressed only if that makes it shorter.
		if shorter := len(packet) < len(msg); shorter != (packet[0] == byte(TypeCompressed)) {
			t.Errorf("a message of %d bytes became a packet of %d, type %d", len(msg), len(packet), packet[0])
		}
		o := Opener{MaxInflated: len(msg)}
		got, err := o.Open(packet, nil)
		if err != nil || len(got.Messages) != 1 || !bytes.Equal(got.Messages[0].Body, text) {
			t.Errorf("a packet of %d bytes: %d messages, %v", len(packet), len(got.Messages), err)
		}
	}
}

func TestSnappyOnStream(t *testing.T) {
	body := longMessage()
	msg := append((&UserHeader{UserMsgLen: len(body)}).Append(nil), body...)
	f := Frame{Compress: &Compressor{Algorithm: Snappy}}
	b, err := f.AppendStream(nil, nil, msg)
	if err != nil || len(b) > len(msg)/2 {
		t.Fatalf("%d bytes became %d, %v", len(msg), len(b), err)
	}
	_, got, err := readFirst(NewStreamReader(bytes.NewReader(b), nil), StreamFrame{})
	if err != nil || !bytes.Equal(got, msg) {
		t.Errorf("%d of %d bytes, %v", len(got), len(msg), err)
	}
}

// A snappy block declares its decompressed size. This size must be checked
// before memory is allocated.
func TestSnappyLimits(t *testing.T) {
	refused := errors.New("refused")
	zeros, _ := (&Compressor{Algorithm: Snappy}).compress(make([]byte, 1000))
	for _, c := range []struct {
		name   string
		src    []byte
		limit  int   // maximum decompressed size
		budget error // result of the budget function, which is called before an allocation
		want   error
	}{
		{"no data", nil, 100, nil, errSnappyBad},
		{"4 GiB in 6 bytes", []byte{0xff, 0xff, 0xff, 0xff, 0x0f, 0}, math.MaxInt, nil, errSnappyBad},
		{"1 MiB in 5 bytes", []byte{0x80, 0x80, 0x40, 0, 'a'}, math.MaxInt, nil, errSnappyBad},
		{"over the limit", zeros.Buf, 999, nil, errInflateTooMuch},
		{"over the budget", zeros.Buf, 1000, refused, refused},
		{"truncated", tenTimesA[:4], 100, nil, errSnappyBad},
		{"copy from before the start", []byte{10, 0, 'a', (9-4)<<2 | 1, 2}, 100, nil, errSnappyBad},
		{"more than declared", append([]byte{9}, tenTimesA[1:]...), 100, nil, errSnappyBad},
	} {
		t.Run(c.name, func(t *testing.T) {
			budget := func(int) error { return c.budget }
			before := allocated()
			got, err := decodeSnappy([]byte("kept"), c.src, c.limit, budget)
			if n := allocated() - before; n > 64<<10 {
				t.Errorf("%d bytes allocated", n)
			}
			if !errors.Is(err, c.want) || string(got) != "kept" {
				t.Errorf("%d bytes, %v; want %v", len(got), err, c.want)
			}
		})
	}
}

func FuzzSnappy(f *testing.F) {
	f.Add(tenTimesA)
	f.Add([]byte{0xff, 0xff, 0xff, 0xff, 0x0f, 0})
	for _, msg := range [][]byte{user("hello hello hello"), randomBytes(300), longMessage()[:20000]} {
		m, _ := (&Compressor{Algorithm: Snappy}).compress(msg)
		f.Add(m.Buf)
	}
	f.Fuzz(func(t *testing.T, b []byte) {
		const limit, kept = 100_000, "kept" // the result is appended to kept
		var got []byte
		var err error
		wantMaxAllocated(t, func() int {
			got, err = decodeSnappy([]byte(kept), b, limit, nil)
			return 1 << 20
		})
		size := len(got) - len(kept)
		if !bytes.HasPrefix(got, []byte(kept)) || size > limit || err != nil && size > 0 {
			t.Fatalf("decompressed %d bytes, %v", size, err)
		}
		wantReasonIfError(t, err)
		m, _ := (&Compressor{Algorithm: Snappy}).compress(b)
		if again, err := decodeSnappy(nil, m.Buf, len(b), nil); err != nil || !bytes.Equal(again, b) {
			t.Fatalf("%d bytes after a round trip of %d, %v", len(again), len(b), err)
		}
	})
}

func BenchmarkCompress(b *testing.B) {
	text := longMessage()
	for name, a := range map[string]Algorithm{"lzw": LZW, "snappy": Snappy} {
		b.Run(name, func(b *testing.B) {
			c := Compressor{Algorithm: a}
			b.SetBytes(int64(len(text)))
			for b.Loop() {
				m, shorter := c.compress(text)
				if !shorter {
					b.Fatal("not compressed")
				}
				b.ReportMetric(float64(len(m.Buf))/float64(len(text)), "ratio")
			}
		})
	}
}

func BenchmarkDecodeSnappy(b *testing.B) {
	text := longMessage()
	m, _ := (&Compressor{Algorithm: Snappy}).compress(text)
	dst := make([]byte, 0, len(text))
	b.SetBytes(int64(len(text)))
	for b.Loop() {
		if _, err := decodeSnappy(dst, m.Buf, len(text), nil); err != nil {
			b.Fatal(err)
		}
	}
}
