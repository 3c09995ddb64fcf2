package spread

import (
	"time"

	"github.com/memberlist/memberlist/internal/cluster/entries"
	"github.com/memberlist/memberlist/internal/cluster/format"
)

// CopyDelay is how long a change waits for others to share its second copy. A member
// whose packet was lost still has it long before a comparison.
const CopyDelay = 200 * time.Millisecond

// Copies holds the changes that their writers have sent to each member, until this
// member sends the second copy to those that follow it on a ring. The zero value is
// empty.
type Copies struct {
	pending []Item
	since   time.Duration // when the first of them was added
}

// Add appends a change.
func (c *Copies) Add(now time.Duration, i Item) {
	if len(c.pending) == 0 {
		c.since = now
	}
	c.pending = append(c.pending, i)
}

// Next returns when Take must be called, or entries.Never if nothing is pending.
func (c *Copies) Next() time.Duration {
	if len(c.pending) == 0 {
		return entries.Never
	}
	return c.since + CopyDelay
}

// Take removes the pending changes, and returns them in lists of about
// format.MaxBatch bytes. After a stall, it returns none.
func (c *Copies) Take(now time.Duration) (lists []format.Entries) {
	pending := c.pending
	c.pending = nil
	if now-c.since > MaxQueuedAge {
		return nil
	}
	for _, i := range pending {
		if i.Entry.Replaced {
			continue
		}
		if len(lists) == 0 || lists[len(lists)-1].Len() >= format.MaxBatch {
			lists = append(lists, format.Entries{})
		}
		lists[len(lists)-1].Add(i.Space, i.Entry, now)
	}
	return lists
}
