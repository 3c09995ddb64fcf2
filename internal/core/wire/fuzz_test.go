package wire

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"reflect"
	"runtime"
	"runtime/metrics"
	"testing"
	"testing/iotest"

	"github.com/hashicorp/go-msgpack/v2/codec"
)

// referenceHandle has the default options of go-msgpack, which
// hashicorp/memberlist uses.
var referenceHandle = &codec.MsgpackHandle{}

// Pings as hashicorp/memberlist declares them. go-msgpack omits some of the
// fields if they are empty.
type (
	referencePing struct {
		SeqNo         uint32
		Node          string
		SourceAddr    []byte `codec:",omitempty"`
		SourcePort    uint16 `codec:",omitempty"`
		SourceNode    string `codec:",omitempty"`
		Watch         bool   `codec:"-"`
		AcksMessages  bool   `codec:"-"`
		OffersBundles bool   `codec:"-"`
	}
	referenceIndirectPing struct {
		SeqNo      uint32
		Target     []byte
		Port       uint16
		Node       string
		Nack       bool
		SourceAddr []byte `codec:",omitempty"`
		SourcePort uint16 `codec:",omitempty"`
		SourceNode string `codec:",omitempty"`
	}
)

// referenceForm converts m to the type that hashicorp/memberlist passes to
// go-msgpack.
func referenceForm(m message) any {
	switch m := m.(type) {
	case *Ping:
		return (*referencePing)(m)
	case *IndirectPing:
		return (*referenceIndirectPing)(m)
	default:
		return m
	}
}

// fuzzDecoder decodes arbitrary bytes as a message of one type, and compares
// the result with that of go-msgpack. head is the number of type bytes that
// Append writes before the body: 0 or 1.
func fuzzDecoder(f *testing.F, newMessage func() message, head int) {
	for _, seed := range seeds(f, newMessage, head) {
		f.Add(seed)
	}
	f.Fuzz(func(t *testing.T, b []byte) {
		ours, theirs := newMessage(), newMessage()
		original := bytes.Clone(b)
		rest, err := ours.DecodeNext(b)
		wantMaxAllocated(t, func() int {
			_, _ = newMessage().DecodeNext(b)
			return 256<<10 + 64*len(b)
		})
		if !bytes.Equal(b, original) {
			t.Fatal("decoding changed the input")
		}
		if errors.Is(err, errTimestamp) {
			return // go-msgpack allocates the declared length before it checks the timestamp
		}
		in := bytes.NewReader(b)
		theirErr := codec.NewDecoder(in, referenceHandle).Decode(theirs)
		if (err == nil) != (theirErr == nil) {
			t.Fatalf("our error: %v, go-msgpack's: %v", err, theirErr)
		}
		if err != nil {
			wantError(t, err)
			if !reflect.DeepEqual(ours, newMessage()) {
				t.Fatalf("a failed decode changed the message: %+v", ours)
			}
			wantShort(t, newMessage, b, err)
			return
		}
		withExtensions := ours.Append(nil)
		if again := newMessage(); !decodesAll(again, withExtensions[head:]) || !bytes.Equal(again.Append(nil), withExtensions) {
			t.Fatalf("%+v becomes %+v", ours, again)
		}
		dropExtensions(ours)
		if diff := difference(theirs, ours); diff != "" {
			t.Fatal("difference to go-msgpack:", diff)
		}
		if len(rest) != in.Len() {
			t.Fatalf("%d bytes remain, %d with go-msgpack", len(rest), in.Len())
		}
		wantRoundTrip(t, newMessage, ours, head)
	})
}

// wantMaxAllocated checks that f allocates at most limit bytes. f returns the
// limit. This is faster than allocated. But the runtime can count earlier
// allocations during f, and the fuzzing engine allocates memory, too. So the
// test fails only if the limit is exceeded in each of five attempts.
func wantMaxAllocated(t *testing.T, f func() (limit int)) {
	t.Helper()
	sample := []metrics.Sample{{Name: "/gc/heap/allocs:bytes"}}
	var n, limit int
	for range 5 {
		metrics.Read(sample)
		before := sample[0].Value.Uint64()
		limit = f()
		metrics.Read(sample)
		if n = int(sample[0].Value.Uint64() - before); n <= limit {
			return
		}
	}
	t.Fatalf("%d bytes were allocated, want at most %d", n, limit)
}

// allocated returns the number of heap bytes that the process has allocated
// since its start.
func allocated() uint64 {
	var stats runtime.MemStats
	runtime.ReadMemStats(&stats)
	return stats.TotalAlloc
}

// wantShort checks that the error wraps ErrShort if and only if more data could
// complete the value.
func wantShort(t *testing.T, newMessage func() message, b []byte, err error) {
	t.Helper()
	var e *Error
	if !errors.As(err, &e) || !errors.Is(err, ErrShort) {
		// The value is invalid, so it must stay invalid with more data.
		if _, err := newMessage().DecodeNext(append(bytes.Clone(b), make([]byte, 64)...)); err == nil || errors.Is(err, ErrShort) {
			t.Fatalf("more bytes change the error to %v", err)
		}
		return
	}
	// Fewer bytes than Need must not complete the value.
	if e.Need > 1 && e.Need < 1<<16 {
		more := append(bytes.Clone(b), make([]byte, e.Need-1)...)
		if _, err := newMessage().DecodeNext(more); err == nil {
			t.Fatalf("Need is %d, but one byte less completes the value", e.Need)
		}
	}
}

// wantRoundTrip checks that Append and go-msgpack encode m in the same way, and
// that decoding returns an equal message.
func wantRoundTrip(t testing.TB, newMessage func() message, m message, head int) {
	t.Helper()
	encoded := m.Append([]byte("before"))
	if !bytes.HasPrefix(encoded, []byte("before")) {
		t.Fatal("Append overwrote the existing bytes")
	}
	body := encoded[len("before")+head:]
	if want := encodeReference(t, m); string(body) != want {
		t.Fatalf("encoded\n%x, go-msgpack encodes\n%x", body, want)
	}
	again := newMessage()
	rest, err := again.DecodeNext(append(body, "rest"...))
	if err != nil || string(rest) != "rest" {
		t.Fatalf("decoding the encoded message: rest %q, error %v", rest, err)
	}
	if diff := difference(withoutEmptySource(m), again); diff != "" {
		t.Fatal("decoded message differs:", diff)
	}
}

// encodeReference returns m as go-msgpack encodes it.
func encodeReference(t interface{ Fatal(...any) }, m message) string {
	var b []byte
	if err := codec.NewEncoderBytes(&b, referenceHandle).Encode(referenceForm(m)); err != nil {
		t.Fatal(err)
	}
	return string(b)
}

// difference describes how two values differ, or returns "". A nil slice is not
// equal to an empty one.
func difference(want, got any) string {
	if reflect.DeepEqual(want, got) {
		return ""
	}
	return fmt.Sprintf("got %+v, want %+v", got, want)
}

// withoutEmptySource returns m as it is after encoding and decoding. An empty
// SourceAddr is not encoded, so it becomes nil.
func withoutEmptySource(m message) message {
	switch m := m.(type) {
	case *Ping:
		c := *m
		if len(c.SourceAddr) == 0 {
			c.SourceAddr = nil
		}
		return &c
	case *IndirectPing:
		c := *m
		if len(c.SourceAddr) == 0 {
			c.SourceAddr = nil
		}
		return &c
	default:
		return m
	}
}

// seeds returns the bodies of typical messages of one type and of all short
// vectors. The vectors include messages of other types, to test unknown fields.
func seeds(f *testing.F, newMessage func() message, head int) [][]byte {
	var all [][]byte
	for _, file := range []string{"messages_packet", "messages_stream", "msgpack_decode", "msgpack_encode", "pushpull"} {
		for _, v := range loadVectors(f, file) {
			if b, complete := v.Bytes(); complete && len(b) > 1 && len(b) < 1024 {
				all = append(all, b[1:])
			}
		}
	}
	zero := newMessage()
	for _, c := range benchMessages {
		if reflect.TypeOf(c.m) == reflect.TypeOf(zero) {
			all = append(all, c.m.Append(nil)[head:])
		}
	}
	return append(all, zero.Append(nil)[head:])
}

func FuzzPing(f *testing.F)         { fuzzDecoder(f, func() message { return new(Ping) }, 1) }
func FuzzIndirectPing(f *testing.F) { fuzzDecoder(f, func() message { return new(IndirectPing) }, 1) }
func FuzzAck(f *testing.F)          { fuzzDecoder(f, func() message { return new(Ack) }, 1) }
func FuzzNack(f *testing.F)         { fuzzDecoder(f, func() message { return new(Nack) }, 1) }
func FuzzSuspect(f *testing.F)      { fuzzDecoder(f, func() message { return new(Suspect) }, 1) }
func FuzzDead(f *testing.F)         { fuzzDecoder(f, func() message { return new(Dead) }, 1) }
func FuzzAlive(f *testing.F)        { fuzzDecoder(f, func() message { return new(Alive) }, 1) }
func FuzzPushPullHeader(f *testing.F) {
	fuzzDecoder(f, func() message { return new(PushPullHeader) }, 1)
}
func FuzzRow(f *testing.F)        { fuzzDecoder(f, func() message { return new(Row) }, 0) }
func FuzzUserHeader(f *testing.F) { fuzzDecoder(f, func() message { return new(UserHeader) }, 1) }
func FuzzCompressed(f *testing.F) { fuzzDecoder(f, func() message { return new(Compressed) }, 1) }
func FuzzErrorReply(f *testing.F) { fuzzDecoder(f, func() message { return new(ErrorReply) }, 1) }

// fuzzSeeds adds the vectors of one kind, packet or stream, to the seeds of a
// fuzz target. The second argument of the target is a set of options, one per
// bit. Each vector is added twice: without options, and with options 1 and 2.
func fuzzSeeds(f *testing.F, kind string) {
	for _, file := range frameFiles {
		for _, v := range loadVectors(f, file) {
			if b, complete := v.Bytes(); complete && v.Kind == kind && len(b) < 5000 {
				f.Add(b, byte(0))
				f.Add(b, byte(1|2))
			}
		}
	}
}

// wantReasonIfError checks that err is nil, or an Error with layer and reason.
func wantReasonIfError(t *testing.T, err error) {
	t.Helper()
	var e *Error
	if err != nil && (!errors.As(err, &e) || e.Layer == 0 || e.Reason == "") {
		t.Fatalf("%#v is not a complete *Error", err)
	}
}

// FuzzOpenPacket opens arbitrary bytes. The bits of options mean:
//   - 1: the Opener has a label
//   - 2: the Opener has keys
//   - 4: the bytes are first wrapped in a Frame with this label and key
//   - 8: the encryption version is 1, not 0
//   - 16: Opener.Verify is not set
//   - 32: Opener.SkipLabel is set
func FuzzOpenPacket(f *testing.F) {
	fuzzSeeds(f, "packet")
	f.Add(snappyMessage(f, bytes.Repeat(user("hello"), 50)), byte(0))
	key, other := mustKey(f, make([]byte, 16)), mustKey(f, make([]byte, 32))
	o := new(Opener)
	f.Fuzz(func(t *testing.T, b []byte, options byte) {
		if len(b) > 64<<10 {
			return
		}
		frame := Frame{SealVersion: options >> 3 & 1}
		o.Label, o.Verify, o.SkipLabel = "", options&16 == 0, options&32 != 0
		var keys []*Key
		if options&1 != 0 {
			o.Label, frame.Label = "blue", "blue"
		}
		if options&2 != 0 {
			keys, frame.Key = []*Key{other, key}, key
		}
		packet := b
		if options&4 != 0 && len(b) > 0 {
			var err error
			if packet, err = frame.AppendPacket(nil, new(Nonce), [][]byte{b}); err != nil {
				t.Fatal(err)
			}
		}
		original := bytes.Clone(packet)
		got, err := o.Open(packet, keys)
		wantMaxAllocated(t, func() int {
			_, _ = o.Open(packet, keys)
			return 1 << 20
		})
		if !bytes.Equal(packet, original) {
			t.Fatal("Open modified the packet")
		}
		wantReasonIfError(t, err)
		// Dropped messages require an error. Without them, an error means that
		// the whole packet was refused.
		if err == nil && got.Dropped > 0 || err != nil && got.Dropped == 0 && len(got.Messages) > 0 {
			t.Fatalf("%d messages, %d dropped, %v", len(got.Messages), got.Dropped, err)
		}
		wantFewSteps(t, o, got, len(packet))
		wantPacketRoundTrip(t, got.Messages)
	})
}

// wantFewSteps checks that a packet of size bytes causes little work. It limits
// the number of examined messages, which are called steps, and the number and
// total size of the messages in the result.
func wantFewSteps(t *testing.T, o *Opener, got Opened, size int) {
	t.Helper()
	// A step is the whole packet, a part of a compound message, or the content
	// of a compressed message.
	if o.steps > 1+maxTotalParts+maxCompressions {
		t.Fatalf("a packet of %d bytes took %d steps", size, o.steps)
	}
	bytes := 0
	for _, m := range got.Messages {
		bytes += 1 + len(m.Body)
	}
	if len(got.Messages) > maxTotalParts || bytes > size+minInflated {
		t.Fatalf("a packet of %d bytes has %d messages of %d bytes", size, len(got.Messages), bytes)
	}
}

// FuzzScanner scans a msgpack value that arrives in pieces. The first piece is
// empty, and the others have 1 + extra bytes. Each step of the scanner must
// consume at least a byte or reach the end of a piece, so that no byte is
// scanned twice.
func FuzzScanner(f *testing.F) {
	for _, file := range []string{"msgpack_decode", "malformed_stream", "pushpull"} {
		for _, v := range loadVectors(f, file) {
			if b, complete := v.Bytes(); complete && len(b) > 1 && len(b) < 5000 {
				f.Add(b[1:], byte(7))
			}
		}
	}
	f.Fuzz(func(t *testing.T, b []byte, extra byte) {
		size, wantErr := valueSize(b) // scans the value at once
		var s scanner
		pending, pieces := []uint64{1}, 0 // pending: see scanner.walk
		var err error
		for n := 0; ; n = min(len(b), n+1+int(extra)) {
			pending, err = s.walk(b[:n], pending)
			pieces++
			if !errors.Is(err, ErrShort) || n == len(b) {
				break
			}
		}
		if (err == nil) != (wantErr == nil) || s.at != size {
			t.Fatalf("in pieces: %d bytes, %v; at once: %d bytes, %v", s.at, err, size, wantErr)
		}
		if s.steps > len(b)+pieces {
			t.Fatalf("%d steps for %d bytes in %d pieces", s.steps, len(b), pieces)
		}
	})
}

// wantPacketRoundTrip sends messages in a new packet and opens it. The result
// must be the same messages.
func wantPacketRoundTrip(t *testing.T, messages []Message) {
	t.Helper()
	if len(messages) == 0 || len(messages) > MaxParts {
		return
	}
	var msgs [][]byte
	for _, m := range messages {
		msgs = append(msgs, append([]byte{byte(m.Type)}, m.Body...))
		if len(m.Body) >= MaxPartSize {
			return
		}
	}
	f := Frame{Checksum: true, Compress: new(Compressor)}
	packet, err := f.AppendPacket(nil, nil, msgs)
	if err != nil {
		t.Fatal(err)
	}
	o := Opener{MaxInflated: 1 << 20}
	again, err := o.Open(packet, nil)
	if err != nil || len(again.Messages) != len(msgs) {
		t.Fatalf("%d messages, %v", len(again.Messages), err)
	}
	for i, m := range again.Messages {
		if m.Type != Type(msgs[i][0]) || !bytes.Equal(m.Body, msgs[i][1:]) {
			t.Fatalf("message %d differs after packing and opening", i)
		}
	}
}

// FuzzStream reads arbitrary bytes as a stream, at once and byte by byte. The
// bits of options mean:
//   - 1: the reader has a key
//   - 2: the bytes are first encrypted
//   - 4: StreamFrame.Verify is set
//   - 128: the encryption version is 1, not 0
func FuzzStream(f *testing.F) {
	fuzzSeeds(f, "stream")
	acked := (&UserHeader{UserMsgLen: 5, ID: 1 << 63}).Append(nil)
	acked[0] = byte(TypeAckedUser)
	f.Add(append(acked, "hello"...), byte(0))
	f.Add(onStream(bundleOf([]byte("hello"), nil)), byte(3))
	f.Add(BundleAck{Forwards: true}.Append(nil), byte(0))
	f.Add((&State{Features: FeaturePart, User: []byte("state")}).Append(nil), byte(1))
	f.Add(snappyMessage(f, append((&UserHeader{UserMsgLen: 500}).Append(nil), make([]byte, 500)...)), byte(0))
	key := mustKey(f, make([]byte, 16))
	f.Fuzz(func(t *testing.T, b []byte, options byte) {
		var frame StreamFrame
		if options&1 != 0 {
			frame = StreamFrame{Keys: []*Key{key}, Verify: options&4 != 0}
		}
		if options&2 != 0 && len(b) > 0 {
			var err error
			seal := Frame{Key: key, SealVersion: options >> 7}
			if b, err = seal.AppendStream(nil, new(Nonce), b); err != nil {
				t.Fatal(err)
			}
		}
		var typ Type
		var msg []byte
		var err error
		wantMaxAllocated(t, func() int {
			announced := 0 // bytes for which the reader has called budget
			budget := func(n int) error {
				announced += n
				return nil
			}
			typ, msg, err = readFirst(NewStreamReader(bytes.NewReader(bytes.Clone(b)), budget), frame)
			// The limit includes the memory that readFirst needs to
			// encode the message again.
			return 2*announced + 128*len(b) + 1<<20
		})
		wantReasonIfError(t, ignoreEOF(err))
		byByte := NewStreamReader(iotest.OneByteReader(bytes.NewReader(b)), nil)
		byByte.UsePool(&testPool{text: make([]byte, 0, 64<<10)})
		byByte.AllowAhead(func(int) bool { return len(b)%2 == 0 }) // test both results
		typ2, msg2, err2 := readFirst(byByte, frame)
		// The errors may differ: byte by byte, an invalid value is
		// detected only when its declared length has arrived.
		if typ2 != typ || !bytes.Equal(msg2, msg) || (err == nil) != (err2 == nil) {
			t.Fatalf("at once: %s of %d bytes, %v; byte by byte: %s of %d bytes, %v", typ, len(msg), err, typ2, len(msg2), err2)
		}
		if err != nil {
			return
		}
		again, msg2, err := readFirst(NewStreamReader(bytes.NewReader(msg), nil), StreamFrame{})
		if err != nil || again != typ || !bytes.Equal(msg2, msg) {
			t.Fatalf("%s of %d bytes; after encoding and reading again: %s of %d bytes, %v", typ, len(msg), again, len(msg2), err)
		}
	})
}

// readFirst reads the label and the first message of a stream. It encodes the
// message again and returns the result.
func readFirst(s *StreamReader, f StreamFrame) (Type, []byte, error) {
	if _, err := s.Label(); err != nil {
		return 0, nil, err
	}
	typ, _, err := s.Next(f)
	if err != nil {
		return 0, nil, err
	}
	msg, err := readMessage(s, typ)
	return typ, msg, err
}

func ignoreEOF(err error) error {
	if err == io.EOF {
		return nil
	}
	return err
}

// FuzzCompound parses arbitrary bytes as the body of a compound message, and
// encodes the parts again.
func FuzzCompound(f *testing.F) {
	f.Add([]byte{2, 0, 1, 0, 2, 8, 8, 8})       // 2 parts of 1 and 2 bytes
	f.Add([]byte{3, 0, 1, 0, 9, 0, 1, 8, 8, 8}) // 3 parts; the second one is truncated
	f.Fuzz(func(t *testing.T, body []byte) {
		p, err := parseCompound(body)
		if err != nil {
			wantReasonIfError(t, err)
			return
		}
		count := p.left()
		if count != int(body[0]) {
			t.Fatalf("%d parts, header declares %d", count, body[0])
		}
		var msgs [][]byte
		for part, ok := p.next(); ok; part, ok = p.next() {
			msgs = append(msgs, part)
		}
		if len(msgs)+p.left() != count {
			t.Fatalf("%d parts read, %d left, want a total of %d", len(msgs), p.left(), count)
		}
		if p.left() > 0 || count == 0 {
			return
		}
		again, err := appendCompound(nil, msgs)
		if err != nil || !bytes.HasPrefix(body, again[1:]) {
			t.Fatalf("%x, encoded again %x, %v", body, again, err)
		}
	})
}

// FuzzInflate decompresses arbitrary bytes, and then compresses them with both
// algorithms.
func FuzzInflate(f *testing.F) {
	for _, msg := range [][]byte{user("hello hello hello"), randomBytes(300), longMessage()[:20000]} {
		var c Compressed
		if err := c.Decode(mustCompress(f, msg)[1:]); err != nil {
			f.Fatal(err)
		}
		f.Add(c.Buf)
	}
	var reused inflater // an earlier input must not affect the result of a later one
	f.Fuzz(func(t *testing.T, b []byte) {
		const limit, prefix = 100_000, "prefix" // prefix is in the buffer before the result
		var got []byte
		var err error
		wantMaxAllocated(t, func() int {
			got, err = reused.appendInflated([]byte(prefix), b, limit, nil)
			return 1 << 20
		})
		size := len(got) - len(prefix)
		if !bytes.HasPrefix(got, []byte(prefix)) || size > limit || err != nil && size > 0 {
			t.Fatalf("decompressed %d bytes, %v", size, err)
		}
		wantReasonIfError(t, err)
		if fresh, freshErr := new(inflater).appendInflated(nil, b, limit, nil); err != freshErr || !bytes.Equal(got[len(prefix):], fresh) {
			t.Fatalf("reused inflater: %d bytes, %v; new one: %d bytes, %v", size, err, len(fresh), freshErr)
		}
		// Also use b as a message to compress.
		for _, algorithm := range []Algorithm{LZW, Snappy} {
			half := len(b) / 2
			m, ok := (&Compressor{Algorithm: algorithm}).compress(b[:half], b[half:])
			if !ok {
				continue
			}
			again, err := m.appendContent(nil, &reused, len(b), nil)
			if err != nil || !bytes.Equal(again, b) {
				t.Fatal(algorithm, err)
			}
			if first := m.firstByte(); len(m.Buf) >= 16 && first != b[0] {
				t.Fatalf("algorithm %d: the first byte is %d, want %d", algorithm, first, b[0])
			}
		}
	})
}

// FuzzSeal encrypts and decrypts a plaintext with the key raw. aad is
// additional data that is authenticated but not encrypted. options selects the
// encryption version, the nonce, and the bit that is flipped to test the
// authentication.
func FuzzSeal(f *testing.F) {
	f.Add([]byte("plain text"), []byte("label"), []byte("0123456789abcdef"), byte(1))
	f.Add([]byte{}, []byte{}, make([]byte, 32), byte(0))
	other := mustKey(f, make([]byte, 24))
	f.Fuzz(func(t *testing.T, plain, aad, raw []byte, options byte) {
		k, err := NewKey(raw)
		if err != nil {
			return
		}
		nonce := Nonce(bytes.Repeat([]byte{options}, nonceSize))
		const before = "before" // in the buffer before the encrypted message
		b := append(beginSeal([]byte(before), options&1, &nonce), plain...)
		b = endSeal(b, len(before), k, aad)
		sealed := b[len(before):]
		if string(b[:len(before)]) != before || len(sealed) != sealedSize(options&1, len(plain)) {
			t.Fatalf("%d bytes of plaintext became %d bytes", len(plain), len(sealed))
		}
		for _, keys := range [][]*Key{{k}, {other, k}, {k, other}} {
			got, err := openSeal(nil, sealed, aad, keys)
			if err != nil || !bytes.Equal(got, plain) {
				t.Fatalf("%x, %v", got, err)
			}
		}
		changed := bytes.Clone(sealed)
		flip := 1 + int(options)%(len(changed)-1) // not the first byte: the version is not authenticated
		changed[flip] ^= 1 << (options % 8)
		if _, err := openSeal(nil, changed, aad, []*Key{other, k}); err == nil {
			t.Fatal("decrypted a message with a flipped bit")
		}
		if _, err := openSeal(nil, sealed, append(bytes.Clone(aad), 'x'), []*Key{k}); err != errSealKey {
			t.Fatal("decrypted with different additional data:", err)
		}
		// Bytes that are not encrypted must not cause a panic.
		_, err = openSeal(nil, plain, aad, []*Key{k})
		wantReasonIfError(t, err)
		// Decrypt in place: the plaintext overwrites the ciphertext.
		got, err := openSeal(sealed[1+nonceSize:][:0], sealed, aad, []*Key{k})
		if err != nil || !bytes.Equal(got, plain) {
			t.Fatalf("in place: %x, %v", got, err)
		}
	})
}
