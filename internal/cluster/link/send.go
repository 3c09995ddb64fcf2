package link

// This file alone decides between packet and stream. A packet is cheaper, but
// the network may drop all of them, or all long ones.

import (
	"container/list"
	"errors"
	"time"

	"github.com/memberlist/memberlist/internal/core/wire"
)

// Need is what the protocol of a message needs. A message that is too long for a
// packet takes a stream in any case, unless it is Spare.
type Need uint8

// The needs.
const (
	Cheap    Need = iota // a packet; a stream if packets do not reach the member, and both if they seem to reach nobody
	Repeated             // a packet and a stream: an earlier copy was not answered, and either way may be blocked
	Retry                // a stream, and also a packet if the hedge allows it
	Reliable             // a stream
	Spare                // another copy is on a stream already: a packet, if the hedge allows it
)

// Message is a message for one member. The fields from Ordered on matter only if
// it takes a stream. All functions may be nil.
type Message struct {
	To   string
	Data []byte // begins with wire.SharedDataPrefix; must not be modified before Done
	Need Need
	// Plain saves the CPU time of the compression if the member is Near.
	Plain bool

	// Ordered keeps the message behind the earlier Ordered ones for the member.
	// If one of them fails, all do.
	Ordered bool
	// Race, unless nil, is the same for all copies of the message.
	Race *Race

	// Obsolete reports whether the message need not be sent any more. It must
	// not take a lock.
	Obsolete func() bool
	// Refresh returns the data as it must be sent now, after it has waited.
	Refresh func() []byte
	// Late is called at most once, if the member is silent while others answer.
	// The message may still arrive.
	Late func()
	// Slow is called at most once, if the member is much slower than others for
	// a reason of its own. If that is known already, it is called before
	// Refresh. It needs Race and Late.
	Slow func()
	// Done is called once, with nil if the member has acknowledged the message.
	Done func(error)
}

// The errors for Message.Done, besides ErrRelayed and those of Carrier.SendStream.
var (
	errGone     = errors.New("the member is gone")
	errNoRoom   = errors.New("too much to send")
	errObsolete = errors.New("the message is obsolete")
)

const (
	// maxShort is the length of the longest message in the queue peer.short. So
	// the messages of protocols never wait for megabytes of other data.
	maxShort = 16 << 10
	// maxSize limits the memory of all messages. It is a last resort: those that
	// are not Ordered belong to calls in progress, which package rpc limits.
	maxSize = 1 << 30
)

// pending is a message that waits for a stream or its acknowledgement.
type pending struct {
	Message
	watch    *list.Element // in peer.watched, or nil
	refusals int           // how often it has met extension.ErrBusy
	isRacing bool          // it has a Race, and has not ended
	due      *time.Timer   // fires when it is overdue; nil until the Race is won
}

// size returns the memory of the message in bytes.
func (m *Message) size() int64 {
	const overhead = 200 // a pending and its functions, rounded up
	return int64(cap(m.Data)) + overhead
}

// Send sends a message, and does not wait for a stream. It returns false if the
// message takes none. Otherwise its functions are called, possibly before Send
// returns.
func (l *Link) Send(m Message) (takesStream bool) { return l.send(m, true) }

// send implements Send. Without mayRelay, the message takes the direct way.
func (l *Link) send(m Message, mayRelay bool) (takesStream bool) {
	if m.Slow != nil && l.memberIs(m.To, (*peer).isBottleneck) {
		m.Slow()
		m.Slow = nil
	}
	l.mu.Lock()
	p := l.find(m.To)
	if p == nil {
		l.mu.Unlock()
		return m.fail(errGone)
	}
	if mayRelay && l.isRelayed(p) {
		l.askAfter(p, askPause) // renews the echo, or finds that the link works again
		relay := p.detour.relay
		l.mu.Unlock()
		return l.Send(m.through(relay))
	}
	takesPacket, takesStream := l.choose(p, &m)
	if takesPacket || takesStream {
		l.sent += int64(len(m.Data))
	}
	to, how := p.Target, wire.AsConfigured
	if p.Near && m.Plain && len(m.Data) <= maxPlainPacket {
		how = wire.Uncompressed
	}
	var afterwards func()
	if takesStream {
		afterwards = l.enqueue(p, &pending{Message: m})
	}
	l.mu.Unlock()
	if takesPacket {
		l.core.SendPacket(to, m.Data, how)
	}
	if afterwards != nil {
		afterwards()
	}
	return takesStream
}

// maxPlainPacket is the length up to which compression saves a packet too little for
// its CPU time. A longer one needs it, because members without zones may be far apart.
const maxPlainPacket = 512

// fail ends a message for which there is no way, and returns the result of Send.
func (m *Message) fail(err error) (takesStream bool) {
	if m.Need == Spare {
		return false
	}
	if m.Done != nil {
		m.Done(err)
	}
	return true
}

// choose returns the ways of a message. l.mu is held.
func (l *Link) choose(p *peer, m *Message) (packet, stream bool) {
	fits := len(m.Data) <= l.maxPacket
	switch m.Need {
	case Cheap:
		return fits && !p.noPackets, !fits || !l.packetsPass(p)
	case Repeated:
		return fits, true
	case Retry:
		return fits && p.hedge.take(len(m.Data), p.stalled()), true
	case Spare:
		return fits && p.hedge.take(len(m.Data), p.stalled()), false
	}
	return false, true
}

// enqueue adds a message to a queue of its member, if there is room. l.mu is
// held. The result, unless nil, must be called without it.
func (l *Link) enqueue(p *peer, m *pending) (afterwards func()) {
	if !l.hasRoom(p, m) {
		return func() {
			l.opts.Dropped()
			m.fail(errNoRoom)
		}
	}
	q := p.queueFor(m)
	q.waiting = append(q.waiting, m)
	l.count(p, q, m.size())
	if m.Race != nil {
		l.enterRace(raceCopy{p, m})
	}
	l.startSender(p, q)
	if p.status == silent {
		return m.Late
	}
	if m.Late != nil {
		m.watch = p.watched.PushBack(m)
	}
	return nil
}

func (p *peer) queueFor(m *pending) *queue {
	switch {
	case m.Ordered:
		return &p.ordered
	case len(m.Data) <= maxShort:
		return &p.short
	}
	return &p.long
}

// hasRoom reports whether a message may be queued. Members that are slow or do
// not answer leave room for the others. l.mu is held.
func (l *Link) hasRoom(p *peer, m *pending) bool {
	size, limit := m.size(), l.opts.Limit
	switch {
	case p.status != answering:
		return l.size+size <= limit/2
	case m.Ordered && p.isSlow():
		return l.ordered+size <= limit/2
	case m.Ordered:
		return l.ordered+size <= limit && p.ordered.size+size <= limit/2
	}
	return l.size-l.ordered+size <= maxSize
}

// count adds to the memory of a queue. l.mu is held.
func (l *Link) count(p *peer, q *queue, size int64) {
	q.size += size
	l.size += size
	if q == &p.ordered && p.status != silent {
		l.ordered += size
	}
}

// IsSending reports whether any message waits for a stream or its
// acknowledgement.
func (l *Link) IsSending() bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.size > 0
}

// Acknowledged returns a number that grows whenever a member acknowledges a stream.
func (l *Link) Acknowledged() uint64 {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.acked
}

// Sent returns the total length of the messages for members so far.
func (l *Link) Sent() int64 {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.sent
}
