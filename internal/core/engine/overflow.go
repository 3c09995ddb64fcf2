package engine

import (
	"hash/maphash"
	"slices"

	"github.com/memberlist/memberlist/internal/util/recent"
)

// maxRemembered is the number of messages that overflow recognizes. Their hashes
// take less than a megabyte, and a sender needs ten seconds for so many short
// broadcasts.
const maxRemembered = 16 << 10

// overflow is the state of an Inbox while NotifyMsg cannot keep up. Each broadcast
// arrives several times, and random drops would lose all copies of some. So a new
// message takes the place of a queued duplicate. Duplicates are dropped only then,
// because an application may repeat a message on purpose.
type overflow struct {
	seed       maphash.Seed
	taken      recent.Map[uint64, struct{}]
	duplicates int // number of queued messages that were taken before
}

// newOverflow begins an overflow of an Inbox with these messages.
func newOverflow(queued []*messages) *overflow {
	o := &overflow{seed: maphash.MakeSeed()}
	for _, m := range queued {
		for i, body := range m.bodies {
			o.take(m, i, body)
		}
	}
	return o
}

// take records that body is queued at position i of m.
func (o *overflow) take(m *messages, i int, body []byte) {
	if !o.taken.Add(maphash.Bytes(o.seed, body), struct{}{}, maxRemembered) {
		m.duplicates = append(m.duplicates, i)
		o.duplicates++
	}
}

// isNew reports whether a message has not been taken yet.
func (o *overflow) isNew(body []byte) bool {
	_, taken := o.taken.Get(maphash.Bytes(o.seed, body))
	return !taken
}

// makeRoom drops the latest duplicates if a new message needs their room, and
// returns their number. The lock must be held.
func (b *Inbox) makeRoom(body []byte) (dropped int) {
	if b.hasRoom(body) {
		return 0
	}
	if b.overflow == nil {
		b.overflow = newOverflow(b.messages)
	}
	if b.overflow.duplicates == 0 || !b.overflow.isNew(body) {
		return 0
	}
	for _, m := range slices.Backward(b.messages) {
		for len(m.duplicates) > 0 {
			b.bytes -= m.dropDuplicate()
			b.count--
			b.overflow.duplicates--
			dropped++
			if b.hasRoom(body) {
				return dropped
			}
		}
	}
	return dropped
}

// dropDuplicate removes the last duplicate, and returns its size.
func (m *messages) dropDuplicate() (size int) {
	last := len(m.duplicates) - 1
	at := m.duplicates[last]
	size = len(m.bodies[at])
	m.bodies, m.duplicates = slices.Delete(m.bodies, at, at+1), m.duplicates[:last]
	return size
}
