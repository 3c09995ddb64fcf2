package memberlist

import (
	"sync"

	"github.com/memberlist/memberlist/internal/core/broadcast"
	"github.com/memberlist/memberlist/internal/core/gossip"
)

// queueStore holds the broadcasts of a TransmitLimitedQueue. It is a separate
// allocation, because the node measures it at any time, and a program may overwrite
// its queue between two calls of GetBroadcasts.
type queueStore struct {
	mu    sync.Mutex
	queue gossip.Queue[Broadcast]
	plain plainList // exactly the plain broadcasts in queue
}

func (s *queueStore) len() int {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.queue.Len()
}

// Contents implements broadcast.Queue.
func (s *queueStore) Contents(longest int) broadcast.Contents {
	s.mu.Lock()
	defer s.mu.Unlock()
	return broadcast.Contents{
		Len: s.queue.Len(), Oversized: s.queue.NumFreshOver(longest),
		Sent: s.queue.Sent(), LongestUnsent: s.queue.LongestFresh(),
	}
}

// take returns the messages for a call of GetBroadcasts, and completes its
// report. It appends the broadcasts that have left the queue to removed.
func (s *queueStore) take(r *broadcast.Report, prefer broadcast.Preference, removed []Broadcast) (msgs [][]byte, _ []Broadcast) {
	s.mu.Lock()
	defer s.mu.Unlock()
	room, fresh := gossip.ListRoom(r.Overhead, r.Limit), s.queue.Load().Fresh
	if prefer&broadcast.PreferNew != 0 {
		msgs, removed = s.queue.TakeFresh(nil, removed, &room, 1, r.Transmissions)
	}
	if len(msgs) == 0 && prefer&broadcast.PreferLatest != 0 {
		msgs, removed = s.queue.TakeAgain(nil, removed, &room, r.Transmissions)
	}
	if len(msgs) == 0 {
		msgs, removed = s.queue.Take(nil, removed, &room, r.Transmissions)
	}
	s.plain.remove(removed)
	r.Returned, r.NewBytes = len(msgs), fresh-s.queue.Load().Fresh
	r.Remaining = s.queue.ListSize(max(1, r.Overhead))
	r.FewestSent, r.LongestUnsent = s.queue.FewestSent(), s.queue.LongestFresh()
	return msgs, removed
}

// add adds a named or unique broadcast, and removes the one with the same name.
func (s *queueStore) add(m gossip.Message[Broadcast]) {
	var buf [1]Broadcast // avoids an allocation
	s.mu.Lock()
	removed := s.queue.Add(m, buf[:0])
	s.mu.Unlock()
	finishAll(removed)
}

// addPlain adds a broadcast that is neither named nor unique, and removes those
// that it invalidates. It calls Invalidates without the lock, because the
// application may use the queue in it.
//
// It adds the broadcast only after it has checked all others. So if two
// broadcasts that invalidate each other are added concurrently, exactly one
// remains.
func (s *queueStore) addPlain(b Broadcast, body []byte) {
	var (
		added       = &plainBroadcast{Broadcast: b}
		checked     *plainBroadcast // the newest so far
		invalidated []gossip.Ref
		removed     []Broadcast
	)
	s.mu.Lock()
	for other := s.plain.first; other != nil; other = s.plain.after(checked) {
		s.mu.Unlock()
		for ; other != nil; other = other.next.Load() {
			if b.Invalidates(other.Broadcast) {
				invalidated = append(invalidated, other.ref)
			}
			checked = other
		}
		s.mu.Lock()
	}
	for _, r := range invalidated {
		removed = s.queue.Remove(r, removed)
	}
	s.plain.remove(removed)
	s.queue.Add(gossip.Message[Broadcast]{Body: body, Owner: added}, nil)
	added.ref = s.queue.Newest()
	s.plain.add(added)
	s.mu.Unlock()
	finishAll(removed)
}
