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

// maxHead is the longest encoding of a message without its value.
const maxHead = 1 + 4*binary.MaxVarintLen64

// Encode returns the operation, the numbers as varints, and the value.
func (r Request) Encode() []byte {
	b := append(make([]byte, 0, maxHead+len(r.Value)), byte(r.Op))
	for _, n := range [...]uint64{uint64(r.TTL), r.Revision, uint64(r.N), uint64(r.Limit)} {
		b = binary.AppendUvarint(b, n)
	}
	return append(b, r.Value...)
}

// DecodeRequest is the reverse of Request.Encode.
func DecodeRequest(b []byte) (Request, error) {
	in := field.NewReader(b)
	r := Request{
		Op: Op(in.Byte()), TTL: time.Duration(in.UvarintUpTo(uint64(MaxTTL))), Revision: in.Uvarint(),
		N: int64(in.Uvarint()), Limit: int64(in.Uvarint()),
	}
	if in.Failed() {
		return Request{}, ErrMalformed
	}
	r.Value = string(in.Rest())
	return r, nil
}

// Response is the outcome of a request, and the state of the key afterwards. With
// Refused, Unavailable and Uncertain, Value is the text of the reason.
type Response struct {
	Status Status
	State
}

// Failure returns a response with the text of an error.
func Failure(status Status, reason error) Response {
	return Response{status, State{Value: reason.Error()}}
}

// Encode returns the status, the numbers as varints, and the value.
func (r Response) Encode() []byte {
	b := append(make([]byte, 0, maxHead+len(r.Value)), byte(r.Status))
	b = binary.AppendUvarint(b, r.Revision)
	b = binary.AppendUvarint(b, uint64(r.TTL))
	return append(b, r.Value...)
}

// DecodeResponse is the reverse of Response.Encode.
func DecodeResponse(b []byte) (Response, error) {
	in := field.NewReader(b)
	r := Response{Status(in.Byte()), State{Revision: in.Uvarint(), TTL: time.Duration(in.UvarintUpTo(2 * uint64(MaxTTL)))}}
	if in.Failed() || r.Status < OK || r.Status > Uncertain {
		return Response{}, ErrMalformed
	}
	r.Value = string(in.Rest())
	return r, nil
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
