package handover

// This file lets the pushes of a busy map with owners share their spare copies.
// With three voters, these copies and their receipts would be half of the messages.
// If a voter of the majority does not answer, a spare copy still confirms the push,
// about spareDelay later.

import (
	"slices"
	"time"

	"github.com/memberlist/memberlist/internal/cluster/entries"
	"github.com/memberlist/memberlist/internal/cluster/format"
)

const (
	// spareDelay is how long a spare copy waits for further ones. It is several
	// round trips in a LAN, and short against minPushTimeout.
	spareDelay = 2 * time.Millisecond
	// maxHeldBytes limits the entries of a spareBatch, so that a voter has room for
	// the next batch while it answers one.
	maxHeldBytes = maxSpareBytes / 2
)

// spareBatch is the pushes of a goal whose copies for one voter wait.
type spareBatch struct {
	goal   *goal
	voter  string
	due    time.Duration
	pushes []*push // oldest first; never empty once the batch is in spares
	bytes  int     // of their entries
}

// spares are the batches that wait, in the order in which they are due.
type spares []*spareBatch

// next returns when the first batch is due, or entries.Never.
func (s spares) next() time.Duration {
	if len(s) == 0 {
		return entries.Never
	}
	return s[0].due
}

// hold adds a push to the batch for a voter. It returns false if that has no room.
func (s *spares) hold(now time.Duration, p *push, voter string) bool {
	i := slices.IndexFunc(*s, func(b *spareBatch) bool { return b.goal == p.goal && b.voter == voter })
	switch {
	case i < 0 && p.entries.Len() <= maxHeldBytes:
		i, *s = len(*s), append(*s, &spareBatch{goal: p.goal, voter: voter, due: now + spareDelay})
	case i < 0, (*s)[i].bytes+p.entries.Len() > maxHeldBytes:
		return false
	}
	b := (*s)[i]
	b.pushes, b.bytes = append(b.pushes, p), b.bytes+p.entries.Len()
	return true
}

// mayHoldSpares reports whether the spare copies of a push are likely to share a
// message: the previous push was recent, and the majority answers within delay.
func (p *push) mayHoldSpares(delay time.Duration) bool {
	g := p.goal
	return g.hasVoters() && g.space.local.HasOwners && !p.isRetried && p.began-g.pushedAt < spareDelay && delay < spareDelay
}

// tickSpares returns the messages of the batches that are due.
func (t *Tracker) tickSpares(now time.Duration) (msgs []format.Message) {
	for t.spares.next() <= now {
		b := t.spares[0]
		t.spares = slices.Delete(t.spares, 0, 1)
		if b.goal.accepts(t.Roster.Alive[b.voter]) {
			msgs = t.sendSpares(msgs, now, b)
		}
	}
	return msgs
}

// sendSpares appends the messages of a batch to msgs. A receipt counts for one push,
// so each that still needs one ends a message.
func (t *Tracker) sendSpares(msgs []format.Message, now time.Duration, b *spareBatch) []format.Message {
	var list format.Entries
	for i, p := range b.pushes {
		list.Append(p.entries)
		if p.missing() > 0 || i == len(b.pushes)-1 {
			msgs = append(msgs, t.pushTo(now, p, b.voter, list))
			list = format.Entries{}
		}
	}
	return msgs
}
