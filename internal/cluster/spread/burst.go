package spread

import (
	"slices"
	"time"

	"github.com/memberlist/memberlist/internal/cluster/entries"
	"github.com/memberlist/memberlist/internal/cluster/format"
)

const (
	// Every burstInterval, a member sends up to burstPortion bytes of changes.
	// That is 50 MiB per second, which leaves a link of 1 Gbit/s room for other
	// traffic.
	burstInterval = 20 * time.Millisecond
	burstPortion  = 1 << 20
	// While earlier messages wait to be sent, a member sends a portion only
	// every slowBurstInterval, because fewer and longer messages are cheaper.
	// Above maxBacklog bytes, it sends none. That is eight portions, and
	// leaves room in the link for the answers of comparisons.
	slowBurstInterval = 250 * time.Millisecond
	maxBacklog        = 8 << 20
)

// Burst holds the changes of this member that are too large or too many for
// gossip, until they are sent over the Tree. The zero value is empty.
type Burst struct {
	pending []Item        // oldest first
	size    int           // memory of the pending entries in bytes
	kept    int           // the lowest size since replaced entries were removed
	sendAt  time.Duration // valid while there are pending ones
	sentAt  time.Duration
}

// Add appends a change. Entries that were replaced while they waited are
// removed whenever the size has grown by a quarter.
func (b *Burst) Add(now time.Duration, i Item) {
	b.sendAt = min(b.Next(), max(now, b.sentAt+burstInterval))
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
	b.sendAt = now + burstInterval
	if backlog > maxBacklog || backlog > 0 && now-b.sentAt < slowBurstInterval {
		return nil
	}
	for size := 0; len(b.pending) > 0 && size < burstPortion; {
		if batch := b.nextBatch(now); len(batch.Items) > 0 {
			portion = append(portion, batch)
			size += batch.Encoded.Len()
		}
	}
	b.sentAt = now
	if len(b.pending) == 0 {
		b.pending = nil
	}
	return portion
}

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
