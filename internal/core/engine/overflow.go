package engine

import (
	"bytes"
	"hash/maphash"
	"slices"

	"github.com/memberlist/memberlist/internal/util/recent"
)

// maxRemembered is the number of messages that overflow recognizes. Their hashes
// take less than a megabyte, and a sender needs ten seconds for so many short
// broadcasts.
const maxRemembered = 16 << 10

// overflow decides which messages an Inbox drops while NotifyMsg cannot keep up.
// Each broadcast arrives several times, and random drops would lose all copies
// of some. So a full Inbox drops its duplicates to make room for a new message.
// Until it is empty again, half of it is then reserved for messages that it has
// not taken before. The other half takes any, because an application may repeat a
// message on purpose.
type overflow struct {
	seed  maphash.Seed
	taken recent.Map[uint64, struct{}]
}

// beginOverflow removes the duplicates from the queue, and returns their number.
// The lock must be held.
func (b *Inbox) beginOverflow() (dropped int) {
	b.overflow = &overflow{seed: maphash.MakeSeed()}
	for _, m := range b.messages {
		m.bodies = slices.DeleteFunc(m.bodies, func(body []byte) bool {
			if b.overflow.take(body) {
				return false
			}
			dropped++
			b.bytes -= len(body)
			return true
		})
	}
	b.count -= dropped
	return dropped
}

// contains reports whether an equal message is queued. The lock must be held.
func (b *Inbox) contains(body []byte) bool {
	isEqual := func(other []byte) bool { return bytes.Equal(other, body) }
	return slices.ContainsFunc(b.messages, func(m *messages) bool { return slices.ContainsFunc(m.bodies, isEqual) })
}

// admits reports whether a message may be queued. The lock must be held.
func (b *Inbox) admits(body []byte) bool {
	hasRoom := b.count < b.depth && (b.bytes == 0 || b.bytes+len(body) <= maxInboxBytes)
	return hasRoom && (b.overflow == nil || b.overflow.take(body) || b.count < b.depth/2)
}

// take records a message, and reports whether it is new.
func (o *overflow) take(body []byte) bool {
	return o.taken.Add(maphash.Bytes(o.seed, body), struct{}{}, maxRemembered)
}
