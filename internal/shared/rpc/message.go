package rpc

import (
	"encoding/binary"
	"time"

	"github.com/memberlist/memberlist/internal/shared/field"
	"github.com/memberlist/memberlist/internal/wire"
)

// The kinds of messages. They follow wire.SharedDataPrefix, like the kinds of
// shared data and shards.
//
//	request  = kind, sender, number, query, value, [process]
//	response = kind, sender, number, status, value
//
// number and process have 8 bytes, in little-endian order. Names and values are
// preceded by their length, as a varint. Version 0.1.0 neither sends nor reads
// the process.
const (
	kindRequest  = 8
	kindResponse = 9
)

// The status of a response.
const (
	statusOK        = 0
	statusError     = 1 // the value is the text of the error
	statusNoHandler = 2
	statusRestarted = 3 // the value is an encoded successor
)

const (
	// MaxValue is the length of the longest request or response, which is also
	// that of the longest value of a map.
	MaxValue = 1 << 20
	// maxSender is the length of the longest name of a member. The receiver
	// remembers the name with each request, so it ignores longer ones.
	maxSender = 255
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
}

func (r request) append(b []byte) []byte {
	b = field.AppendString(b, r.query)
	b = field.AppendString(b, r.value)
	return binary.LittleEndian.AppendUint64(b, r.process)
}

func decodeRequest(body []byte) (r request, ok bool) {
	in := field.NewReader(body)
	r.query = in.String(field.NoLimit)
	r.value = in.Bytes(field.NoLimit)
	if in.Failed() {
		return r, false
	}
	r.process = in.Uint64()
	r.anyProcess = in.Failed()
	return r, true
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
