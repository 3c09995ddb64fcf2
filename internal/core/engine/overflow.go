package engine

import (
	"hash/maphash"

	"github.com/memberlist/memberlist/internal/util/recent"
)

// maxRemembered is the number of messages that overflow recognizes. Their hashes
// take less than a megabyte, and a sender needs ten seconds for so many short
// broadcasts.
const maxRemembered = 16 << 10

// overflow decides which messages an Inbox drops while NotifyMsg cannot keep up.
// Each broadcast arrives several times, and random drops would lose all copies
// of some. So once the Inbox has been full, and until it is empty again, half of
// it is reserved for messages that it has not taken before. The other half takes
// any, because an application may repeat a message on purpose.
type overflow struct {
	seed  maphash.Seed
	taken recent.Map[uint64, struct{}]
}

// newOverflow begins an overflow of an Inbox with these messages.
func newOverflow(queued []*messages) *overflow {
	o := &overflow{seed: maphash.MakeSeed()}
	for _, m := range queued {
		for _, body := range m.bodies {
			o.take(body)
		}
	}
	return o
}

// take records a message, and reports whether it is new.
func (o *overflow) take(body []byte) bool {
	return o.taken.Add(maphash.Bytes(o.seed, body), struct{}{}, maxRemembered)
}
