package rpc

import (
	"encoding/binary"
	"time"

	"github.com/memberlist/memberlist/internal/cluster/field"
	"github.com/memberlist/memberlist/internal/cluster/link"
	"github.com/memberlist/memberlist/internal/cluster/protocol"
	"github.com/memberlist/memberlist/internal/wire"
)

// The kinds of messages. They follow wire.SharedDataPrefix, like the kinds of
// shared data and shards.
//
//	request   = kind, sender, number, query, value, [process, [caller, slot, patience, flags]]
//	response  = kind, sender, number, status, value
//	successor = process, uptime
//
// kind, status and flags have one byte. number, process, caller and uptime have 8
// bytes, in little-endian order. Names and values are preceded by their length, as
// a varint. slot and patience are varints. patience is in milliseconds, and uptime
// in nanoseconds. Version 0.1.0 neither sends nor reads the process. What follows
// it goes only to members of version 0.4.0 or later. Further bytes are ignored.
const (
	kindRequest  = protocol.KindRequest
	kindResponse = protocol.KindResponse
)

// The status of a response.
const (
	statusOK        = 0
	statusError     = 1 // the value is the text of the error
	statusNoHandler = 2
	statusRestarted = 3 // the value is an encoded successor

	// Only for requests with a slot:
	statusBusy    = 4 // the handler has not run, and will not
	statusUnknown = 5 // the request of a reminder has not arrived
)

// The flags of a request.
const (
	flagReminder = 1 << iota
	flagByStream // the response shall take a stream
	flagBothWays // the response shall take a packet and a stream
)

const (
	// MaxValue is the length of the longest request or response, which is also
	// that of the longest value of a map.
	MaxValue = 1 << 20
	// maxSender is the length of the longest name of a member. The receiver
	// remembers the name with each request, so it ignores longer ones.
	maxSender = 255
	// maxRequest is the length of the longest request with all its fields. A
	// handler in progress holds that memory, so longer ones are ignored.
	maxRequest = MaxValue + 64<<10
)

// IsMessage reports whether what follows wire.SharedDataPrefix belongs to this
// package.
func IsMessage(msg []byte) bool {
	return len(msg) > 0 && (msg[0] == kindRequest || msg[0] == kindResponse)
}

// messageID has the sender of a message, and the number that the caller has
// given to the call.
type messageID struct {
	from   string
	number uint64
}

// header begins each message.
type header struct {
	kind byte
	id   messageID
}

func (h header) append(b []byte) []byte {
	b = append(b, wire.SharedDataPrefix...)
	b = append(b, h.kind)
	b = field.AppendString(b, h.id.from)
	return binary.LittleEndian.AppendUint64(b, h.id.number)
}

// decodeHeader reads what follows wire.SharedDataPrefix.
func decodeHeader(msg []byte) (h header, body []byte, ok bool) {
	r := field.NewReader(msg)
	h.kind = r.Byte()
	h.id.from = r.String(maxSender)
	h.id.number = r.Uint64()
	return h, r.Rest(), !r.Failed()
}

// request is the body of a message of kindRequest.
type request struct {
	query      string
	value      []byte
	process    uint64 // of the receiver, as far as the caller knows
	anyProcess bool   // the caller has sent no process
	length     int    // of the received body, which value keeps in memory

	hasSlot    bool          // the following fields are sent
	caller     uint64        // the process of the caller
	slot       uint32        // below maxSlots
	patience   time.Duration // how long the request may wait for its handler
	isReminder bool          // it asks for the response, but starts no handler
	answer     link.Need     // of the response
}

func (r request) append(b []byte) []byte {
	b = field.AppendString(b, r.query)
	b = field.AppendString(b, r.value)
	b = binary.LittleEndian.AppendUint64(b, r.process)
	if !r.hasSlot {
		return b
	}
	b = binary.LittleEndian.AppendUint64(b, r.caller)
	b = binary.AppendUvarint(b, uint64(r.slot))
	b = binary.AppendUvarint(b, uint64(r.patience.Milliseconds()))
	return append(b, r.flags())
}

func (r request) flags() (flags byte) {
	if r.isReminder {
		flags |= flagReminder
	}
	switch r.answer {
	case link.Reliable:
		flags |= flagByStream
	case link.Repeated:
		flags |= flagBothWays
	}
	return flags
}

// setAnswer changes the field answer in the encoded form of r.
func (r request) setAnswer(encoded []byte, answer link.Need) {
	if r.hasSlot {
		r.answer = answer
		encoded[len(encoded)-1] = r.flags()
	}
}

func decodeRequest(body []byte) (r request, ok bool) {
	in := field.NewReader(body)
	r.query = in.String(field.NoLimit)
	r.value = in.Bytes(field.NoLimit)
	r.length = len(body)
	if in.Failed() || r.length > maxRequest {
		return r, false
	}
	r.process = in.Uint64()
	r.anyProcess, r.patience = in.Failed(), olderPatience
	if in.Empty() {
		return r, true
	}
	r.hasSlot, r.caller = true, in.Uint64()
	r.slot = uint32(in.UvarintUpTo(maxSlots - 1))
	r.patience = time.Duration(min(in.Uvarint(), uint64(maxPatience.Milliseconds()))) * time.Millisecond
	flags := in.Byte()
	r.isReminder = flags&flagReminder != 0
	switch {
	case flags&flagBothWays != 0:
		r.answer = link.Repeated
	case flags&flagByStream != 0:
		r.answer = link.Reliable
	}
	return r, !in.Failed()
}

// response is the body of a message of kindResponse.
type response struct {
	status byte
	value  []byte
}

func (r response) append(b []byte) []byte { return field.AppendString(append(b, r.status), r.value) }

func decodeResponse(body []byte) (r response, ok bool) {
	in := field.NewReader(body)
	r.status = in.Byte()
	r.value = in.Bytes(field.NoLimit)
	return r, !in.Failed()
}

// successor describes the process that has received a request for another one.
type successor struct {
	process uint64
	uptime  time.Duration
}

func (s successor) encode() []byte {
	b := binary.LittleEndian.AppendUint64(nil, s.process)
	return binary.LittleEndian.AppendUint64(b, uint64(s.uptime))
}

func decodeSuccessor(b []byte) (s successor, ok bool) {
	r := field.NewReader(b)
	s.process = r.Uint64()
	s.uptime = time.Duration(r.Uint64())
	return s, !r.Failed()
}
