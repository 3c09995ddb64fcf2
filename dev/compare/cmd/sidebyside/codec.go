package main

import (
	"github.com/memberlist/memberlist/dev/compare/harness"
	"github.com/memberlist/memberlist/internal/core/wire"
)

// message is a message in two forms: one for package wire, which is our codec,
// and one for go-msgpack, which hashicorp/memberlist uses.
type message struct {
	name     string
	typ      wire.Type
	isMember bool // an entry of the member list in a push/pull, which has no type byte

	encode func(b []byte) []byte // appends the message to b, with package wire
	decode func(body []byte) error

	msgpack   any        // the message for go-msgpack: a pointer to a struct
	newTarget func() any // returns a new struct into which go-msgpack decodes the message
}

// The messages as structs for go-msgpack. They have the same fields as the
// types in package wire.
type (
	mPing struct {
		SeqNo         uint32
		Node          string
		SourceAddr    []byte `codec:",omitempty"`
		SourcePort    uint16 `codec:",omitempty"`
		SourceNode    string `codec:",omitempty"`
		Watch         bool   `codec:"-"`
		AcksMessages  bool   `codec:"-"`
		OffersBundles bool   `codec:"-"`
	}
	mIndirectPing struct {
		SeqNo      uint32
		Target     []byte
		Port       uint16
		Node       string
		Nack       bool
		SourceAddr []byte `codec:",omitempty"`
		SourcePort uint16 `codec:",omitempty"`
		SourceNode string `codec:",omitempty"`
	}
	mAck struct {
		SeqNo        uint32
		Payload      []byte
		Coordinate   []byte `codec:"-"`
		Watch        bool   `codec:"-"`
		AcksMessages bool   `codec:"-"`
	}
	mNack    struct{ SeqNo uint32 }
	mSuspect struct {
		Incarnation uint32
		Node, From  string
		Ended       bool `codec:"-"`
	}
	mAlive struct {
		Incarnation uint32
		Node        string
		Addr        []byte
		Port        uint16
		Meta, Vsn   []byte
		Via         []byte `codec:"-"`
		Zone        string `codec:"-"`
	}
	mHeader struct {
		Nodes, UserStateLen int
		Join                bool
		Features            wire.Features `codec:"F,omitempty"`
		Founded             uint32        `codec:"G,omitempty"`
	}
	mRow struct {
		Name        string
		Addr        []byte
		Port        uint16
		Meta        []byte
		Incarnation uint32
		State       int
		Vsn         []byte
		Zone        string `codec:"-"`
	}
	mUser struct {
		UserMsgLen int
		ID         uint64 `codec:",omitempty"`
	}
	mError struct{ Error string }
)

// protocolVersions is the field Vsn of alive messages: the minimum, maximum and
// current version of the protocol, and the same for the delegate protocol.
var protocolVersions = []byte{1, 5, 2, 0, 0, 0}

// messages returns a typical message of each type.
func messages() []message {
	addr, meta := []byte{10, 0, 0, 1}, []byte("role=web zone=eu-central-1a build=4711")
	ping := &wire.Ping{SeqNo: 70000, Node: "node-000123", SourceAddr: addr, SourcePort: 7946, SourceNode: "node-000042"}
	indirectPing := &wire.IndirectPing{SeqNo: 70000, Target: addr, Port: 7946, Node: "node-000123", Nack: true, SourceAddr: addr, SourcePort: 7946, SourceNode: "node-000042"}
	ack, nack := &wire.Ack{SeqNo: 70000, Payload: []byte("payload")}, &wire.Nack{SeqNo: 70000}
	suspect := &wire.Suspect{Incarnation: 5, Node: "node-000123", From: "node-000042"}
	dead := &wire.Dead{Incarnation: 5, Node: "node-000123", From: "node-000042"}
	alive := &wire.Alive{Incarnation: 5, Node: "node-000123", Addr: addr, Port: 7946, Meta: meta, Vsn: protocolVersions}
	header := &wire.PushPullHeader{Nodes: 10000, UserStateLen: 4096, Join: true}
	row := &wire.Row{Name: "node-000123", Addr: addr, Port: 7946, Meta: meta, Incarnation: 5, Vsn: protocolVersions}
	user, errorReply := &wire.UserHeader{UserMsgLen: 1024}, &wire.ErrorReply{Error: "no installed keys could decrypt the message"}
	member := newMessage("push/pull member", 0, row.Append, decodeRow, (*mRow)(row))
	member.isMember = true
	return []message{
		newMessage("ping", wire.TypePing, ping.Append, new(wire.Ping).Decode, (*mPing)(ping)),
		newMessage("indirect ping", wire.TypeIndirectPing, indirectPing.Append, new(wire.IndirectPing).Decode, (*mIndirectPing)(indirectPing)),
		newMessage("ack", wire.TypeAck, ack.Append, new(wire.Ack).Decode, (*mAck)(ack)),
		newMessage("nack", wire.TypeNack, nack.Append, new(wire.Nack).Decode, (*mNack)(nack)),
		newMessage("suspect", wire.TypeSuspect, suspect.Append, new(wire.Suspect).Decode, (*mSuspect)(suspect)),
		newMessage("dead", wire.TypeDead, dead.Append, new(wire.Dead).Decode, (*mSuspect)(dead.Suspicion())),
		newMessage("alive", wire.TypeAlive, alive.Append, new(wire.Alive).Decode, (*mAlive)(alive)),
		newMessage("push/pull header", wire.TypePushPull, header.Append, new(wire.PushPullHeader).Decode, (*mHeader)(header)),
		member,
		newMessage("user message header", wire.TypeUser, user.Append, new(wire.UserHeader).Decode, (*mUser)(user)),
		newMessage("error", wire.TypeError, errorReply.Append, new(wire.ErrorReply).Decode, (*mError)(errorReply)),
	}
}

// newMessage returns a message of the given type. M is its struct for
// go-msgpack.
func newMessage[M any](name string, typ wire.Type, encode func([]byte) []byte, decode func([]byte) error, msgpack *M) message {
	return message{
		name: name, typ: typ, encode: encode, decode: decode,
		msgpack: msgpack, newTarget: func() any { return new(M) },
	}
}

func decodeRow(body []byte) error {
	var row wire.Row
	_, err := row.DecodeNext(body)
	return err
}

// codecBenchmarks returns the benchmarks that encode and decode messages.
func codecBenchmarks() (all []benchmark) {
	const minRatio = 20 // our codec should be at least 20 times as fast as the reference
	list := messages()
	for _, m := range list {
		all = append(all, benchmark{
			name:       "codec, " + m.name,
			quantities: []quantity{{name: ": encode", unit: "ns", minRatio: minRatio}, {name: ": decode", unit: "ns", minRatio: minRatio}},
			run:        m.measure,
		})
	}
	return append(all, benchmark{
		name:       "codec, one message of each type, with reused memory",
		quantities: []quantity{{name: ": encode", unit: "ns"}, {name: ": decode", unit: "ns"}},
		run:        func(library harness.Kind) ([]float64, error) { return measureAllReusing(list, library), nil },
	})
}

// body returns the encoded message without its type byte.
func (m message) body() []byte {
	if m.isMember {
		return m.encode(nil)
	}
	return m.encode(nil)[1:]
}

// measure returns the times to encode and to decode the message, in
// nanoseconds.
func (m message) measure(library harness.Kind) ([]float64, error) {
	if err := m.checkSameBytes(); err != nil {
		return nil, err
	}
	if library == harness.Reference {
		return m.measureReference(), nil
	}
	return m.measureOurs(), nil
}

// measureOurs is measure for package wire, which reuses its memory.
func (m message) measureOurs() []float64 {
	body, buf := m.body(), make([]byte, 0, 1000)
	return []float64{
		nsPerOp(func(n int) {
			for range n {
				buf = m.encode(buf[:0])
			}
		}),
		nsPerOp(func(n int) {
			for range n {
				_ = m.decode(body)
			}
		}),
	}
}

// measureAllReusing returns the total times to encode and to decode one message
// of each type, in nanoseconds. Both libraries reuse their memory.
func measureAllReusing(list []message, library harness.Kind) []float64 {
	measure := message.measureOurs
	if library == harness.Reference {
		measure = message.measureReferenceReusing
	}
	var encode, decode float64
	for _, m := range list {
		times := measure(m)
		encode, decode = encode+times[0], decode+times[1]
	}
	return []float64{encode, decode}
}
