// Package bulk sends broadcasts that are too long for a packet. They are sent
// as user messages over streams. A member that receives one for the first time
// delivers it to its application and forwards it to a few other members.
package bulk

import (
	"bytes"
	"context"
	cryptorand "crypto/rand"
	"crypto/sha256"
	"math"
	"math/rand/v2"
	"slices"
	"sync"
	"time"

	"github.com/memberlist/memberlist/internal/core/swim"
	"github.com/memberlist/memberlist/internal/util/task"
)

const (
	// HeaderSize is the length of the header before the application's message.
	// The header consists of mark and an identifier.
	HeaderSize = len(mark) + len(id{})
	// mark distinguishes large broadcasts from other user messages. It is long
	// enough that no other message starts with it by chance.
	mark = "\x00\xf1large\xb7"

	// maxHeld is the maximum total size of the messages that are being
	// forwarded. If 4*BroadcasterOptions.MaxSize is more, that is the maximum
	// instead. So several of the longest messages always fit.
	maxHeld = 32 << 20
	// maxTransfers is the maximum number of messages that are being forwarded.
	// Each takes a few goroutines, however short it is.
	maxTransfers = 256
	// maxSends is the maximum number of concurrent sends. Slow sends do not
	// count. Each holds a connection, and the process may be limited to 1,024
	// files.
	maxSends = 64
	// maxSlow is the maximum number of slow sends to one member. Further
	// messages are not sent to that member. One slow send may be chance; more
	// would hold the memory of messages that the member does not read.
	maxSlow = 2
	// maxTries is how many members transfer.deliver tries. It stops at the
	// first one that accepts the message. Even if a third of the members has
	// failed, all tries fail only once in 27 times.
	maxTries = 3
	// A send counts as slow when it takes longer than slowTransferAfter, plus
	// one second for each slowRate bytes. A healthy member in a LAN or between
	// data centers is faster, even if TCP repeats a segment.
	slowTransferAfter = time.Second
	slowRate          = 4 << 20
)

// TooLarge is the reason for dropping a message that exceeds MaxSize.
const TooLarge = "too large"

// BroadcasterOptions are the settings of a Broadcaster and what it needs from the node.
// All fields but Zones are required.
type BroadcasterOptions struct {
	MaxSize int                 // longest broadcast that is forwarded, in bytes
	Self    string              // name of the local node
	Members func() []swim.Peer  // living members, including the local node
	Tasks   *task.Group         // runs the sends; closed when the node shuts down
	Drop    func(reason string) // counts a broadcast that was not sent or not forwarded
	Rand    *rand.Rand          // selects receivers; safe for concurrent use

	// Zones returns the zone of the local node and the living members by zone,
	// or "" if the node does not use zones.
	Zones func() (own string, members map[string][]swim.Peer)
	// Frame encodes a message for a stream.
	Frame func(msg []byte) ([]byte, error)
	// Send sends the result of Frame to a member. It is called once for each
	// receiver.
	Send func(ctx context.Context, to swim.Peer, framed []byte) error
}

// Broadcaster sends and forwards large broadcasts. The number and size of
// messages that it forwards concurrently are limited. A message that exceeds a
// limit is delivered, but not forwarded. Broadcaster is safe for concurrent
// use.
type Broadcaster struct {
	BroadcasterOptions
	salt  [16]byte      // random; makes the identifiers of this node's messages unique
	sends chan struct{} // holds one token for each send in progress

	transfers task.Quota // messages that are being forwarded
	held      task.Quota // their bytes
	receipts  receipts

	mu   sync.Mutex // no other lock is taken while it is held
	seen seen
	slow map[string]int // number of slow sends, by member
}

// NewBroadcaster returns a Broadcaster.
func NewBroadcaster(o BroadcasterOptions) *Broadcaster {
	b := &Broadcaster{BroadcasterOptions: o, sends: make(chan struct{}, maxSends), slow: make(map[string]int)}
	b.transfers.Limit, b.held.Limit = maxTransfers, int64(max(maxHeld, 4*o.MaxSize))
	_, _ = cryptorand.Read(b.salt[:]) // never returns an error
	return b
}

// Broadcast starts to send a message that GetBroadcasts has returned. Equal
// messages are sent only once, because GetBroadcasts usually returns each
// message several times.
func (b *Broadcaster) Broadcast(msg []byte) {
	if len(msg) > b.MaxSize {
		b.Drop(TooLarge)
		return
	}
	hash := sha256.New()
	hash.Write(b.salt[:])
	hash.Write(msg)
	id := id(hash.Sum(nil)) // the first 16 bytes
	if !b.reserve(len(msg)) {
		b.Drop("too many in progress")
		return // the message is not marked as seen, so it is sent if GetBroadcasts returns it again
	}
	if !b.markSeen(id) {
		b.release(len(msg))
		return
	}
	z := b.zones()
	if !z.worthwhile() {
		b.forward(id, pack(id, msg), len(msg), (*transfer).spreadToAll)
		return
	}
	id = id.from(b.Self).with(byZones)
	b.markSeen(id)
	packed := pack(id, msg)
	b.forward(id, packed, len(msg), func(t *transfer) {
		t.spreadInZone(z)
		t.cross(z, packed[HeaderSize:], func() { b.Receive(pack(id.with(detour), packed[HeaderSize:])) })
	})
}

// pack returns a message with the header of a large broadcast.
func pack(id id, body []byte) []byte { return slices.Concat([]byte(mark), id[:], body) }

// Receive handles a user message from a stream, and forwards it if it is a new
// large broadcast. body is the message for the application. deliver is false
// for a receipt, and for a large broadcast that was received before. If b is nil,
// large broadcasts are disabled.
func (b *Broadcaster) Receive(msg []byte) (body []byte, deliver bool) {
	if b == nil || len(msg) < HeaderSize || !bytes.HasPrefix(msg, []byte(mark)) {
		return msg, true
	}
	id := id(msg[len(mark):])
	body = msg[HeaderSize:]
	switch id.route() {
	case entering:
		return b.receiveEntering(id, body)
	case receipt:
		b.receipts.arrive(id, string(body))
		return nil, false
	}
	reserved := len(body) <= b.MaxSize && b.reserve(len(body))
	if !b.markSeen(id) {
		if reserved {
			b.release(len(body))
		}
		return nil, false
	}
	deliver = id.route() != detour || b.markSeen(id.with(byZones))
	if !reserved {
		b.Drop("not forwarded")
		return body, deliver
	}
	send := (*transfer).spreadToAll
	if z := b.zones(); z.own != "" && id.route() == byZones {
		send = func(t *transfer) { t.spreadInZone(z) }
	}
	b.forward(id, msg, len(body), send)
	return body, deliver
}

// markSeen records that a message has been seen, and reports whether it is new.
func (b *Broadcaster) markSeen(id id) bool {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.seen.add(id, time.Now())
}

// MaxLength returns the maximum length of a broadcast.
func (b *Broadcaster) MaxLength() int { return b.MaxSize }

// Busy reports whether the messages that are being forwarded use up half of a
// limit. The caller should then not request more broadcasts from the
// application.
func (b *Broadcaster) Busy() bool {
	return b.transfers.Held() >= b.transfers.Limit/2 || b.held.Held() >= b.held.Limit/2
}

// Pending returns the number of messages that are being forwarded, and their
// total size in bytes.
func (b *Broadcaster) Pending() (messages, size int) {
	return int(b.transfers.Held()), int(b.held.Held())
}

// reserve reserves n bytes for a message that will be forwarded. It returns
// false if a limit is reached, or if markSeen would remove an identifier that
// is still needed (see seen.full). It must therefore be called before markSeen.
func (b *Broadcaster) reserve(n int) bool {
	b.mu.Lock()
	full := b.seen.full(time.Now())
	b.mu.Unlock()
	if full || !b.transfers.Take(1, false) {
		return false
	}
	if !b.held.Take(n, false) {
		b.transfers.Release(1)
		return false
	}
	return true
}

// release releases n bytes that reserve has reserved for a message.
func (b *Broadcaster) release(n int) {
	b.transfers.Release(1)
	b.held.Release(n)
}

// forward calls send, which starts to send a message to several members. When
// that has ended, the reserved space is released. forward does not retain msg.
func (b *Broadcaster) forward(id id, msg []byte, reserved int, send func(*transfer)) {
	framed, err := b.Frame(msg)
	if err != nil {
		b.release(reserved)
		b.Drop("cannot be framed")
		return
	}
	t := &transfer{Broadcaster: b, id: id, framed: framed}
	send(t)
	t.Tasks.Go(func() {
		t.running.Wait()
		b.release(reserved)
	})
}

// transfer is one message that is being sent to several members.
type transfer struct {
	*Broadcaster
	id      id
	framed  []byte
	running sync.WaitGroup // functions that start has started
}

// start runs f on a goroutine, unless the node has shut down. The message stays
// reserved until f returns.
func (t *transfer) start(f func()) {
	t.running.Add(1)
	if !t.Tasks.Go(func() {
		defer t.running.Done()
		f()
	}) {
		t.running.Done()
	}
}

// spreadToAll forwards the message without regard to zones.
func (t *transfer) spreadToAll() { t.spread(t.Members(), nil) }

// spread sends the message to some of the members. It leaves out those of them
// for which skip returns true. skip may be nil.
func (t *transfer) spread(members []swim.Peer, skip func(swim.Peer) bool) {
	r := newRing(members, t.Self, t.id)
	for i := range fanOut(len(r.left)) {
		t.start(func() { t.deliver(r, i < successors, skip) })
	}
}

// deliver sends the message to one member of a ring. If that member does not
// accept the message in time, deliver tries another one. If successor is true,
// it selects successors of the local node on the ring, otherwise random members.
// It returns false if no member has accepted the message.
func (t *transfer) deliver(r *ring, successor bool, skip func(swim.Peer) bool) bool {
	for range maxTries {
		select {
		case t.sends <- struct{}{}: // blocks while maxSends sends are in progress
		case <-t.Tasks.Closed():
			return true
		}
		to, ok := r.next(successor, t.Rand)
		done := ok && (skip != nil && skip(to) || t.send(to))
		<-t.sends
		if done || !ok {
			return done
		}
	}
	t.Drop("no member accepts it")
	return false
}

// send sends the message to a member and reports whether that succeeded in
// time. A slow send continues in the background. A member with several slow
// sends gets no further messages.
func (t *transfer) send(to swim.Peer) bool {
	if t.isSlow(to.Name) {
		return false
	}
	sent := make(chan bool, 1)
	t.start(func() { sent <- t.Send(context.Background(), to, t.framed) == nil })
	select {
	case ok := <-sent:
		return ok
	case <-time.After(t.slowAfter()):
		t.countSlow(to.Name, 1)
		t.start(func() {
			select {
			case <-sent:
				t.countSlow(to.Name, -1)
			case <-t.Tasks.Closed():
			}
		})
	case <-t.Tasks.Closed():
	}
	return false
}

// slowAfter returns the time after which a send counts as slow.
func (t *transfer) slowAfter() time.Duration {
	return slowTransferAfter + time.Duration(len(t.framed))*time.Second/slowRate
}

// isSlow reports whether a member has so many slow sends that it gets no
// further messages.
func (b *Broadcaster) isSlow(name string) bool {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.slow[name] >= maxSlow
}

// countSlow adds n to the slow sends of a member.
func (b *Broadcaster) countSlow(name string, n int) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.slow[name] += n
	if b.slow[name] == 0 {
		delete(b.slow, name)
	}
}

// successors is the number of receivers that are the next members after the
// sender on the ring of the message: see ring. The other receivers are random.
// With two, the ring stays closed when one member fails.
const successors = 2

// fanOut returns the number of members to which each member sends a message, in
// a cluster with n other members: two successors and about ln n random members.
//
// If every member sent the message to k random members only, the probability
// that a given member does not receive it would be (1-k/n)^n, about exp(-k).
// For k = ln n, this is 1/n, so on average one member would not receive the
// message. This member receives it from its two predecessors on the ring,
// unless both have failed or have not received it either.
//
// In simulations with 20 members, none of 50,000 deliveries was missing. When a
// tenth of the members did not forward, 1 delivery in 2,000 was missing.
func fanOut(n int) int {
	return min(n, successors+int(math.Ceil(math.Log(float64(n+1)))))
}
