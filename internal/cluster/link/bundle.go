package link

import (
	"bytes"
	"errors"
	"sync"

	"github.com/memberlist/memberlist/internal/cluster/field"
	"github.com/memberlist/memberlist/internal/cluster/protocol"
	"github.com/memberlist/memberlist/internal/core/wire"
)

var errInvalidBundle = errors.New("invalid bundle")

// bundles holds unused buffers for bundles.
var bundles = sync.Pool{New: func() any { return new([]byte) }}

// recycleBundle returns a buffer to the pool, unless it is of a huge Ordered
// batch. The short bundles of calls would pin one of those on each stream.
func recycleBundle(buffer *[]byte) {
	if cap(*buffer) <= 2*maxLastBatch { // append leaves spare capacity
		bundles.Put(buffer)
	}
}

func appendBundle(b []byte, messages []*pending) []byte {
	b = append(b, wire.SharedDataPrefix...)
	b = append(b, protocol.KindBundle)
	for _, m := range messages {
		b = field.AppendString(b, m.current()[len(wire.SharedDataPrefix):])
	}
	return b
}

// Unpack passes what follows wire.SharedDataPrefix in a received message to
// receive: once, or for each message of a bundle. receive may keep its argument.
// Messages before an invalid one are passed nevertheless.
func Unpack(msg []byte, receive func([]byte)) error {
	if len(msg) == 0 || msg[0] != protocol.KindBundle {
		receive(msg)
		return nil
	}
	for r := field.NewReader(msg[1:]); !r.Empty(); {
		part := r.Bytes(field.NoLimit)
		if len(part) == 0 {
			return errInvalidBundle
		}
		receive(bytes.Clone(part)) // a part that is kept must not hold the memory of all
	}
	return nil
}
