package wire

import (
	"errors"
	"math"
	"reflect"
	"strings"
	"testing"

	"pgregory.net/rapid"
)

// message is implemented by all messages.
type message interface {
	Append(b []byte) []byte
	DecodeNext(b []byte) (rest []byte, err error)
}

// benchMessages are typical messages of a cluster.
var benchMessages = []struct {
	name string
	m    message
	head int // number of type bytes before the body: 0 or 1
}{
	{"ping", &Ping{SeqNo: 70000, Node: "node-0042", SourceAddr: []byte{10, 0, 0, 1}, SourcePort: 7946, SourceNode: "node-0001"}, 1},
	{"indirect ping", &IndirectPing{SeqNo: 70000, Target: []byte{10, 0, 0, 2}, Port: 7946, Node: "node-0042", Nack: true, SourceAddr: []byte{10, 0, 0, 1}, SourcePort: 7946, SourceNode: "node-0001"}, 1},
	{"ack", &Ack{SeqNo: 70000}, 1},
	{"nack", &Nack{SeqNo: 70000}, 1},
	{"suspect", &Suspect{Incarnation: 12, Node: "node-0042", From: "node-0001"}, 1},
	{"dead", &Dead{Incarnation: 12, Node: "node-0042", From: "node-0001"}, 1},
	{"alive", &Alive{Incarnation: 12, Node: "node-0042", Addr: []byte{10, 0, 0, 2}, Port: 7946, Meta: []byte("role=web"), Vsn: usualVersions}, 1},
	{"alive with another member", &Alive{Incarnation: 12, Node: "node-0042", Addr: []byte{10, 0, 0, 2}, Port: 7946, Vsn: usualVersions, Via: []byte{10, 0, 0, 3, 31, 10}}, 1},
	{"alive with a zone", &Alive{Incarnation: 12, Node: "node-0042", Addr: []byte{10, 0, 0, 2}, Port: 7946, Vsn: usualVersions, Zone: "eu-1a"}, 1},
	{"row with a zone", &Row{Name: "node-0042", Addr: []byte{10, 0, 0, 2}, Port: 7946, Incarnation: 12, Vsn: usualVersions, Zone: "eu-1a"}, 0},
	{"ack with a coordinate", &Ack{SeqNo: 7, Coordinate: make([]byte, 13)}, 1},
	{"ack that agrees to a watch", &Ack{SeqNo: 7, Watch: true}, 1},
	{"ping that asks about acknowledgements", &Ping{SeqNo: 7, AcksMessages: true}, 1},
	{"ack that promises acknowledgements", &Ack{SeqNo: 7, AcksMessages: true}, 1},
	{"ping that asks for a watch", &Ping{SeqNo: 7, Node: "node-0042", Watch: true}, 1},
	{"dead after a crash", &Dead{Incarnation: 12, Node: "node-0042", From: "node-0007", Crashed: true}, 1},
	{"header", &PushPullHeader{Nodes: 10000, UserStateLen: 300, Join: true}, 1},
	{"row", &Row{Name: "node-0042", Addr: []byte{10, 0, 0, 2}, Port: 7946, Meta: []byte("role=web"), Incarnation: 12, State: 1, Vsn: usualVersions}, 0},
	{"user header", &UserHeader{UserMsgLen: 1024}, 1},
	{"header with features", &PushPullHeader{Nodes: 10000, UserStateLen: 300, Features: FeatureAck}, 1},
	{"user header with an ID", &UserHeader{UserMsgLen: 1024, ID: 1 << 63}, 1},
	{"compressed", &Compressed{Buf: make([]byte, 300)}, 1},
	{"error", &ErrorReply{Error: "too busy for another exchange"}, 1},
}

func BenchmarkAppend(b *testing.B) {
	for _, c := range benchMessages {
		b.Run(c.name, func(b *testing.B) {
			b.ReportAllocs()
			buf := make([]byte, 0, 1024)
			for b.Loop() {
				buf = c.m.Append(buf[:0])
			}
		})
	}
}

func BenchmarkDecode(b *testing.B) {
	for _, c := range benchMessages {
		b.Run(c.name, func(b *testing.B) {
			b.ReportAllocs()
			body := c.m.Append(nil)[c.head:]
			for b.Loop() {
				if _, err := c.m.DecodeNext(body); err != nil {
					b.Fatal(err)
				}
			}
		})
	}
}

// BenchmarkDecodeGeneric decodes a message in a form that members do not send.
// Such messages are decoded by decodeGeneric, which is slower.
func BenchmarkDecodeGeneric(b *testing.B) {
	b.ReportAllocs()
	body := []byte("\x92\xcd\x01\x2c\xa5alpha") // a ping as an array
	var m Ping
	for b.Loop() {
		if err := m.Decode(body); err != nil {
			b.Fatal(err)
		}
	}
}

// wide is 1 if an int has 64 bits, otherwise 0. MaxInt32 + wide therefore never
// overflows an int.
const wide = math.MaxInt >> 62

// Lengths and numbers around the boundaries of the msgpack formats.
var (
	edgeLengths = []int{0, 1, 4, 6, 16, 31, 32, 255, 256, 65535, 65536}
	edgeNumbers = []uint32{0, 1, 127, 128, 255, 256, 32767, 32768, 65535, 65536, math.MaxInt32, math.MaxInt32 + 1, math.MaxUint32}
	edgeInts    = []int{
		0, 1, 127, 128, 255, 256, 32767, 32768, 65535, 65536, math.MaxInt32, math.MaxInt32 + wide, math.MaxInt,
		-1, -32, -33, -128, -129, -32768, -32769, math.MinInt32, math.MinInt32 - wide, math.MinInt,
	}
)

// generator generates random fields and prefers boundary values.
type generator struct{ *rapid.T }

func (d generator) bytes(name string) []byte {
	if rapid.Bool().Draw(d.T, name+" nil") {
		return nil
	}
	n := rapid.OneOf(rapid.SampledFrom(edgeLengths), rapid.IntRange(0, 40)).Draw(d.T, name+" length")
	fill := rapid.Byte().Draw(d.T, name+" fill")
	b := make([]byte, n)
	for i := range b {
		b[i] = fill + byte(i)
	}
	return b
}

func (d generator) text(name string) string { return string(d.bytes(name)) }

func (d generator) uint32(name string) uint32 {
	return rapid.OneOf(rapid.SampledFrom(edgeNumbers), rapid.Uint32()).Draw(d.T, name)
}

func (d generator) uint16(name string) uint16 {
	return rapid.OneOf(rapid.SampledFrom([]uint16{0, 127, 128, 255, 256, 65535}), rapid.Uint16()).Draw(d.T, name)
}

func (d generator) int(name string) int {
	return rapid.OneOf(rapid.SampledFrom(edgeInts), rapid.Int()).Draw(d.T, name)
}

func (d generator) bool(name string) bool { return rapid.Bool().Draw(d.T, name) }

// codecs contains, for each type of message, a function that generates random
// messages.
var codecs = []struct {
	name string
	head int // number of type bytes before the body: 0 or 1
	new  func() message
	draw func(d generator) message
}{
	{"ping", 1, func() message { return new(Ping) }, func(d generator) message {
		return &Ping{SeqNo: d.uint32("SeqNo"), Node: d.text("Node"), SourceAddr: d.bytes("SourceAddr"), SourcePort: d.uint16("SourcePort"), SourceNode: d.text("SourceNode")}
	}},
	{"indirect ping", 1, func() message { return new(IndirectPing) }, func(d generator) message {
		return &IndirectPing{
			SeqNo: d.uint32("SeqNo"), Target: d.bytes("Target"), Port: d.uint16("Port"), Node: d.text("Node"), Nack: d.bool("Nack"),
			SourceAddr: d.bytes("SourceAddr"), SourcePort: d.uint16("SourcePort"), SourceNode: d.text("SourceNode"),
		}
	}},
	{"ack", 1, func() message { return new(Ack) }, func(d generator) message {
		return &Ack{SeqNo: d.uint32("SeqNo"), Payload: d.bytes("Payload")}
	}},
	{"nack", 1, func() message { return new(Nack) }, func(d generator) message {
		return &Nack{SeqNo: d.uint32("SeqNo")}
	}},
	{"suspect", 1, func() message { return new(Suspect) }, func(d generator) message {
		return &Suspect{Incarnation: d.uint32("Incarnation"), Node: d.text("Node"), From: d.text("From")}
	}},
	{"dead", 1, func() message { return new(Dead) }, func(d generator) message {
		return &Dead{Incarnation: d.uint32("Incarnation"), Node: d.text("Node"), From: d.text("From")}
	}},
	{"alive", 1, func() message { return new(Alive) }, func(d generator) message {
		return &Alive{Incarnation: d.uint32("Incarnation"), Node: d.text("Node"), Addr: d.bytes("Addr"), Port: d.uint16("Port"), Meta: d.bytes("Meta"), Vsn: d.bytes("Vsn")}
	}},
	{"header", 1, func() message { return new(PushPullHeader) }, func(d generator) message {
		return &PushPullHeader{Nodes: d.int("Nodes"), UserStateLen: d.int("UserStateLen"), Join: d.bool("Join"), Features: Features(d.uint32("Features")), Founded: d.uint32("Founded")}
	}},
	{"row", 0, func() message { return new(Row) }, func(d generator) message {
		return &Row{
			Name: d.text("Name"), Addr: d.bytes("Addr"), Port: d.uint16("Port"), Meta: d.bytes("Meta"),
			Incarnation: d.uint32("Incarnation"), State: d.int("State"), Vsn: d.bytes("Vsn"),
		}
	}},
	{"user header", 1, func() message { return new(UserHeader) }, func(d generator) message {
		return &UserHeader{UserMsgLen: d.int("UserMsgLen"), ID: rapid.Uint64().Draw(d.T, "ID")}
	}},
	{"compressed", 1, func() message { return new(Compressed) }, func(d generator) message {
		return &Compressed{Algo: Algorithm(rapid.Byte().Draw(d.T, "Algo")), Buf: d.bytes("Buf")}
	}},
	{"error", 1, func() message { return new(ErrorReply) }, func(d generator) message {
		return &ErrorReply{Error: d.text("Error")}
	}},
}

func TestEncodingMatchesGoMsgpack(t *testing.T) {
	for _, c := range codecs {
		t.Run(c.name, rapid.MakeCheck(func(t *rapid.T) {
			m := c.draw(generator{t})
			body := m.Append(nil)[c.head:]
			if want := encodeReference(t, m); string(body) != want {
				t.Fatalf("encoded\n%x, go-msgpack encodes\n%x", body, want)
			}
			again := c.new()
			rest, err := again.DecodeNext(append(body, "rest"...))
			if err != nil || string(rest) != "rest" {
				t.Fatalf("rest %q, error %v", rest, err)
			}
			if diff := difference(withoutEmptySource(m), again); diff != "" {
				t.Fatal(diff)
			}
		}))
	}
}

func TestCodecDoesNotAllocate(t *testing.T) {
	for _, c := range benchMessages {
		body := c.m.Append(nil)[c.head:]
		buf := make([]byte, 0, 1024)
		if n := testing.AllocsPerRun(100, func() {
			if _, err := c.m.DecodeNext(body); err != nil {
				t.Fatal(err)
			}
			buf = c.m.Append(buf[:0])
		}); n != 0 {
			t.Errorf("%s: %v allocations", c.name, n)
		}
	}
	ping := benchMessages[0].m.Append(nil)[1:]
	if n := testing.AllocsPerRun(100, func() {
		var m Ping // stays on the stack
		if m.Decode(ping) != nil {
			t.Fatal("valid ping refused")
		}
	}); n != 0 {
		t.Errorf("decoding into a ping on the stack: %v allocations", n)
	}
}

// Each message declares a length that is much larger than its data. Decoding
// must fail without allocating memory of this length.
func TestDeclaredLengthsAllocateNothing(t *testing.T) {
	for name, body := range map[string]string{
		"a raw32 of 4 GiB":          "\x81\xa7Payload\xdb\xff\xff\xff\xff",
		"a raw32 of 32 MiB":         "\x81\xa7Payload\xdb\x02\x00\x00\x00",
		"a bin32 of 4 GiB":          "\x81\xa7Payload\xc6\xff\xff\xff\xff",
		"an array32 of 4 Gi bytes":  "\x81\xa7Payload\xdd\xff\xff\xff\xff\x01\x02",
		"a map32 of 4 Gi fields":    "\xdf\xff\xff\xff\xff\xa7Payload",
		"an unknown ext32 of 4 GiB": "\x81\xa1x\xc9\xff\xff\xff\xff\x05",
		"a timestamp of 4 GiB":      "\x81\xa1x\xc9\xff\xff\xff\xff\xff",
		"a key of 4 GiB":            "\x81\xdb\xff\xff\xff\xffa",
		"arrays in arrays":          "\x81\xa1x" + strings.Repeat("\xdd\xff\xff\xff\xff", 1022),
	} {
		t.Run(name, func(t *testing.T) {
			in := []byte(body)
			var m Ack
			before := allocated()
			for range 100 {
				if err := m.Decode(in); err == nil {
					t.Fatal("invalid message accepted")
				}
			}
			if n := allocated() - before; n > 1<<20 {
				t.Errorf("100 attempts allocated %d bytes", n)
			}
		})
	}
}

func TestShortErrorNeed(t *testing.T) {
	for _, c := range []struct {
		name, body string
		need       int // minimum number of missing bytes
	}{
		{"empty input", "", 1},
		{"map of two fields", "\x82", 4}, // two keys and two values of at least a byte each
		{"field without value", "\x81\xa5SeqNo", 1},
		{"half an integer", "\x81\xa5SeqNo\xce\x00\x00", 2},
		{"incomplete payload", "\x82\xa7Payload\xda\x01\x00abc", 253 + 2}, // the rest of 256 bytes, a key and a value
		{"incomplete length of a payload", "\x81\xa7Payload\xdb\x00\x10", 2},
		{"extension without tag", "\x81\xa1x\xd6", 5}, // the tag and four bytes of data
	} {
		t.Run(c.name, func(t *testing.T) {
			var m Ack
			_, err := m.DecodeNext([]byte(c.body))
			var e *Error
			if !errors.As(err, &e) || !errors.Is(err, ErrShort) || e.Need != c.need {
				t.Errorf("%v: %+v, want Need %d", err, e, c.need)
			}
		})
	}
}

func TestDecodedMessageAliasesInput(t *testing.T) {
	body := (&Ack{SeqNo: 1, Payload: []byte("hello")}).Append(nil)[1:]
	var m Ack
	if err := m.Decode(body); err != nil {
		t.Fatal(err)
	}
	body[len(keyPayload)+2] = 'j' // the first letter of the payload
	if string(m.Payload) != "jello" {
		t.Errorf("payload %q is a copy", m.Payload)
	}
	if cap(m.Payload) != len(m.Payload) {
		t.Error("appending to the payload would overwrite the message")
	}
}

// Decode must also overwrite the fields that the encoded message does not
// contain.
func TestMissingFieldsAreZeroed(t *testing.T) {
	m := Ping{SeqNo: 9, Node: "old", SourceAddr: []byte{1}, SourcePort: 2, SourceNode: "old"}
	// The same ping as a map and as an array of its first two fields.
	for _, body := range []string{"\x82\xa4Node\xa1n\xa5SeqNo\x01", "\x92\x01\xa1n"} {
		if err := m.Decode([]byte(body)); err != nil {
			t.Fatal(err)
		}
		if diff := difference(&Ping{SeqNo: 1, Node: "n"}, &m); diff != "" {
			t.Error(diff)
		}
	}
}

func TestAliveClone(t *testing.T) {
	want := Alive{Incarnation: 1, Node: "a", Addr: []byte{1}, Port: 2, Meta: []byte{3}, Vsn: []byte{4}, Via: []byte{5}}
	packet := want.Append(nil)
	var received Alive
	if err := received.Decode(packet[1:]); err != nil {
		t.Fatal(err)
	}
	got := received.Clone()
	clear(packet)
	if !reflect.DeepEqual(got, want) {
		t.Errorf("%+v changed with the packet, want %+v", got, want)
	}
}

// An alive message with the field Via must be readable by hashicorp/memberlist,
// which decodes messages like decodeGeneric.
func TestAliveVia(t *testing.T) {
	want := Alive{Incarnation: 12, Node: "a", Addr: []byte{10, 0, 0, 2}, Port: 7946, Meta: []byte("m"), Vsn: usualVersions, Via: []byte{10, 0, 0, 3, 31, 10}}
	body := want.Append(nil)[1:]
	var got, ofReference Alive
	if err := got.Decode(body); err != nil || !reflect.DeepEqual(got, want) {
		t.Errorf("decoded %+v, %v", got, err)
	}
	want.Via = nil
	if _, err := decodeGeneric(body, &ofReference); err != nil || !reflect.DeepEqual(ofReference, want) {
		t.Errorf("the reference decodes %+v, %v", ofReference, err)
	}
}
