package replica

import (
	"time"

	"github.com/memberlist/memberlist/internal/gossip"
	"github.com/memberlist/memberlist/internal/shared/entries"
)

// A broadcast is only a hint. What it does not reach arrives in a comparison. So
// the queue drops what exceeds its limits.
const (
	maxQueuedBytes = 256 << 10
	maxQueuedAge   = 10 * time.Second
	// busyQueuedBytes is the size of the queue above which this member sends
	// its own changes as a burst.
	busyQueuedBytes = 32 << 10
)

// broadcasts are the entries that this member gossips. They are encoded when
// they are sent, so that their ages are right.
type broadcasts struct {
	bySent    [][]queued // by number of transmissions, oldest first
	size      int        // of all of them in bytes
	forwarded recentSet  // entries of spaces that this member does not have
}

// queued is a broadcast.
type queued struct {
	space entries.Ref
	entry *entries.Entry
	since time.Duration
}

// size returns an upper bound for the length of a message with the entry.
func (q queued) size() int {
	return maxEntryHeader + len(q.space.Name) + len(q.entry.Writer) + len(q.entry.Key) + len(q.entry.Value)
}

// push appends a broadcast that was sent so many times.
func (b *broadcasts) push(sent int, q queued) {
	for len(b.bySent) <= sent {
		b.bySent = append(b.bySent, nil)
	}
	b.bySent[sent] = append(b.bySent[sent], q)
	b.size += q.size()
}

// pop removes the oldest broadcast that was sent so many times.
func (b *broadcasts) pop(sent int) {
	list := b.bySent[sent]
	b.size -= list[0].size()
	list[0] = queued{}
	b.bySent[sent] = list[1:]
}

// add queues a broadcast. If the queue is full, it drops those that were sent
// most often. It returns false if one of them was never sent.
func (b *broadcasts) add(q queued) (ok bool) {
	b.push(0, q)
	ok = true
	for sent := len(b.bySent) - 1; b.size > maxQueuedBytes; {
		if len(b.bySent[sent]) == 0 {
			sent--
			continue
		}
		ok = ok && (sent > 0 || b.bySent[0][0].entry.Replaced)
		b.pop(sent)
	}
	return ok
}

// take offers broadcasts to send, those with the fewest transmissions first. It
// returns false if it has no room. Each broadcast is sent limit times.
func (b *broadcasts) take(now time.Duration, limit int, send func(queued) bool) {
	var again []queued // sent in this call, and not to be offered in it again
	for sent := 0; sent < len(b.bySent); sent++ {
		var taken []queued
		for len(b.bySent[sent]) > 0 {
			q := b.bySent[sent][0]
			if !q.entry.Replaced && now-q.since <= maxQueuedAge {
				if !send(q) {
					break
				}
				if sent+1 < limit {
					taken = append(taken, q)
				}
			}
			b.pop(sent)
		}
		for _, q := range again {
			b.push(sent, q)
		}
		if again = taken; len(again) > 0 && sent+1 == len(b.bySent) {
			b.bySent = append(b.bySent, nil)
		}
	}
}

// HasBroadcasts reports whether Broadcasts may return messages.
func (m *Member) HasBroadcasts() bool { return m.broadcasts.size > 0 }

// Broadcasts appends messages for the next packet to dst, as far as they fit into
// room.
func (m *Member) Broadcasts(t Time, dst [][]byte, room *gossip.Room) [][]byte {
	var w entryWriter
	limit := gossip.TransmitLimit(max(1, m.RetransmitMult), 1+len(m.roster.alive))
	m.broadcasts.take(t.Now, limit, func(q queued) bool {
		if len(w.b)+q.size() > room.Longest() {
			return false
		}
		if w.b == nil {
			w = newBroadcast(m.hasOlder())
		}
		w.add(q.space, q.entry, t.Now)
		return true
	})
	if w.b == nil {
		return dst
	}
	room.Add(len(w.b))
	return append(dst, w.b)
}

// hasAudience reports whether there is a member to send an entry of a space to.
// Those that are found later receive it in a comparison.
func (m *Member) hasAudience(sp *Space) bool {
	return len(m.roster.sharing) > 0 || sp.isDirectory && len(m.roster.alive) > 0
}

// spread sends a change of this member to the others: as a broadcast, or in a
// burst if it is large or one of many.
func (m *Member) spread(sp *Space, e *entries.Entry) {
	q := queued{sp.Ref, e, m.now}
	switch size := q.size(); {
	case !m.hasAudience(sp):
	case size > m.MaxBroadcast:
		m.addToBurst(sp, e)
	case !sp.isDirectory && !m.mayGossip(size):
		m.burst.manyUntil = m.now + 2*burstInterval
		m.addToBurst(sp, e)
	default:
		m.enqueue(q)
	}
}

// mayGossip reports whether a change of this size may be broadcast, and then counts
// it. It may not during a burst, while the queue is long, or above gossipRate.
func (m *Member) mayGossip(size int) bool {
	return m.now >= m.burst.manyUntil && m.broadcasts.size <= busyQueuedBytes && m.burst.allowance.take(m.now, size)
}

// forward broadcasts an entry that other members may lack, unless it is large.
func (m *Member) forward(sp *Space, e *entries.Entry) {
	if q := (queued{sp.Ref, e, m.now}); q.size() <= m.MaxBroadcast && m.hasAudience(sp) && m.maySend(e) {
		m.enqueue(q)
	}
}

// forwardUnknown broadcasts an entry of a space that this member does not have,
// because other members may have it. Further copies of the entry are ignored.
func (m *Member) forwardUnknown(r entries.Ref, e *entries.Entry) {
	q := queued{r, e, m.now}
	if e.End() > m.now && q.size() <= m.MaxBroadcast && m.broadcasts.forwarded.add(e.ComputeHash(entries.KeyHash(e.Key))+uint64(r.ID)) {
		m.enqueue(q)
	}
}

func (m *Member) enqueue(q queued) {
	if !m.broadcasts.add(q) {
		m.drop("too many broadcasts")
	}
	m.out.Broadcast = true
}

// encodeBroadcast returns a broadcast with one entry.
func (m *Member) encodeBroadcast(space entries.Ref, e *entries.Entry) []byte {
	w := newBroadcast(false)
	w.add(space, e, m.now)
	return w.b
}

// recentSize is the maximum number of hashes in a recentSet.
const recentSize = 4096

// recentSet is a set of hashes. When it is full, a new hash replaces the oldest
// one.
type recentSet struct {
	hashes map[uint64]struct{}
	order  []uint64 // ring buffer of the hashes
	oldest int      // index of the oldest hash, if order is full
}

// add adds a hash. It returns false if the set already contains it.
func (r *recentSet) add(hash uint64) bool {
	if _, known := r.hashes[hash]; known {
		return false
	}
	if r.hashes == nil {
		r.hashes = make(map[uint64]struct{})
	}
	if len(r.order) < recentSize {
		r.order = append(r.order, hash)
	} else {
		delete(r.hashes, r.order[r.oldest])
		r.order[r.oldest] = hash
		r.oldest = (r.oldest + 1) % recentSize
	}
	r.hashes[hash] = struct{}{}
	return true
}
