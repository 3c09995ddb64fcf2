package memberlist

import (
	"sync/atomic"

	"github.com/memberlist/memberlist/internal/core/gossip"
)

// plainBroadcast is a queued broadcast that is neither named nor unique.
type plainBroadcast struct {
	Broadcast
	ref  gossip.Ref
	next atomic.Pointer[plainBroadcast] // stays after a removal, for readers that are here
	prev *plainBroadcast
}

// plainList links the plain broadcasts of a queue, by increasing ID. Its methods
// need the queue's lock. Following next does not, so each new broadcast can be
// compared with all others without a copy of the list.
//
// Such a reader never skips a queued broadcast. But it may meet removed ones, and
// reach an end although broadcasts have been added since.
type plainList struct{ first, last *plainBroadcast }

// add appends a broadcast, which must have the highest ID.
func (l *plainList) add(b *plainBroadcast) {
	l.link(l.last, b)
	l.last = b
}

// remove removes the plain ones among the broadcasts that have just left the queue.
func (l *plainList) remove(removed []Broadcast) {
	for _, b := range removed {
		if b, ok := b.(*plainBroadcast); ok {
			l.link(b.prev, b.next.Load())
		}
	}
}

// link makes two broadcasts neighbors. nil stands for an end of the list.
func (l *plainList) link(prev, next *plainBroadcast) {
	if prev == nil {
		l.first = next
	} else {
		prev.next.Store(next)
	}
	if next == nil {
		l.last = prev
	} else {
		next.prev = prev
	}
}

// after returns the oldest broadcast that is newer than seen, or nil. seen may
// have been removed.
func (l *plainList) after(seen *plainBroadcast) (oldest *plainBroadcast) {
	for b := l.last; b != nil && b.ref.ID() > seen.ref.ID(); b = b.prev {
		oldest = b
	}
	return oldest
}
