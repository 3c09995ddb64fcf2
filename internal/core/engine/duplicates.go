package engine

import (
	"hash/maphash"
	"time"
)

// An Inbox is behind if it is full, or if behindCount messages wait and the
// first has waited for behindWait. A short burst fulfills only one of these two
// conditions, and so does a pause of NotifyMsg with little traffic.
const (
	behindCount = 1024 // the depth at which hashicorp/memberlist drops messages
	behindWait  = 2 * time.Second
)

var hashSeed = maphash.MakeSeed()

// hashes counts messages by their hash. A nil map counts nothing.
type hashes map[uint64]int

// add changes the count of a message by n.
func (h hashes) add(body []byte, n int) {
	if h == nil {
		return
	}
	key := maphash.Bytes(hashSeed, body)
	h[key] += n
	if h[key] == 0 {
		delete(h, key)
	}
}

// contains reports whether a message is counted.
func (h hashes) contains(body []byte) bool {
	return h != nil && h[maphash.Bytes(hashSeed, body)] > 0
}

// checkBehind starts to recognize duplicates if the Inbox is behind.
// That lasts until it is empty. Each broadcast arrives several times, and its
// copies would delay or displace new messages. An Inbox that keeps up takes
// duplicates, because an application may repeat a message on purpose. The lock
// must be held.
func (b *Inbox) checkBehind(isFull bool) {
	if b.waiting != nil || len(b.messages) == 0 {
		return
	}
	if !isFull && (b.count < behindCount || time.Since(b.messages[0].received) < behindWait) {
		return
	}
	b.waiting = make(hashes)
	for _, m := range b.messages {
		for _, queued := range m.bodies {
			b.waiting.add(queued, 1)
		}
	}
}
