package spread

import "time"

// A broadcast is only a hint. What it does not reach arrives in a comparison.
// So the queue drops what exceeds its limits.
const (
	// MaxQueuedBytes is about what gossip sends in MaxQueuedAge.
	MaxQueuedBytes = 256 << 10
	// MaxQueuedAge is the time within which a comparison has probably taken
	// place.
	MaxQueuedAge = 10 * time.Second
)

// queue holds the entries that wait to be gossiped. They are encoded when they
// are sent, so that their ages are right.
type queue struct {
	bySent [][]queued // by number of transmissions, oldest first
	size   int        // of all of them in bytes
}

// queued is a broadcast.
type queued struct {
	Item
	since time.Duration
}

// push appends a broadcast that was sent so many times.
func (b *queue) push(sent int, q queued) {
	for len(b.bySent) <= sent {
		b.bySent = append(b.bySent, nil)
	}
	b.bySent[sent] = append(b.bySent[sent], q)
	b.size += q.Length()
}

// pop removes the oldest broadcast that was sent so many times.
func (b *queue) pop(sent int) {
	list := b.bySent[sent]
	b.size -= list[0].Length()
	list[0] = queued{}
	b.bySent[sent] = list[1:]
}

// add queues a broadcast. If the queue is full, it drops those that were sent
// most often. It returns false if one of them was never sent.
func (b *queue) add(q queued) (ok bool) {
	b.push(0, q)
	ok = true
	for sent := len(b.bySent) - 1; b.size > MaxQueuedBytes; {
		if len(b.bySent[sent]) == 0 {
			sent--
			continue
		}
		ok = ok && (sent > 0 || b.bySent[0][0].Entry.Replaced)
		b.pop(sent)
	}
	return ok
}

// take offers broadcasts to send, those with the fewest transmissions first.
// send returns false if it has no room. Each broadcast is sent limit times.
func (b *queue) take(now time.Duration, limit int, send func(queued) bool) {
	var again []queued // sent in this call, and not to be offered in it again
	for sent := 0; sent < len(b.bySent); sent++ {
		var taken []queued
		for len(b.bySent[sent]) > 0 {
			q := b.bySent[sent][0]
			if !q.Entry.Replaced && now-q.since <= MaxQueuedAge {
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
		again = taken
		if len(again) > 0 && sent+1 == len(b.bySent) {
			b.bySent = append(b.bySent, nil)
		}
	}
}
