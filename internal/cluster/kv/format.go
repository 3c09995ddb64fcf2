package kv

// This file has the formats of messages and stored values.

import (
	"encoding/binary"
	"errors"
	"strings"
	"time"

	"github.com/memberlist/memberlist/internal/cluster/field"
)

// mapPrefix precedes the name of a KV in the name of its map. No argument of a
// command can contain its first byte, so no version of "memberlist put" writes there.
const mapPrefix = "\x00kv/"

// MapName returns the name of the map that stores a KV.
func MapName(name string) string { return mapPrefix + name }

// NameOf is the reverse of MapName. ok is false for the names of other maps.
func NameOf(mapName string) (name string, ok bool) { return strings.CutPrefix(mapName, mapPrefix) }

// ErrMalformed is returned for input that cannot be decoded.
var ErrMalformed = errors.New("malformed data of a KV")

// MaxTTL is the longest TTL of a request, 30 years. With the slack of Touch, it is
// below that of a map.
const MaxTTL = 30 * 365 * 24 * time.Hour

// MaxCalls is the highest number of calls in a message.
const MaxCalls = 64

// usualHead is enough for most calls and responses, besides their keys and values.
const usualHead = 32

// Call is a request for a key.
type Call struct {
	Key string
	Request
}

// EncodeCalls returns a message with 1 to MaxCalls calls. Each has its operation, its
// numbers as varints, and its key and value, which their lengths precede.
func EncodeCalls(calls ...Call) []byte {
	b := make([]byte, 0, len(calls)*(usualHead+len(calls[0].Key)+len(calls[0].Value)))
	for _, c := range calls {
		b = append(b, byte(c.Op))
		for _, n := range [...]uint64{uint64(c.TTL), c.Revision, uint64(c.N), uint64(c.Limit)} {
			b = binary.AppendUvarint(b, n)
		}
		b = field.AppendString(field.AppendString(b, c.Key), c.Value)
	}
	return b
}

// DecodeCalls is the reverse of EncodeCalls.
func DecodeCalls(b []byte) (calls []Call, err error) {
	for in := field.NewReader(b); len(calls) == 0 || !in.Empty(); {
		r := Request{
			Op: Op(in.Byte()), TTL: time.Duration(in.UvarintUpTo(uint64(MaxTTL))), Revision: in.Uvarint(),
			N: int64(in.Uvarint()), Limit: int64(in.Uvarint()),
		}
		key := in.String(field.NoLimit)
		r.Value = in.String(field.NoLimit)
		if in.Failed() || len(calls) == MaxCalls {
			return nil, ErrMalformed
		}
		calls = append(calls, Call{key, r})
	}
	return calls, nil
}

// Response is the outcome of a request, and the state of the key afterwards. With
// Refused, Unavailable and Uncertain, Value is the text of the reason.
type Response struct {
	Status Status
	State
}

// maxReason is the length of the longest text in a response.
const maxReason = 512

// Failure returns a response with the text of an error.
func Failure(status Status, reason error) Response {
	text := reason.Error()
	return Response{status, State{Value: strings.ToValidUTF8(text[:min(len(text), maxReason)], "")}}
}

// EncodeResponses returns a message with the response to each call. Each has its status,
// its numbers as varints, and its value, which its length precedes.
func EncodeResponses(responses ...Response) []byte {
	b := make([]byte, 0, len(responses)*usualHead)
	for _, r := range responses {
		b = binary.AppendUvarint(append(b, byte(r.Status)), r.Revision)
		b = field.AppendString(binary.AppendUvarint(b, uint64(r.TTL)), r.Value)
	}
	return b
}

// DecodeResponses is the reverse of EncodeResponses, for a known number of calls.
func DecodeResponses(b []byte, calls int) ([]Response, error) {
	in, responses := field.NewReader(b), make([]Response, calls)
	for i := range responses {
		r := Response{Status(in.Byte()), State{in.Uvarint(), time.Duration(in.UvarintUpTo(2 * uint64(MaxTTL))), in.String(field.NoLimit)}}
		if in.Failed() || r.Status < OK || r.Status > Uncertain {
			return nil, ErrMalformed
		}
		responses[i] = r
	}
	return responses, nil
}

// revisionSize is the length of the revision that begins a stored value.
const revisionSize = 8

// Stored returns what the map stores for a key with a value. The TTL is the entry's.
func (s State) Stored() string {
	var revision [revisionSize]byte
	binary.BigEndian.PutUint64(revision[:], s.Revision)
	return string(revision[:]) + s.Value
}

// Load is the reverse of State.Stored. What no owner can have written counts as
// no value.
func Load(stored string, ttl time.Duration) State {
	if len(stored) < revisionSize {
		return State{}
	}
	revision := binary.BigEndian.Uint64([]byte(stored[:revisionSize]))
	if revision == 0 {
		return State{}
	}
	return State{revision, ttl, stored[revisionSize:]}
}
