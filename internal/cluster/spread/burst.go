package spread

import (
	"slices"
	"time"

	"github.com/memberlist/memberlist/internal/cluster/entries"
	"github.com/memberlist/memberlist/internal/cluster/format"
)

const (
	// A member sends up to burstPortion bytes of changes at once, and then pauses
	// for their share of burstInterval. That is 50 MiB per second, which leaves a
	// link of 1 Gbit/s room for other traffic.
	burstInterval = 20 * time.Millisecond
	burstPortion  = 1 << 20

	// Each portion costs system calls on all members. So a member that makes more
	// than busyRate changes per second lets them wait for others. Up to
	// that rate, the tree sends fewer bytes between zones than gossip would.
	busyRate = 140
	// The changes of a busy member wait until busyPause after the latest portion.
	// Those of up to shortLength bytes wait for burstInterval, because the headers
	// and acknowledgements of their messages would otherwise double the traffic.
	busyPause   = 4 * time.Millisecond
	shortLength = 400

	// While more than freeBacklog bytes wait to be sent, the link is the limit. A
	// member then sends a portion only every slowBurstInterval, because fewer and
	// longer messages are cheaper. Above maxBacklog bytes, it sends none. That is
	// eight portions, and leaves room in the link for the answers of comparisons.
	freeBacklog       = 64 << 10
	slowBurstInterval = 250 * time.Millisecond
	maxBacklog        = 8 << 20
)

// Burst holds the changes of this member until they are sent over the Tree. That is at
// once, unless there are many or the link is busy. The zero value is empty.
type Burst struct {
	pending []Item        // oldest first
	size    int           // memory of the pending entries in bytes
	kept    int           // the lowest size since replaced entries were removed
	sendAt  time.Duration // valid while there are pending ones
	sentAt  time.Duration // of the latest portion
	freeAt  time.Duration // no portion is sent before
	changes pace          // for busyRate
}

// Add appends a change.
func (b *Burst) Add(now time.Duration, i Item) {
	switch isBusy := b.changes.note(now, busyRate); {
	case !isBusy:
		b.add(now, i)
	case i.Length() > shortLength:
		b.add(max(now, b.sentAt+busyPause), i)
	default:
		b.AddLazily(now, i)
	}
}

// AddLazily appends a change that may wait until burstInterval after the latest portion.
func (b *Burst) AddLazily(now time.Duration, i Item) { b.add(max(now, b.sentAt+burstInterval), i) }

// add appends a change that is due at a time. Entries that were replaced while they
// waited are removed whenever the size has grown by a quarter.
func (b *Burst) add(due time.Duration, i Item) {
	b.sendAt = min(b.Next(), max(due, b.freeAt))
	if b.size > b.kept+b.kept/4+format.MaxBatch {
		b.removeReplaced()
	}
	b.pending = append(b.pending, i)
	b.size += i.Entry.Size()
}

func (b *Burst) removeReplaced() {
	b.pending = slices.DeleteFunc(b.pending, func(i Item) bool {
		if i.Entry.Replaced {
			b.size -= i.Entry.Size()
		}
		return i.Entry.Replaced
	})
	b.kept = b.size
}

// Next returns when Take must be called, or entries.Never if nothing is
// pending.
func (b *Burst) Next() time.Duration {
	if len(b.pending) == 0 {
		return entries.Never
	}
	return b.sendAt
}

// Batch is the content of one message.
type Batch struct {
	Items   []Item
	Encoded format.Entries
}

// Take removes and returns the next portion. backlog is the size of the earlier
// ones that still wait for their streams, unless their member is slow or silent.
func (b *Burst) Take(now time.Duration, backlog int64) (portion []Batch) {
	if waited := now - b.sentAt; backlog > maxBacklog || backlog > freeBacklog && waited < slowBurstInterval {
		b.pauseUntil(now + min(max(waited/2, time.Millisecond), burstInterval)) // a fast link has room again soon
		return nil
	}
	size := 0
	for len(b.pending) > 0 && size < burstPortion {
		if batch := b.nextBatch(now); len(batch.Items) > 0 {
			portion = append(portion, batch)
			size += batch.Encoded.Len()
		}
	}
	b.sentAt = now
	b.pauseUntil(now + burstInterval*time.Duration(min(size, burstPortion))/burstPortion)
	if len(b.pending) == 0 {
		b.pending = nil
	}
	return portion
}

func (b *Burst) pauseUntil(at time.Duration) { b.sendAt, b.freeAt = at, at }

// nextBatch removes about format.MaxBatch bytes of changes from the pending
// ones.
func (b *Burst) nextBatch(now time.Duration) (batch Batch) {
	for size := 0; len(b.pending) > 0 && size < format.MaxBatch; {
		i := b.pending[0]
		b.pending[0] = Item{}
		b.pending = b.pending[1:]
		b.size -= i.Entry.Size()
		if !i.Entry.Replaced {
			batch.Items = append(batch.Items, i)
			batch.Encoded.Add(i.Space, i.Entry, now)
			size += format.MaxLength(entries.Ref{}, i.Entry) // the name of a space is not repeated
		}
	}
	b.kept = min(b.kept, b.size)
	return batch
}
