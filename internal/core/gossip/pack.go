package gossip

import (
	"math"
	"slices"
)

// userType is the type byte of user messages.
const userType byte = 8

// Supplier has messages for a packet, for example a queue protected by a
// lock, or user messages in a [UserQueue].
type Supplier interface {
	// Waiting reports whether there are messages. The result may be
	// outdated when Take is called.
	Waiting() bool
	// Take appends messages to dst; they count as sent. Each message may
	// have at most room.Longest() bytes, and Take must call room.Add for
	// it. Take must not keep dst or room. The messages must not be modified
	// until the packet has been sent.
	Take(dst [][]byte, room *Room) [][]byte
}

// Packer adds user messages to the messages of a packet. It reuses its memory and
// does not allocate once it has grown. It is not safe for concurrent use.
type Packer struct {
	msgs    [][]byte
	userBuf []byte // copies of the user messages, each after its type byte
	room    Room
}

// Pack returns the messages of a packet of the given size: first all required
// messages, regardless of their size, then as many user messages as fit, each
// after its type byte. The supplier may be nil.
//
// The result is valid until the next call. It may share memory with the
// required messages and those of the supplier.
func (p *Packer) Pack(size int, required [][]byte, user Supplier) [][]byte {
	p.msgs = append(p.msgs[:0], required...)
	p.userBuf = p.userBuf[:0]
	p.room = PacketRoom(size)
	for _, m := range required {
		p.room.Add(len(m))
	}
	if user == nil || !user.Waiting() {
		return p.msgs
	}
	before := len(p.msgs)
	p.room.typeByte = 1
	p.msgs = user.Take(p.msgs, &p.room)
	for i, body := range p.msgs[before:] {
		start := len(p.userBuf)
		p.userBuf = append(p.userBuf, userType)
		p.userBuf = append(p.userBuf, body...)
		p.msgs[before+i] = slices.Clip(p.userBuf[start:])
	}
	return p.msgs
}

// UserQueue is a first-in, first-out queue of user messages. Messages that do
// not fit into a packet are skipped and keep their position. The zero value is
// an empty queue.
type UserQueue struct {
	waiting [][]byte
	bytes   int
}

// Grow makes room for n more messages.
func (s *UserQueue) Grow(n int) { s.waiting = slices.Grow(s.waiting, n) }

// Put appends a message. The slice must not be modified until it has been taken
// and sent.
func (s *UserQueue) Put(msg []byte) {
	s.waiting = append(s.waiting, msg)
	s.bytes += len(msg)
}

// Len returns the number of messages.
func (s *UserQueue) Len() int { return len(s.waiting) }

// Bytes returns the total size of the messages.
func (s *UserQueue) Bytes() int { return s.bytes }

// Waiting implements [Supplier].
func (s *UserQueue) Waiting() bool { return len(s.waiting) > 0 }

// Take implements [Supplier].
func (s *UserQueue) Take(dst [][]byte, room *Room) [][]byte {
	kept := s.waiting[:0]
	for _, msg := range s.waiting {
		if len(msg) > room.Longest() {
			kept = append(kept, msg)
			continue
		}
		room.Add(len(msg))
		s.bytes -= len(msg)
		dst = append(dst, msg)
	}
	clear(s.waiting[len(kept):]) // allow the garbage collector to free taken messages
	s.waiting = kept
	return dst
}

// Format of a compound message. This package duplicates these constants because
// it does not import package wire.
const (
	compoundHeader = 2      // bytes at the start: the message type and the number of parts
	partHeader     = 2      // bytes before each part: its length
	maxParts       = 255    // maximum number of parts
	maxPartLength  = 0xffff // maximum length of a part
)

// Room tracks the free space of a packet, or of a list of messages. It accounts
// for the overhead, so that a [Supplier] only has to call Longest and Add.
type Room struct {
	capacity   int // size of the packet or list in bytes
	header     int // overhead of the packet in bytes
	perMessage int // additional overhead of each message in bytes
	maxCount   int // maximum number of messages
	maxLength  int // maximum length of a message

	// singleExempt means that header, perMessage and maxLength do not apply
	// if there is only one message.
	singleExempt bool

	count, used int  // number and total size of the messages so far
	tooLong     bool // a message is longer than maxLength, so there can be no others
	typeByte    int  // additional overhead of each message: 1 for user messages, 0 for broadcasts
}

// PacketRoom returns the Room of a packet of the given size. A single message
// has no overhead. Several messages are sent as a compound message: it has an
// overhead of 2 bytes plus 2 per message, and contains at most 255 messages of
// at most 65,535 bytes.
func PacketRoom(size int) Room {
	return Room{
		capacity: size, header: compoundHeader, perMessage: partHeader,
		maxCount: maxParts, maxLength: maxPartLength, singleExempt: true,
	}
}

// UserRoom is PacketRoom for user messages, which each need a type byte.
func UserRoom(size int) Room {
	room := PacketRoom(size)
	room.typeByte = 1
	return room
}

// ListRoom returns the Room of a list of at most limit bytes, as for
// GetBroadcasts. Each message takes its length plus overhead.
func ListRoom(overhead, limit int) Room {
	return Room{capacity: limit, perMessage: overhead, maxCount: math.MaxInt, maxLength: math.MaxInt}
}

// Longest returns the maximum length of the next message. It is negative if no
// message fits, not even an empty one.
func (r *Room) Longest() int {
	if r.count == 0 && r.singleExempt {
		return r.capacity - r.typeByte
	}
	if r.tooLong || r.count >= r.maxCount {
		return -1
	}
	left := r.capacity - r.header - r.perMessage*(r.count+1) - r.used
	return min(left, r.maxLength) - r.typeByte
}

// Add accounts for a message of n bytes. If n is greater than Longest, no other
// message fits afterwards.
func (r *Room) Add(n int) {
	r.count++
	r.used += n + r.typeByte
	r.tooLong = r.tooLong || n+r.typeByte > r.maxLength
}

// Fills reports whether messages fill limit bytes: another one like the longest
// would not fit. Each takes its length plus overhead.
func Fills(msgs [][]byte, overhead, limit int) bool {
	size, longest := 0, 0
	for _, msg := range msgs {
		size += len(msg) + overhead
		longest = max(longest, len(msg)+overhead)
	}
	return size+longest > limit
}

// Batch holds the membership broadcasts of a few packets. Each of several
// members receives all of them. They are taken from the queue only once, with
// [Queue.TakeFresh]. A Batch reuses its memory and does not allocate once it
// has grown.
type Batch struct {
	msgs [][]byte
	rest [][]byte // messages that were not yet sent to the current receiver
}

// MaxBatch is the maximum number of packets that [Batch.Fill] fills. Each
// receiver gets them in one burst, so they are few; the rest waits for the next
// forward.
const MaxBatch = 4

// Fill replaces the messages of the batch. Each call of fillPacket appends the
// messages for one packet of the given size. Fill calls it at most MaxBatch
// times, and stops when it appends nothing.
func (b *Batch) Fill(size int, fillPacket func(dst [][]byte, room *Room) [][]byte) {
	clear(b.msgs)
	b.msgs = b.msgs[:0]
	for range MaxBatch {
		before, room := len(b.msgs), PacketRoom(size)
		b.msgs = fillPacket(b.msgs, &room)
		if len(b.msgs) == before {
			return
		}
	}
}

// Empty reports whether the batch has no messages.
func (b *Batch) Empty() bool { return len(b.msgs) == 0 }

// Next must be called before the batch is sent to a receiver, also to the first
// one. It makes all messages of the batch available to Take again.
func (b *Batch) Next() { b.rest = append(b.rest[:0], b.msgs...) }

// Waiting implements [Supplier].
func (b *Batch) Waiting() bool { return len(b.rest) > 0 }

// Take implements [Supplier].
func (b *Batch) Take(dst [][]byte, room *Room) [][]byte {
	kept := b.rest[:0]
	for _, msg := range b.rest {
		if len(msg) > room.Longest() {
			kept = append(kept, msg)
			continue
		}
		room.Add(len(msg))
		dst = append(dst, msg)
	}
	b.rest = kept
	return dst
}
