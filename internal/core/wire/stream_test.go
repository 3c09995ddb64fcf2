package wire

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"math"
	"math/rand/v2"
	"reflect"
	"strings"
	"testing"
	"testing/iotest"
	"time"

	"pgregory.net/rapid"

	"github.com/memberlist/memberlist/internal/testutil/cputime"
	"github.com/memberlist/memberlist/internal/testutil/vectors"
)

// drawState returns a random state. State.User is nil if it is empty, as in a
// decoded state.
func drawState(t *rapid.T) *State {
	d := generator{t}
	s := &State{Join: rapid.Bool().Draw(t, "join"), Rows: []Row{}}
	for range rapid.IntRange(0, 5).Draw(t, "unusual rows") {
		s.Rows = append(s.Rows, Row{
			Name: d.text("name"), Addr: d.bytes("addr"), Port: d.uint16("port"), Meta: d.bytes("meta"),
			Incarnation: d.uint32("incarnation"), State: rapid.IntRange(0, 3).Draw(t, "state"), Vsn: d.bytes("vsn"),
		})
	}
	s.Rows = append(s.Rows, benchState(rapid.SampledFrom([]int{0, 30, 1000}).Draw(t, "typical rows")).Rows...)
	if n := rapid.SampledFrom([]int{0, 1, 100, 5000, 70000}).Draw(t, "user state"); n > 0 {
		s.User = randomBytes(n)
	}
	return s
}

// chunks returns a reader that returns at most n bytes of b per call.
func chunks(b []byte, n int) io.Reader {
	return readerFunc(func(p []byte) (int, error) {
		if len(b) == 0 {
			return 0, io.EOF
		}
		k := copy(p[:min(n, len(p))], b)
		b = b[k:]
		return k, nil
	})
}

// zeros returns a reader that returns n zeros.
func zeros(n int) io.Reader {
	return io.LimitReader(readerFunc(func(p []byte) (int, error) {
		clear(p)
		return len(p), nil
	}), int64(n))
}

type readerFunc func(p []byte) (int, error)

func (f readerFunc) Read(p []byte) (int, error) { return f(p) }

// TestStateRoundTrip encodes a random state in a random frame, and reads it
// from a stream. The result must be the same state.
func TestStateRoundTrip(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		want := drawState(t)
		f, keys := drawFrame(t)
		msg := want.Append(nil)
		stream, err := AppendLabel(nil, f.Label)
		if err != nil {
			t.Fatal(err)
		}
		// The message is passed in two parts, head and body. The body
		// is empty, the user state, or everything after the type byte.
		// A long body must not be copied, unless it is compressed or
		// encrypted.
		bodySize := rapid.SampledFrom([]int{0, len(want.User), len(msg) - 1}).Draw(t, "body")
		head, body := msg[:len(msg)-bodySize], msg[len(msg)-bodySize:]
		stream, rest, err := f.AppendStreamHead(stream, &Nonce{4, 5}, head, body)
		if err != nil {
			t.Fatal(err)
		}
		mustCopy := f.Key != nil || bodySize < MinSeparate
		mustNotCopy := !mustCopy && f.Compress == nil
		if mustCopy && len(rest) > 0 || mustNotCopy && len(rest) == 0 {
			t.Fatalf("%d bytes of a body of %d are not copied", len(rest), bodySize)
		}
		stream = append(stream, rest...)
		if most := len(msg) + f.Overhead() + streamHead; len(stream) > most {
			t.Fatalf("%d bytes, more than the calculated maximum of %d", len(stream), most)
		}
		piece := rapid.SampledFrom([]int{1, 7, 1000, 1 << 20}).Draw(t, "piece") // bytes per read
		if len(stream) > 100_000 {
			piece = max(piece, 500) // single bytes would take too long
		}
		s := NewStreamReader(chunks(stream, piece), nil)
		label, err := s.Label()
		if err != nil || label != f.Label {
			t.Fatalf("label %q, %v", label, err)
		}
		typ, sealed, err := s.Next(StreamFrame{Keys: keys, Verify: true, Label: label})
		if err != nil || typ != TypePushPull || sealed != (f.Key != nil) {
			t.Fatalf("%s, sealed %t, %v", typ, sealed, err)
		}
		got, err := s.PushPull()
		if err != nil {
			t.Fatal(err)
		}
		if got.Rows == nil {
			got.Rows = []Row{}
		}
		if diff := difference(want, got); diff != "" {
			t.Fatal(diff)
		}
	})
}

// TestReadDataIsNotOverwritten reads two messages from a stream. The second one
// must not change the data of the first one.
func TestReadDataIsNotOverwritten(t *testing.T) {
	want := benchState(2000)
	msg := want.Append(nil)
	twice := append(bytes.Clone(msg), msg...)
	s := NewStreamReader(chunks(twice, 333), nil)
	var got [2]*State
	for i := range got {
		if _, _, err := s.Next(StreamFrame{}); err != nil {
			t.Fatal(err)
		}
		var err error
		got[i], err = s.PushPull()
		if err != nil {
			t.Fatal(err)
		}
	}
	for _, state := range got {
		if diff := difference(want, state); diff != "" {
			t.Fatal(diff)
		}
	}
}

// After Rewind, a stream may wait a long time for the next message. The reader
// must then hold no memory except the buffer whose size Rewind returns.
func TestRewindFreesMemory(t *testing.T) {
	msg := append((&UserHeader{UserMsgLen: 600}).Append(nil), make([]byte, 600)...)
	stream, err := (&Frame{Compress: new(Compressor)}).AppendStream(nil, nil, msg)
	if err != nil {
		t.Fatal(err)
	}
	s := NewStreamReader(bytes.NewReader(stream), nil)
	if _, _, err := s.Next(StreamFrame{}); err != nil {
		t.Fatal(err)
	}
	if _, err := s.UserMessage(); err != nil || reflect.ValueOf(s.inflater).IsZero() {
		t.Fatalf("error %v; the message must need the decompressor", err)
	}
	if size := s.ReuseBuffer(0); size != cap(s.in.buf) || size == 0 {
		t.Errorf("Rewind returned %d, want the buffer size %d", size, cap(s.in.buf))
	}
	if !reflect.ValueOf(s.inflater).IsZero() || s.opened.buf != nil {
		t.Error("the reader still holds the decompressor or the decompressed message")
	}
}

// TestSeveralMessagesOnOneStream reads three groups of four messages. Only the
// second group is encrypted.
func TestSeveralMessagesOnOneStream(t *testing.T) {
	k := mustKey(t, make([]byte, 16))
	plain, sealed := Frame{Compress: new(Compressor)}, Frame{Key: k, SealVersion: 1}
	var stream []byte
	for _, f := range []*Frame{&plain, &sealed, &plain} {
		userHeader := (&UserHeader{UserMsgLen: 300}).Append(nil)
		for _, msg := range [][]byte{
			(&Ping{SeqNo: 1, Node: "bravo"}).Append(nil),
			append(userHeader, make([]byte, 300)...),
			(&Ack{SeqNo: 2}).Append(nil),
			(&ErrorReply{Error: "busy"}).Append(nil),
		} {
			var err error
			if stream, err = f.AppendStream(stream, new(Nonce), msg); err != nil {
				t.Fatal(err)
			}
		}
	}
	s := NewStreamReader(iotest.HalfReader(bytes.NewReader(stream)), nil)
	var got []string
	for {
		typ, isSealed, err := s.Next(StreamFrame{Keys: []*Key{k}})
		if err == io.EOF {
			break
		}
		if err != nil {
			t.Fatal(err)
		}
		if isSealed != (len(got)/4 == 1) { // the second group
			t.Errorf("message %d: sealed %t", len(got), isSealed)
		}
		if _, err := readMessage(s, typ); err != nil {
			t.Fatal(err)
		}
		got = append(got, typ.String())
	}
	four := "ping user ack error"
	if want := strings.Join([]string{four, four, four}, " "); strings.Join(got, " ") != want {
		t.Errorf("%v", got)
	}
}

// measureRead reads the first message of a stream. announced is the number of
// bytes that the reader has passed to its budget function. taken is the number
// of bytes that were allocated.
func measureRead(stream io.Reader, f StreamFrame) (announced, taken int, err error) {
	before := allocated()
	s := NewStreamReader(stream, func(n int) error {
		announced += n
		return nil
	})
	typ, _, err := s.Next(f)
	switch {
	case err != nil:
	case typ == TypePushPull:
		_, err = s.PushPull()
	default:
		_, err = s.UserMessage()
	}
	return announced, int(allocated() - before), err
}

// Each stream in this test declares a long value or many rows, and then ends.
// The reader must not allocate memory for the data that has not arrived.
//
// In msgpack, 0xdb begins a string, 0xdd an array and 0xdf a map. The declared
// length is in the next four bytes.
func TestMemoryFollowsReceivedBytes(t *testing.T) {
	k := mustKey(t, make([]byte, 16))
	for _, v := range loadVectors(t, "crashes") {
		if v.Kind != "stream" || v.Verdict != "memory" { // "memory": hashicorp/memberlist allocates too much
			continue
		}
		b, _ := v.Bytes()
		announced, taken, err := measureRead(bytes.NewReader(b), StreamFrame{})
		if err != errStreamCut || announced > 16<<10 || taken > 128<<10 {
			t.Errorf("%s: %d bytes announced, %d allocated, %v", v.Name, announced, taken, err)
		}
	}
	for name, head := range map[string][]byte{
		"a sealed message":   {10, 0x01, 0x40, 0, 0},
		"compressed data":    vectors.Unhex("0982a4416c676f00a3427566db02000000"),
		"a row's name":       append((&PushPullHeader{Nodes: 1}).Append(nil), 0x87, 0xdb, 0, 0x0f, 0, 0),
		"elements of a row":  append((&PushPullHeader{Nodes: 1}).Append(nil), 0xdd, 0, 0x0f, 0, 0),
		"an over-long key":   append((&PushPullHeader{Nodes: 1}).Append(nil), 0x81, 0xdb, 0, 0x0f, 0, 0),
		"fields of a header": {byte(TypeUser), 0xdf, 0, 0x07, 0, 0},
	} {
		announced, taken, err := measureRead(bytes.NewReader(head), StreamFrame{Keys: []*Key{k}})
		if err != errStreamCut || announced > 16<<10 || taken > 128<<10 {
			t.Errorf("%s: %d bytes announced, %d allocated, %v", name, announced, taken, err)
		}
	}
}

// Each stream in this test declares a value that is too long, and then sends
// zeros endlessly. The reader must return an error before it reads the value.
// For the format bytes see TestMemoryFollowsReceivedBytes.
func TestOversizedValuesAreRefusedEarly(t *testing.T) {
	k := mustKey(t, make([]byte, 16))
	header := (&PushPullHeader{Nodes: 1}).Append(nil) // a row follows
	for name, c := range map[string]struct {
		head []byte
		want error
	}{
		"a sealed message of 20 MiB and one byte": {[]byte{10, 0x01, 0x40, 0, 1}, ErrSealTooLarge},
		"compressed data of 64 MiB":               {vectors.Unhex("0982a4416c676f00a3427566db04000000"), errDeflatedLong},
		"a row of over a MiB":                     {append(header, 0x87, 0xdb, 0, 0x10, 0, 0), errValueLong},
		"a row of 4 GiB of elements":              {append(header, 0xdd, 0xff, 0xff, 0xff, 0xff), errValueLong},
	} {
		endless := io.MultiReader(bytes.NewReader(c.head), zeros(math.MaxInt))
		if announced, _, err := measureRead(endless, StreamFrame{Keys: []*Key{k}}); err != c.want || announced > 16<<10 {
			t.Errorf("%s: %d bytes announced, %v", name, announced, err)
		}
	}
}

func TestStreamSizeLimits(t *testing.T) {
	header := (&UserHeader{UserMsgLen: MaxStreamBytes}).Append(nil)
	msg := make([]byte, len(header)+MaxStreamBytes)
	copy(msg, header)
	announced, taken, err := measureRead(bytes.NewReader(msg), StreamFrame{})
	if err != nil || announced > 2*len(msg) || taken > 3*len(msg) {
		t.Errorf("user message of 20 MiB: %d bytes announced, %d allocated, %v", announced, taken, err)
	}
	f := Frame{Key: mustKey(t, make([]byte, 16)), SealVersion: 1}
	if _, err := f.AppendStream(nil, new(Nonce), msg); err != ErrSealTooLarge {
		t.Errorf("encrypting a message over the limit: %v", err)
	}
	const longest = MaxStreamBytes - sealOverhead // maximum size of a message before encryption
	bodySize := longest - len((&UserHeader{UserMsgLen: longest}).Append(nil))
	copy(msg, (&UserHeader{UserMsgLen: bodySize}).Append(nil))
	sealed, err := f.AppendStream(nil, new(Nonce), msg[:longest])
	if err != nil {
		t.Fatal(err)
	}
	announced, _, err = measureRead(bytes.NewReader(sealed), StreamFrame{Keys: []*Key{f.Key}})
	if err != nil || announced > 2*len(sealed) {
		t.Errorf("encrypted message of maximum size: %d bytes announced, %v", announced, err)
	}
}

// For a long message, the reader calls the function set by AllowAhead. If this
// function returns true, the reader must allocate the memory for the whole
// message at once. Otherwise the buffer grows in steps, which takes more memory
// in total.
func TestLongMessageIsAllocatedOnce(t *testing.T) {
	const size = 10 << 20
	msg := append((&UserHeader{UserMsgLen: size}).Append(nil), make([]byte, size)...)
	k := mustKey(t, make([]byte, 16))
	sealed, err := (&Frame{Key: k, SealVersion: 1}).AppendStream(nil, new(Nonce), msg)
	if err != nil {
		t.Fatal(err)
	}
	for name, stream := range map[string][]byte{"plain": msg, "encrypted": sealed} {
		for _, allowed := range []bool{true, false} {
			budget, ahead := 0, 0 // bytes allowed by the budget function and by the AllowAhead function
			received := 0
			s := NewStreamReader(readerFunc(func(p []byte) (int, error) {
				n := copy(p[:min(len(p), 100<<10)], stream[received:])
				received += n
				return n, nil
			}), func(n int) error { budget += n; return nil })
			s.AllowAhead(func(n int) bool {
				// The memory must be in proportion to the
				// received bytes.
				if budget+ahead+n > 2*aheadShare*received+4<<10 {
					t.Errorf("%s: %d bytes are requested after %d have arrived", name, n, received)
				}
				if allowed {
					ahead += n
				}
				return allowed
			})
			before := allocated()
			_, _, err := s.Next(StreamFrame{Keys: []*Key{k}})
			if err != nil {
				t.Fatal(err)
			}
			if got, err := s.UserMessage(); len(got) != size || err != nil {
				t.Fatalf("%s: %d bytes, %v", name, len(got), err)
			}
			taken := int(allocated() - before)
			// If the buffer was allocated in steps, their total is
			// much more than size.
			if once := taken < size+size/8; once != allowed || budget+ahead > size+size/50 {
				t.Errorf("%s, allowed %t: %d bytes allocated, %d within the budget and %d ahead of it", name, allowed, taken, budget, ahead)
			}
		}
	}
}

func TestStreamInflationLimit(t *testing.T) {
	for size, want := range map[int]error{maxStreamInflated: nil, maxStreamInflated + 1: errInflateTooMuch} {
		// The zeros after the user message only make the decompressed
		// data longer. The reader ignores them.
		msg := append((&UserHeader{UserMsgLen: 3}).Append(nil), "abc"...)
		announced, _, err := measureRead(bytes.NewReader(compressWithZeros(t, msg, size)), StreamFrame{})
		if err != want || announced > 2*size {
			t.Errorf("%d bytes: %d announced, %v", size, announced, err)
		}
	}
}

func TestCompressedStreamMemory(t *testing.T) {
	// The vector is only the header of a compressed message, which declares 32
	// MiB of data. The test appends this data. Zeros are not valid LZW data,
	// but hashicorp/memberlist reads all of them before it decompresses.
	v := loadVectors(t, "crashes")
	for i := range v {
		if v[i].Name != "compress_stream_buf_32mib" {
			continue
		}
		head, _ := v[i].Bytes()
		stream := io.MultiReader(bytes.NewReader(head), zeros(32<<20))
		announced, taken, err := measureRead(stream, StreamFrame{})
		if err == nil || announced > 80<<20 || taken > 180<<20 {
			t.Errorf("%d bytes announced, %d allocated, %v", announced, taken, err)
		}
		return
	}
	t.Error("vector not found")
}

// The memory for a message must be within the budget. If the budget is too
// small for the message, reading must fail.
func TestStreamBudget(t *testing.T) {
	k := mustKey(t, make([]byte, 16))
	over := errors.New("over budget")
	state := benchState(5000).Append(nil)
	for name, f := range map[string]*Frame{
		"plain": {}, "sealed": {Key: k, SealVersion: 1}, "compressed": {Compress: new(Compressor)},
	} {
		stream, err := f.AppendStream(nil, new(Nonce), state)
		if err != nil {
			t.Fatal(err)
		}
		frame := StreamFrame{}
		if f.Key != nil {
			frame.Keys = []*Key{mustKey(t, make([]byte, 32)), k} // with two keys, decryption needs a second buffer
		}
		announced, taken, err := measureRead(bytes.NewReader(stream), frame)
		// More bytes are allocated than announced. The LZW state,
		// errors and the reader itself are not announced. If a buffer
		// is replaced by a larger one, only the difference is
		// announced.
		if err != nil || taken > 2*announced+64<<10 || announced > 6*len(state) {
			t.Errorf("%s: %d bytes announced, %d allocated, %v", name, announced, taken, err)
		}
		for limit := 0; limit < announced; limit += announced / 9 {
			left := limit
			s := NewStreamReader(bytes.NewReader(stream), func(n int) error {
				if left -= n; left < 0 {
					return over
				}
				return nil
			})
			_, _, err := s.Next(frame)
			if err == nil {
				_, err = s.PushPull()
			}
			if !errors.Is(err, over) {
				t.Errorf("%s, budget of %d bytes: %v", name, limit, err)
			}
		}
	}
}

// A short row takes more memory after decoding than before. The memory of
// decoded rows must count toward the budget as well.
func TestShortRowsUseBudget(t *testing.T) {
	const n = 20_000
	// An array that contains only a name of 30 bytes. It has 32 bytes, the
	// minimum: see minAverageRow.
	shortest := append([]byte{0x91, 0xbe}, make([]byte, 30)...)
	stream := (&PushPullHeader{Nodes: n}).Append(nil)
	stream = append(stream, bytes.Repeat(shortest, n)...)
	over := errors.New("over")
	budget := 1 << 20
	s := NewStreamReader(bytes.NewReader(stream), func(grow int) error {
		if budget -= grow; budget < 0 {
			return over
		}
		return nil
	})
	if _, _, err := s.Next(StreamFrame{}); err != nil {
		t.Fatal(err)
	}
	if _, err := s.PushPull(); !errors.Is(err, over) {
		t.Error(err)
	}
}

func TestTooShortRowsAreRefused(t *testing.T) {
	// Nil, an empty map, an empty array, and an array that contains only a
	// name of 29 bytes. The last row is one byte shorter than
	// minAverageRow.
	for _, row := range [][]byte{{0xc0}, {0x80}, {0x90}, append([]byte{0x91, 0xbd}, make([]byte, 29)...)} {
		const n = 60_000
		stream := append((&PushPullHeader{Nodes: n}).Append(nil), bytes.Repeat(row, n)...)
		s := NewStreamReader(bytes.NewReader(stream), nil)
		if _, _, err := s.Next(StreamFrame{}); err != nil {
			t.Fatal(err)
		}
		before := allocated()
		if _, err := s.PushPull(); err != errShortRows {
			t.Errorf("rows of %d bytes: %v", len(row), err)
		}
		if cost := allocated() - before; cost > 512<<10 {
			t.Errorf("rows of %d bytes: %d bytes allocated", len(row), cost)
		}
	}
}

// countingRow is a Row that counts the bytes passed to all calls of DecodeNext.
type countingRow struct {
	Row
	passed int
}

func (c *countingRow) DecodeNext(b []byte) ([]byte, error) {
	c.passed += min(len(b), 5000) // a long string is skipped, so it does not take longer than a short one
	return c.Row.DecodeNext(b)
}

// TestSlowValueIsNotDecodedPerByte reads long rows that arrive byte by byte.
// The reader must not call DecodeNext after each byte.
func TestSlowValueIsNotDecodedPerByte(t *testing.T) {
	// These rows are arrays of two values: the name "n" and the address.
	long := append([]byte{0x92, 0xa1, 'n'}, 0xdb, 0, 0x03, 0, 0) // the address is a string of 0x30000 bytes
	long = append(long, make([]byte, 0x30000)...)
	elements := append([]byte{0x92, 0xa1, 'n'}, 0xdd, 0, 0x03, 0, 0) // the address is an array of 0x30000 numbers
	elements = append(elements, make([]byte, 0x30000)...)
	canonical := (&Row{Name: strings.Repeat("n", 1<<16), Meta: make([]byte, 1<<17)}).Append(nil)
	for name, b := range map[string][]byte{"a long string": long, "many elements": elements, "canonical": canonical} {
		s := NewStreamReader(iotest.OneByteReader(bytes.NewReader(b)), nil)
		c := new(countingRow)
		if err := s.readValue(c, maxValue); err != nil {
			t.Fatal(name, err)
		}
		if c.passed > 64*5000 { // 64 calls with 5000 or more bytes
			t.Errorf("%s: the decoder was called with %d bytes for a value of %d", name, c.passed, len(b))
		}
	}
}

// The stream in this test returns neither data nor an error.
func TestReaderWithoutProgress(t *testing.T) {
	s := NewStreamReader(readerFunc(func([]byte) (int, error) { return 0, nil }), nil)
	if _, err := s.Label(); !errors.Is(err, io.ErrNoProgress) {
		t.Error(err)
	}
	if _, _, err := s.Next(StreamFrame{}); !errors.Is(err, io.ErrNoProgress) {
		t.Error(err)
	}
}

// An io.Reader may return its last data together with io.EOF.
func TestDataReturnedWithError(t *testing.T) {
	stream := append((&UserHeader{UserMsgLen: 5}).Append(nil), "hello"...)
	s := NewStreamReader(iotest.DataErrReader(bytes.NewReader(stream)), nil)
	if label, err := s.Label(); label != "" || err != nil {
		t.Fatal(label, err)
	}
	if _, _, err := s.Next(StreamFrame{}); err != nil {
		t.Fatal(err)
	}
	if b, err := s.UserMessage(); err != nil || string(b) != "hello" {
		t.Errorf("%q, %v", b, err)
	}
	if _, _, err := s.Next(StreamFrame{}); err != io.EOF {
		t.Error(err)
	}
}

func TestEmptyStream(t *testing.T) {
	s := NewStreamReader(bytes.NewReader(nil), nil)
	if label, err := s.Label(); label != "" || err != nil {
		t.Errorf("%q, %v", label, err)
	}
	if _, _, err := s.Next(StreamFrame{}); err != io.EOF {
		t.Error(err)
	}
}

func TestStreamsCompressOnlyWhenShorter(t *testing.T) {
	// Random metadata does not compress, so the state is sent uncompressed.
	state := &State{Rows: make([]Row, 0, 500)}
	random := randomBytes(500 * 300)
	for i := range 500 {
		state.Rows = append(state.Rows, Row{Name: string(random[i*300 : i*300+8]), Meta: random[i*300 : (i+1)*300]})
	}
	f := Frame{Compress: new(Compressor)}
	msg := state.Append(nil)
	b, err := f.AppendStream(nil, nil, msg)
	if err != nil || !bytes.Equal(b, msg) {
		t.Errorf("incompressible state: %d bytes became %d, %v", len(msg), len(b), err)
	}
	msg = benchState(500).Append(nil)
	if b, err = f.AppendStream(nil, nil, msg); err != nil || len(b) > len(msg)/2 {
		t.Errorf("compressible state: %d bytes became %d, %v", len(msg), len(b), err)
	}
}

// TestEmptyEncryptedMessage encrypts an empty plaintext with both encryption
// versions. A reader with one or two keys must return an error.
func TestEmptyEncryptedMessage(t *testing.T) {
	k := mustKey(t, make([]byte, 16))
	for version := range uint8(2) {
		head := []byte{byte(TypeEncrypted), 0, 0, 0, byte(sealedSize(version, 0))}
		stream := endSeal(beginSeal(bytes.Clone(head), version, new(Nonce)), len(head), k, head)
		for _, keys := range [][]*Key{{k}, {mustKey(t, make([]byte, 32)), k}} {
			s := NewStreamReader(bytes.NewReader(stream), nil)
			if _, sealed, err := s.Next(StreamFrame{Keys: keys}); err != errSealNothing || sealed {
				t.Errorf("version %d, %d keys: %v", version, len(keys), err)
			}
		}
	}
}

// testPool is a Pool with one slice of rows and one buffer. Each may be nil.
type testPool struct {
	rows []Row
	text []byte
}

func (p *testPool) GetRows() []Row { return p.rows }

func (p *testPool) GetText() []byte {
	b := p.text
	p.text = nil
	return b
}

// The reader must use the rows of the pool if, and only if, the budget allows
// their memory.
func TestPooledRows(t *testing.T) {
	const pooled = 61 // a prime, so that no buffer has the size of these rows
	state := State{Rows: []Row{{Name: "a"}, {Name: "b"}}}
	stream := state.Append(nil)
	for _, allowed := range []bool{true, false} {
		refused := false
		s := NewStreamReader(bytes.NewReader(stream), func(n int) error {
			if n == pooled*rowSize && !allowed {
				refused = true
				return io.ErrShortBuffer
			}
			return nil
		})
		pool := testPool{rows: make([]Row, 0, pooled)}
		s.UsePool(&pool)
		if _, _, err := s.Next(StreamFrame{}); err != nil {
			t.Fatal(err)
		}
		got, err := s.PushPull()
		if err != nil || len(got.Rows) != 2 || got.Rows[1].Name != "b" {
			t.Fatalf("%+v, %v", got, err)
		}
		if used := &got.Rows[0] == &pool.rows[:1][0]; used != allowed || refused == allowed {
			t.Errorf("budget allows the pooled rows: %t, used: %t", allowed, used)
		}
	}
}

// repetitive returns n bytes that LZW and Snappy make shorter, but not more
// than five times shorter.
func repetitive(n int) []byte {
	words := randomBytes(4 << 10)
	for i := range words {
		words[i] &= 0x0f
	}
	r := rand.New(rand.NewPCG(1, 2))
	b := make([]byte, 0, n+12)
	for len(b) < n {
		at := r.IntN(len(words) - 12)
		b = append(b, words[at:at+12]...)
	}
	return b[:n]
}

// The reader must use the buffer of the pool if this buffer is large enough and
// within the budget. The rows then refer to the buffer. The user state must be
// somewhere else, because the application may keep it.
func TestPooledText(t *testing.T) {
	state := State{Rows: []Row{{Name: "a", Meta: repetitive(50_000)}, {Name: "b"}}, User: []byte("kept")}
	plain := state.Append(nil)
	for _, c := range []struct {
		name     string
		size     int         // of the buffer in the pool
		most     int         // largest allocation that the budget function allows
		used     bool        // the rows refer to the buffer
		compress *Compressor // nil: not compressed
	}{
		{"as large as the state", 64 << 10, 1 << 20, true, nil},
		{"too small", 6 << 10, 1 << 20, false, nil},
		{"over the budget", 512 << 10, 128 << 10, false, nil},
		{"LZW", 64 << 10, 1 << 20, true, new(Compressor)},
		{"LZW, too small", 6 << 10, 1 << 20, false, new(Compressor)},
		{"LZW, over the budget", 512 << 10, 128 << 10, false, new(Compressor)},
		{"snappy", 64 << 10, 1 << 20, true, &Compressor{Algorithm: Snappy}},
	} {
		stream := plain
		if c.compress != nil {
			stream, _ = (&Frame{Compress: c.compress}).AppendStream(nil, nil, plain)
			if Type(stream[0]) != TypeCompressed {
				t.Fatal(c.name, "the state is not compressed")
			}
		}
		s := NewStreamReader(bytes.NewReader(stream), func(n int) error {
			if n > c.most {
				return io.ErrShortBuffer
			}
			return nil
		})
		text := make([]byte, 0, c.size)
		pool := testPool{text: text}
		s.UsePool(&pool)
		if _, _, err := s.Next(StreamFrame{}); err != nil {
			t.Fatal(err)
		}
		got, err := s.PushPull()
		if err != nil || len(got.Rows) != 2 || got.Rows[1].Name != "b" || string(got.User) != "kept" {
			t.Fatalf("%s: %d rows, %q, %v", c.name, len(got.Rows), got.User, err)
		}
		if used := sameMemory(got.Text, text); c.used && !used || used && pool.text != nil {
			t.Errorf("%s: used: %t, still in the pool: %t", c.name, used, pool.text != nil)
		}
		clear(text[:c.size]) // this also changes all strings and slices that refer to the buffer
		if string(got.User) != "kept" {
			t.Errorf("%s: the user state aliases memory of the pool", c.name)
		}
		if (got.Rows[1].Name != "b") != c.used {
			t.Errorf("%s: the rows alias memory of the pool: %t, want %t", c.name, !c.used, c.used)
		}
	}
}

// The application may keep a user message. The message must therefore not be in
// memory of the pool, which later streams overwrite.
func TestUserMessageIsNotPooled(t *testing.T) {
	body := repetitive(50_000)
	msg := append((&UserHeader{UserMsgLen: len(body)}).Append(nil), body...)
	for _, algorithm := range []Algorithm{LZW, Snappy} {
		stream, err := (&Frame{Compress: &Compressor{Algorithm: algorithm}}).AppendStream(nil, nil, msg)
		if err != nil || Type(stream[0]) != TypeCompressed {
			t.Fatal(err)
		}
		pool := testPool{text: make([]byte, 0, 64<<10)}
		s := NewStreamReader(bytes.NewReader(stream), nil)
		s.UsePool(&pool)
		if _, _, err := s.Next(StreamFrame{}); err != nil {
			t.Fatal(err)
		}
		if got, err := s.UserMessage(); err != nil || !bytes.Equal(got, body) {
			t.Errorf("%d bytes, %v", len(got), err)
		}
		if pool.text == nil {
			t.Error("the message is in memory of the pool")
		}
	}
}

// If a value arrives in many pieces, reading it must not take much longer than
// if it arrives in one piece. The test has no fixed time limit, because the
// speed of computers differs.
func TestSplitValueIsScannedOnce(t *testing.T) {
	// A push/pull header with only one, unknown field. Its value is an
	// array of 1024 numbers, each inside 1000 nested arrays.
	b := []byte{byte(TypePushPull), 0x81, 0xa1, 'x', 0xdd, 0, 0, 4, 0}
	for range 1024 {
		b = append(append(b, bytes.Repeat([]byte{0x91}, 1000)...), 1)
	}
	// read returns the CPU time to read the value in pieces of size bytes.
	read := func(size int) time.Duration {
		s := NewStreamReader(chunks(b, size), nil)
		before := cputime.Used()
		if _, _, err := s.Next(StreamFrame{}); err != nil {
			t.Fatal(err)
		}
		if state, err := s.PushPull(); err != nil || len(state.Rows) != 0 {
			t.Fatalf("%v, %v", state, err)
		}
		return cputime.Used() - before
	}
	whole := read(len(b))
	if took := read(1000); took > 20*whole+100*time.Millisecond {
		t.Errorf("in pieces %v, in one piece %v", took, whole)
	}
}

// TestScannerResumes passes more and more of a value to a scanner. Each result
// must be the same as that of a new scanner, which starts at the first byte.
func TestScannerResumes(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		b := rapid.SliceOfN(rapid.Byte(), 1, 200).Draw(t, "bytes")
		var s scanner
		pending := []uint64{1}
		for n := 0; n <= len(b); n += rapid.IntRange(1, 9).Draw(t, "more") {
			wantAt, wantErr := valueSize(b[:n]) // uses a new scanner
			var err error
			pending, err = s.walk(b[:n], pending)
			if fmt.Sprint(err) != fmt.Sprint(wantErr) || s.at != wantAt {
				t.Fatalf("%x: resumed at %d: %v; new scanner at %d: %v", b[:n], s.at, err, wantAt, wantErr)
			}
			var got, want *Error
			if errors.As(err, &got) && errors.As(wantErr, &want) && got.Need != want.Need {
				t.Fatalf("%x: resumed, Need is %d; new scanner %d", b[:n], got.Need, want.Need)
			}
			if !errors.Is(err, ErrShort) {
				return
			}
		}
	})
}

// A ping over the size limit must be refused, even if it is much shorter when
// compressed.
func TestValueLimitInCompressedMessage(t *testing.T) {
	ping := Ping{Node: strings.Repeat("a", maxValue)}
	frame := Frame{Compress: new(Compressor)}
	stream, err := frame.AppendStream(nil, new(Nonce), ping.Append(nil))
	if err != nil || len(stream) >= maxValue {
		t.Fatalf("%d bytes, %v", len(stream), err)
	}
	r := NewStreamReader(bytes.NewReader(stream), nil)
	if _, _, err := r.Next(StreamFrame{}); err != nil {
		t.Fatal(err)
	}
	if err := r.Ping(&ping); !errors.Is(err, errValueLong) {
		t.Errorf("error %v, want %v", err, errValueLong)
	}
}
