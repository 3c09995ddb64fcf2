// Package gossip selects the messages for the next packet: [Queue] is a
// transmit-limited queue of broadcasts, and [Packer] fills one packet.
//
// The package is independent of members, network and locks. None of its types
// is safe for concurrent use; callers lock as needed.
package gossip

import (
	"math"
	"slices"

	"github.com/google/btree"
)

// degree is the degree of the B-tree. It is high, so that trees of typical
// sizes have only two levels. An insertion then moves more entries in memory,
// but this costs less than following a pointer to another level.
const degree = 32

// Message is a message to be queued.
type Message[T any] struct {
	Name  string // the message replaces the queued one with the same name; "" replaces none
	Body  []byte // must not be modified while the message is queued
	Owner T      // returned to the caller when the message is finished, see [Queue]

	// Priority is the order among messages that were sent equally often.
	// The highest priority comes first. It is at most MaxPriority.
	Priority uint8

	// Eager is the number of transmissions for which packets are sent. The
	// others, up to the transmit limit, are piggybacked on packets that are
	// sent anyway. 0 means that packets are sent for all transmissions.
	Eager uint8

	// Piggybacks is the number of piggybacked transmissions in addition to
	// the transmit limit.
	//
	// If the queued messages need more than one packet, Eager and
	// Piggybacks are treated as 0.
	Piggybacks uint8
}

// MaxPriority is the maximum value of Message.Priority. It takes three bits of
// a key, and the protocol needs fewer priorities.
const MaxPriority = 7

// Queue is a queue of messages that are each sent a limited number of times.
// The messages with the fewest transmissions come first, then those with the
// highest priority, then the longest, then the newest.
//
// A message is finished when it leaves the queue: because it was sent often
// enough ([Queue.Take] and its variants), replaced ([Queue.Add]) or removed
// ([Queue.Remove], [Queue.Prune], [Queue.Reset]). These methods append the
// owners of the finished messages to a slice passed by the caller. So the
// caller can notify the owners after releasing its lock. The zero value is an
// empty queue.
type Queue[T any] struct {
	items  []*[chunk]item[T]   // the messages, in no particular order
	used   uint32              // number of positions in items that have been used
	free   []uint32            // positions below used that are free again
	order  *btree.BTreeG[slot] // all messages, in the order in which they are sent
	named  map[string]uint32   // position in items by name
	newest Ref                 // never reset, because ids must be unique
	// shortest is at most the length of the shortest queued message. The
	// search for messages ends when the packet has less room left.
	shortest int
	load     Load
	sent     int      // see Sent
	picked   []uint32 // positions of the messages for the current packet
	lastSent int      // the fewest transmissions among the messages of the latest packet, including that one
}

// Load is the total size of the messages in a queue, including the overhead in
// a packet.
type Load struct {
	Bytes int // of all messages
	Fresh int // of messages that have never been sent
}

// packedSize returns the size of a message in a packet with several messages.
func packedSize(body []byte) int { return len(body) + partHeader }

const (
	// chunk is the number of items that are allocated at once. One allocation
	// for each would dominate the cost of adding.
	chunk = 64
	// spareChunks is the maximum number of chunks that an empty queue keeps. A
	// burst of a thousand broadcasts then allocates nothing.
	spareChunks = 16
)

// key is the sort key of a message. Messages with lower keys are sent earlier.
// The tree contains the keys, so that searching does not access the items. Keys
// are small because each insertion and deletion moves many of them.
type key struct {
	rank uint64 // from the highest bits to the lowest: transmissions, inverted priority, inverted size
	age  uint64 // inverted id, so that newer messages come first
}

// The layout of key.rank.
const (
	priorityShift = 32                // above the size
	sentShift     = priorityShift + 3 // above the bits of MaxPriority
	// maxSent is the maximum number of transmissions that a key can contain.
	maxSent = math.MaxUint64 >> sentShift
)

// makeKey returns the key of a message. It limits the number of transmissions
// to maxSent, and the size to 32 bits.
func makeKey(sent int, priority uint8, size int, id uint64) key {
	transmissions := min(uint64(sent), maxSent)
	invertedPriority := uint64(MaxPriority - min(priority, MaxPriority))
	invertedSize := math.MaxUint32 - min(uint64(size), math.MaxUint32)
	return key{
		rank: transmissions<<sentShift | invertedPriority<<priorityShift | invertedSize,
		age:  ^id,
	}
}

func (k key) sent() int       { return int(k.rank >> sentShift) }
func (k key) priority() uint8 { return MaxPriority - uint8(k.rank>>priorityShift&MaxPriority) }
func (k key) size() int       { return int(math.MaxUint32 - k.rank&math.MaxUint32) }
func (k key) id() uint64      { return ^k.age }

// before reports whether a message with key k is sent before one with the other
// key.
func (k key) before(other key) bool {
	return k.rank < other.rank || k.rank == other.rank && k.age < other.age
}

// slot is a tree entry: a key and the position of its item. It has no pointers,
// so that the garbage collector does not scan the tree.
type slot struct {
	key
	at uint32
}

type item[T any] struct {
	Message[T]
	key     key // zero if the position is free
	skipped int // number of transmissions that key counts although they were not made: see take
}

// NeedsPacket reports whether a packet should be sent for any of the messages.
// The others are only piggybacked on packets that are sent anyway.
func (q *Queue[T]) NeedsPacket(transmitLimit int) bool { return q.FewestSent() < transmitLimit }

// FewestSent returns the fewest transmissions of a message, or math.MaxInt if
// there is none.
func (q *Queue[T]) FewestSent() int {
	if q.Len() == 0 {
		return math.MaxInt
	}
	first, _ := q.order.Min()
	return first.sent()
}

// LongestFresh returns the length of the longest message of the highest priority
// that has never been sent, or 0.
func (q *Queue[T]) LongestFresh() int {
	if q.load.Fresh == 0 {
		return 0
	}
	first, _ := q.order.Min()
	return first.size()
}

// NumFreshOver returns the number of messages that have never been sent, and are
// longer than size. All messages must have the same priority.
func (q *Queue[T]) NumFreshOver(size int) (n int) {
	if q.Len() == 0 {
		return 0
	}
	for s := range q.order.Ascend {
		if s.sent() > 0 || s.size() <= size {
			break
		}
		n++
	}
	return n
}

// ListSize returns the size of the queued messages, with overhead bytes for each.
func (q *Queue[T]) ListSize(overhead int) int { return q.load.Bytes + q.Len()*(overhead-partHeader) }

// Load returns the total size of the queued messages.
func (q *Queue[T]) Load() Load { return q.load }

// Sent returns the sum of the transmissions that the queued messages have had.
func (q *Queue[T]) Sent() int { return q.sent }

// Len returns the number of queued messages.
func (q *Queue[T]) Len() int {
	if q.order == nil {
		return 0
	}
	return q.order.Len()
}

// Has reports whether a message with that name is queued.
func (q *Queue[T]) Has(name string) bool {
	_, ok := q.named[name]
	return ok
}

// Add queues a new message. If a message with the same name is queued, it is
// replaced and its owner is appended to finished.
func (q *Queue[T]) Add(m Message[T], finished []T) []T {
	if q.order == nil {
		q.order = btree.NewG(degree, func(a, b slot) bool { return a.before(b.key) })
	}
	if m.Name != "" {
		if old, ok := q.named[m.Name]; ok {
			finished = q.drop(old, finished)
		}
	}
	q.newest = Ref{id: q.newest.id + 1, at: q.put(m)}
	s := slot{makeKey(0, m.Priority, len(m.Body), q.newest.id), q.newest.at}
	q.load.Bytes += packedSize(m.Body)
	q.load.Fresh += packedSize(m.Body)
	q.item(s.at).key = s.key
	if m.Name != "" {
		if q.named == nil {
			q.named = make(map[string]uint32, chunk) // avoid growing it in several steps
		}
		q.named[m.Name] = s.at
	}
	if q.order.Len() == 0 || len(m.Body) < q.shortest {
		q.shortest = len(m.Body)
	}
	q.order.ReplaceOrInsert(s)
	return finished
}

// item returns the item at a position.
func (q *Queue[T]) item(at uint32) *item[T] { return &q.items[at/chunk][at%chunk] }

// put stores a message at a free position.
func (q *Queue[T]) put(m Message[T]) (at uint32) {
	if n := len(q.free); n > 0 {
		at, q.free = q.free[n-1], q.free[:n-1]
	} else {
		at = q.used
		q.used++
		if int(at/chunk) == len(q.items) {
			q.items = append(q.items, new([chunk]item[T]))
		}
	}
	q.item(at).Message = m
	return at
}

// Take appends to dst messages that fit into room, in the order of the queue.
// It skips messages that are too long. Each message that it takes counts as
// transmitted once. Messages that have reached transmitLimit and have no
// Piggybacks left are removed, and their owners are appended to finished. The
// returned messages must not be modified.
func (q *Queue[T]) Take(dst [][]byte, finished []T, room *Room, transmitLimit int) ([][]byte, []T) {
	return q.take(dst, finished, room, 1, transmitLimit, sentRange{0, math.MaxInt})
}

// TakeAgain is like Take but begins with the messages of the latest packet: it
// skips those that have been sent less often. They wait until these have reached
// some more receivers.
func (q *Queue[T]) TakeAgain(dst [][]byte, finished []T, room *Room, transmitLimit int) ([][]byte, []T) {
	return q.take(dst, finished, room, 1, transmitLimit, sentRange{q.lastSent, math.MaxInt})
}

// TakeFresh is like Take but takes only messages that have never been sent.
// receivers is the number of members to which the caller sends them. Each
// receiver counts as one transmission.
func (q *Queue[T]) TakeFresh(dst [][]byte, finished []T, room *Room, receivers, transmitLimit int) ([][]byte, []T) {
	return q.take(dst, finished, room, receivers, transmitLimit, sentRange{0, 0})
}

// sentRange selects the messages that have been sent from min to max times.
type sentRange struct{ min, max int }

// take implements Take and its variants.
//
// While all queued messages fit into one packet, no further packets are sent
// for a message after Message.Eager transmissions. To achieve this, take raises
// the number of transmissions in the message's key to transmitLimit, so that
// NeedsPacket ignores the message. item.skipped is the difference.
func (q *Queue[T]) take(dst [][]byte, finished []T, room *Room, receivers, transmitLimit int, only sentRange) ([][]byte, []T) {
	if q.Len() == 0 {
		return dst, finished
	}
	allFit := q.load.Bytes <= room.capacity // all queued messages fit into one packet
	// Messages are moved only after the search. Otherwise the search could
	// find a message again at its new position.
	q.pick(room, only)
	if len(q.picked) > 0 {
		q.lastSent = q.item(q.picked[0]).key.sent() + receivers
	}
	dst = slices.Grow(dst, len(q.picked))
	for _, at := range q.picked {
		it := q.item(at)
		dst = append(dst, it.Body)
		q.order.Delete(slot{it.key, at})
		sent, piggybacks := it.key.sent()-it.skipped+receivers, 0
		if allFit {
			piggybacks = int(it.Piggybacks)
		}
		if sent-piggybacks >= transmitLimit {
			finished = q.finish(at, finished)
			continue
		}
		if it.key.sent() == 0 {
			q.load.Fresh -= packedSize(it.Body)
		}
		q.sent += receivers
		it.skipped = 0
		if allFit && it.Eager > 0 && sent >= int(it.Eager) && sent < transmitLimit && transmitLimit <= maxSent {
			it.skipped = transmitLimit - sent
		}
		it.key = makeKey(sent+it.skipped, it.Priority, len(it.Body), it.key.id())
		q.order.ReplaceOrInsert(slot{it.key, at})
	}
	q.picked = q.picked[:0]
	return dst, finished
}

// pick searches for the selected messages that fit into room, and stores their
// positions in q.picked.
func (q *Queue[T]) pick(room *Room, only sentRange) {
	// The search begins at the lowest possible key. The highest id belongs
	// to the newest message, which comes first.
	start := slot{key: makeKey(only.min, MaxPriority, math.MaxInt, math.MaxUint64)}
	for restart := true; restart; {
		restart = false
		q.order.AscendGreaterOrEqual(start, func(s slot) bool {
			longest := room.Longest()
			if longest < q.shortest || s.sent() > only.max {
				return false
			}
			if s.size() > longest {
				// Many of the following messages may be too
				// long as well. A new search that starts at the
				// first one that fits is cheaper than skipping
				// them.
				start.key = makeKey(s.sent(), s.priority(), longest, math.MaxUint64)
				restart = true
				return false
			}
			room.Add(s.size())
			q.picked = append(q.picked, s.at)
			return true
		})
	}
}

// Prune removes messages from the end of the queue until at most retain are
// left. It appends their owners to finished.
func (q *Queue[T]) Prune(retain int, finished []T) []T {
	for q.Len() > max(retain, 0) {
		last, _ := q.order.DeleteMax()
		finished = q.finish(last.at, finished)
	}
	return finished
}

// Reset removes all messages and appends their owners to finished, in the order
// of the queue.
func (q *Queue[T]) Reset(finished []T) []T {
	for q.Len() > 0 {
		first, _ := q.order.DeleteMin()
		finished = q.finish(first.at, finished)
	}
	return finished
}

// Ref refers to a message that is or was queued.
type Ref struct {
	id uint64
	at uint32
}

// ID returns the number of the message. Numbers start at 1, increase, and are
// never reused.
func (r Ref) ID() uint64 { return r.id }

// Newest returns a reference to the message that was added last.
func (q *Queue[T]) Newest() Ref { return q.newest }

// Remove removes a message and appends its owner to finished. It does
// nothing if the message is already finished.
func (q *Queue[T]) Remove(r Ref, finished []T) []T {
	if r.at >= q.used || q.item(r.at).key.id() != r.id {
		return finished
	}
	return q.drop(r.at, finished)
}

// drop removes the queued item at a position, and appends its owner to
// finished.
func (q *Queue[T]) drop(at uint32, finished []T) []T {
	q.order.Delete(slot{q.item(at).key, at})
	return q.finish(at, finished)
}

// finish frees the item at a position, and appends its owner to finished. The
// caller has already removed the item from q.order.
func (q *Queue[T]) finish(at uint32, finished []T) []T {
	it := q.item(at)
	q.sent -= it.key.sent() - it.skipped
	q.load.Bytes -= packedSize(it.Body)
	if it.key.sent() == 0 {
		q.load.Fresh -= packedSize(it.Body)
	}
	if it.Name != "" {
		delete(q.named, it.Name)
	}
	finished = append(finished, it.Owner)
	*it = item[T]{}
	q.free = append(q.free, at)
	if q.order.Len() == 0 {
		q.compact()
	}
	return finished
}

// compact makes all positions of an empty queue available again. It frees the
// memory if the queue was long.
func (q *Queue[T]) compact() {
	if len(q.items) > spareChunks {
		q.items, q.free, q.named = nil, nil, nil // a map does not shrink
	}
	q.used, q.free = 0, q.free[:0]
}

// TransmitLimit returns the number of times that a node sends a message in a
// cluster of n members: mult * ceil(log10(n+1)), as in hashicorp/memberlist.
func TransmitLimit(mult, n int) int {
	digits := 0
	for n > 0 { // ceil(log10(n+1)) is the number of digits of n
		n /= 10
		digits++
	}
	if digits > 0 && mult > math.MaxInt/digits {
		return math.MaxInt // mult * digits would overflow
	}
	return mult * digits
}

// MembershipLimit returns the transmit limit of membership broadcasts in a
// cluster of n members. It is that of TransmitLimit, but at least three
// transmissions per other member. With fewer, some members of a small cluster
// could miss a broadcast, because the receivers are random. This minimum is at
// most eleven: that many transmissions suffice to send the broadcast to five
// members at once, and to three members in each of the next two gossip rounds.
func MembershipLimit(mult, n int) int {
	minimum := min(11, 3*(n-1))
	return max(TransmitLimit(mult, n), minimum)
}
