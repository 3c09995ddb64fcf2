package memberlist

import (
	"bytes"
	"errors"
	"fmt"
	"sync"

	"github.com/memberlist/memberlist/internal/core/broadcast"
	"github.com/memberlist/memberlist/internal/core/gossip"
)

// TransmitLimitedQueue is a queue of broadcasts. Broadcasts that were sent
// least often are sent first. Among them the longest come first, and among
// equally long ones the newest. Each broadcast is sent RetransmitMult *
// ceil(log10(n+1)) times in a cluster of n nodes, and at least once.
//
// The transmissions of one node reach only some members of a large cluster:
// with a RetransmitMult of 4, only 12 % of a cluster of 100. So each member must
// queue a broadcast again when it receives it for the first time:
// docs/delegates.md has the code. It then reaches all members, with the
// exceptions in docs/guarantees.md.
//
// Call GetBroadcasts on the goroutine of Delegate.GetBroadcasts, so that the
// queue finds its node. Otherwise the node logs none of the warnings below, new
// broadcasts wait for up to a GossipInterval or for Memberlist.PollBroadcasts,
// and one in thirty misses a member.
//
// Set NumNodes and RetransmitMult before use. The node logs a warning, once, if
// broadcasts cannot reach the cluster because one of them is missing. All
// methods are safe for concurrent use, and may be called from the methods of a
// Broadcast. The fields must not be changed while the queue is in use.
//
// A nil *TransmitLimitedQueue is always empty, so a Delegate may use a queue
// that is created after Join.
type TransmitLimitedQueue struct {
	// NumNodes returns the number of nodes in the cluster, for example with
	// Memberlist.NumMembers. It is called without a lock. nil means 1. If the
	// queue is created before the Memberlist, keep that in an atomic.Pointer,
	// as examples/delegate does.
	NumNodes func() int

	// RetransmitMult determines how many times each broadcast is sent:
	// RetransmitMult * ceil(log10(n+1)) times in a cluster of n nodes. Higher
	// values reach more members and cause more traffic.
	RetransmitMult int

	// MaxMessageSize is the length of the longest message that
	// TryQueueBroadcast accepts. 0 means no limit. A message that does not fit
	// into a packet is sent only if Config.LargeBroadcastSize allows its
	// length. Otherwise it stays queued until it is replaced or pruned, and the
	// node logs a warning for the first one.
	//
	// The longest message that fits has Config.UDPBufferSize - 6 bytes.
	// Encryption takes 29 of these bytes (45 with protocol version 1), and a
	// label takes its length + 2. With the default configurations the longest
	// message has 1,394 bytes, or 1,365 with encryption.
	MaxMessageSize int

	links broadcast.Links // to the nodes that send the broadcasts of this queue

	mu    sync.Mutex
	queue gossip.Queue[Broadcast]
}

// QueueBroadcast adds a broadcast and removes those that it replaces. A
// NamedBroadcast replaces the one with the same name, a UniqueBroadcast
// replaces none, and any other Broadcast replaces those for which its
// Invalidates returns true. Messages may have any size; see MaxMessageSize.
func (q *TransmitLimitedQueue) QueueBroadcast(b Broadcast) {
	if b != nil {
		q.add(b, b.Message())
	}
}

// TryQueueBroadcast is QueueBroadcast, but returns ErrMessageTooLarge if the
// message is longer than MaxMessageSize. Finished is then not called.
func (q *TransmitLimitedQueue) TryQueueBroadcast(b Broadcast) error {
	if b == nil {
		return errors.New("queue broadcast: there is none")
	}
	msg := b.Message()
	if q != nil && q.MaxMessageSize > 0 && len(msg) > q.MaxMessageSize {
		return fmt.Errorf("queue broadcast: %d bytes exceed %d: %w", len(msg), q.MaxMessageSize, ErrMessageTooLarge)
	}
	q.add(b, msg)
	return nil
}

// GetBroadcasts returns the messages to send next in a packet with limit bytes
// left. Each message needs overhead additional bytes. Messages that were sent
// least often come first, and among them the longest that fit. But a node may
// get those of its previous packet again, for a further member. GetBroadcasts
// returns nil if none fits. Each returned message counts as sent. The messages
// must not be modified.
func (q *TransmitLimitedQueue) GetBroadcasts(overhead, limit int) [][]byte {
	if q == nil {
		return nil
	}
	node := q.links.Caller()
	if q.NumQueued() == 0 { // avoids a needless call of NumNodes
		node.Report(broadcast.Report{})
		return nil
	}
	r := broadcast.Report{Overhead: overhead, Limit: limit, RetransmitMult: q.RetransmitMult}
	r.Transmissions, r.NumNodes = q.limit()
	var buf [8]Broadcast // avoids an allocation
	msgs, removed := q.take(&r, node.Preference(r.Transmissions), buf[:0])
	node.Report(r)
	finishAll(removed)
	return msgs
}

// take returns the messages for a call of GetBroadcasts, and completes its
// report. It appends the broadcasts that have left the queue to removed.
func (q *TransmitLimitedQueue) take(r *broadcast.Report, prefer broadcast.Preference, removed []Broadcast) (msgs [][]byte, _ []Broadcast) {
	q.mu.Lock()
	defer q.mu.Unlock()
	room, fresh := gossip.ListRoom(r.Overhead, r.Limit), q.queue.Load().Fresh
	if prefer&broadcast.PreferNew != 0 {
		msgs, removed = q.queue.TakeFresh(nil, removed, &room, 1, r.Transmissions)
	}
	if len(msgs) == 0 && prefer&broadcast.PreferLatest != 0 {
		msgs, removed = q.queue.TakeAgain(nil, removed, &room, r.Transmissions)
	}
	if len(msgs) == 0 {
		msgs, removed = q.queue.Take(nil, removed, &room, r.Transmissions)
	}
	r.Returned, r.NewBytes = len(msgs), fresh-q.queue.Load().Fresh
	r.Remaining = q.queue.ListSize(max(1, r.Overhead))
	r.FewestSent, r.LongestUnsent = q.queue.FewestSent(), q.queue.LongestFresh()
	return msgs, removed
}

// NumQueued returns the number of queued broadcasts.
func (q *TransmitLimitedQueue) NumQueued() int {
	if q == nil {
		return 0
	}
	q.mu.Lock()
	defer q.mu.Unlock()
	return q.queue.Len()
}

// Prune removes the broadcasts that would be sent last, until at most maxRetain
// are queued. Call it regularly if the node may be alone: nothing is sent then.
func (q *TransmitLimitedQueue) Prune(maxRetain int) {
	if q == nil {
		return
	}
	q.mu.Lock()
	removed := q.queue.Prune(maxRetain, nil)
	q.mu.Unlock()
	finishAll(removed)
}

// Reset removes all broadcasts.
func (q *TransmitLimitedQueue) Reset() {
	if q == nil {
		return
	}
	q.mu.Lock()
	removed := q.queue.Reset(nil)
	q.mu.Unlock()
	finishAll(removed)
}

// add queues b and removes the broadcasts that it replaces.
func (q *TransmitLimitedQueue) add(b Broadcast, msg []byte) {
	if q == nil {
		b.Finished()
		return
	}
	defer q.links.Notify()
	// The application may reuse msg in Finished, before the last copy is sent.
	m := gossip.Message[Broadcast]{Body: bytes.Clone(msg), Owner: b}
	if named, ok := b.(NamedBroadcast); ok {
		m.Name = named.Name()
	}
	if _, unique := b.(UniqueBroadcast); !unique && m.Name == "" {
		m.Plain = true
		q.addPlain(m)
		return
	}
	var buf [1]Broadcast // avoids an allocation
	q.mu.Lock()
	removed := q.queue.Add(m, buf[:0])
	q.mu.Unlock()
	finishAll(removed)
}

// addPlain adds a broadcast that is neither named nor unique, and removes those
// that it invalidates. It calls Invalidates without the lock, because the
// application may use the queue in it. So addPlain gets references to 64 queued
// broadcasts at a time: they fit on the stack, and the lock is rarely taken.
//
// It adds the broadcast only after it has checked all others. So if two
// broadcasts that invalidate each other are added concurrently, exactly one
// remains.
func (q *TransmitLimitedQueue) addPlain(m gossip.Message[Broadcast]) {
	var (
		portion     [64]gossip.Ref[Broadcast]
		lastChecked uint64 // ID of the last broadcast in portion
		invalidated []gossip.Ref[Broadcast]
		removed     []Broadcast
	)
	q.mu.Lock()
	for {
		refs := q.queue.Plain(portion[:0], lastChecked)
		if len(refs) == 0 { // all are checked
			break
		}
		lastChecked = refs[len(refs)-1].ID()
		q.mu.Unlock()
		for _, r := range refs {
			if m.Owner.Invalidates(r.Owner()) {
				invalidated = append(invalidated, r)
			}
		}
		q.mu.Lock()
	}
	for _, r := range invalidated {
		removed = q.queue.Remove(r, removed)
	}
	removed = q.queue.Add(m, removed)
	q.mu.Unlock()
	finishAll(removed)
}

// limit returns the number of transmissions per broadcast, and the result of
// NumNodes, or 0 without one.
func (q *TransmitLimitedQueue) limit() (transmissions, nodes int) {
	if q.NumNodes == nil {
		return gossip.TransmitLimit(q.RetransmitMult, 1), 0
	}
	nodes = q.NumNodes()
	return gossip.TransmitLimit(q.RetransmitMult, nodes), nodes
}

// finishAll calls Finished on each broadcast. The lock must not be held.
func finishAll(removed []Broadcast) {
	for _, b := range removed {
		b.Finished()
	}
}
