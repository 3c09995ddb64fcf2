package packet

import (
	"sync"
	"time"

	"github.com/memberlist/memberlist/internal/core/swim"
	"github.com/memberlist/memberlist/internal/util/logging"
	"github.com/memberlist/memberlist/internal/util/task"
	"github.com/memberlist/memberlist/internal/util/telemetry"
)

const (
	// maxWaiting is the maximum number of queued packets for one destination.
	// Above it, the oldest packet is dropped. A burst of gossip fits, and older
	// packets are probably outdated.
	maxWaiting = 64
	// maxDestinations is the maximum number of destinations with queued
	// packets. Each has a goroutine. Non-members may use only half of them,
	// because any host can send packets that cause replies.
	maxDestinations = 1024
	// maxQueuedBytes is the maximum size of all queued packets. Above it, the
	// oldest packets of the destination with the most bytes are dropped. Full
	// queues of usual packets to several hundred destinations fit.
	maxQueuedBytes = 64 << 20
	// A destination becomes slow if a write takes longer than slowAfter, or if
	// more than maxBurst packets wait for that long. Shorter queues are normal
	// for the successor on the ring, which must not miss a broadcast.
	slowAfter = 10 * time.Millisecond
	maxBurst  = 16
)

// sendQueue holds the packets for a writer that may block. Each destination has
// a goroutine of its own while packets wait for it, so a blocked write delays
// only packets to the same destination.
type sendQueue struct {
	writer  Writer
	tasks   *task.Group
	log     *logging.Limiter
	metrics *telemetry.Recorder
	// isMember reports whether a peer is a living member.
	isMember func(swim.Peer) bool
	overTCP  func() bool // see Endpoint.OverTCP

	mu           sync.Mutex                 // no other lock is taken while it is held
	destinations map[swim.Peer]*destination // only those with packets
	bytes        int                        // size of all packets that wait or are being written
}

// destination is a peer with packets that wait or are being written.
type destination struct {
	waiting  [][]byte
	bytes    int           // size of these packets and of the one that is being written
	keptUpAt time.Time     // when the queue was last empty, or short after a quick write
	idle     chan struct{} // closed when all packets are written
}

// isSlow reports whether the destination has become slow. It stays so until its
// queue is empty.
func (d *destination) isSlow() bool { return time.Since(d.keptUpAt) > slowAfter }

// put queues a packet. It never blocks.
func (q *sendQueue) put(packet []byte, to swim.Peer) {
	if q.onlyForMember(to) && !q.isMember(to) {
		q.metrics.Drop("packet", "send queue full")
		return
	}
	isNew, dropped := q.add(packet, to)
	for range dropped {
		q.metrics.Drop("packet", "send queue full")
	}
	if isNew {
		q.tasks.Go(func() { q.drain(to) })
	}
}

// onlyForMember reports whether a packet may be queued only if the peer is a
// member. This is so if the peer is a new destination and there are many
// others.
func (q *sendQueue) onlyForMember(to swim.Peer) bool {
	q.mu.Lock()
	defer q.mu.Unlock()
	return len(q.destinations) >= maxDestinations/2 && q.destinations[to] == nil
}

// add queues a packet. If isNew is true, the caller must start a goroutine for
// the destination. dropped is the number of packets that were dropped to limit
// the queue, which may include the new one.
func (q *sendQueue) add(packet []byte, to swim.Peer) (isNew bool, dropped int) {
	q.mu.Lock()
	defer q.mu.Unlock()
	d := q.destinations[to]
	isNew = d == nil
	if isNew {
		if len(q.destinations) >= maxDestinations {
			return false, 1
		}
		d = &destination{keptUpAt: time.Now(), idle: make(chan struct{})}
	}
	if len(d.waiting) >= maxWaiting {
		q.dropOldest(d)
		dropped++
	}
	for q.bytes+len(packet) > maxQueuedBytes {
		largest := q.largest()
		if largest == nil {
			return false, dropped + 1
		}
		q.dropOldest(largest)
		dropped++
	}
	d.waiting = append(d.waiting, packet)
	d.bytes += len(packet)
	q.bytes += len(packet)
	q.destinations[to] = d
	return isNew, dropped
}

// dropOldest drops the oldest packet for a destination. The lock must be held.
func (q *sendQueue) dropOldest(d *destination) {
	oldest := d.waiting[0]
	d.waiting[0] = nil
	d.waiting = d.waiting[1:]
	d.bytes -= len(oldest)
	q.bytes -= len(oldest)
}

// largest returns the destination with the most bytes, among those with waiting
// packets. It returns nil if no packet waits. The lock must be held.
func (q *sendQueue) largest() (largest *destination) {
	for _, d := range q.destinations {
		if len(d.waiting) > 0 && (largest == nil || d.bytes > largest.bytes) {
			largest = d
		}
	}
	return largest
}

// next returns the next packet for a destination. written is the size of the
// packet that was just written, which is subtracted from the queued bytes. If
// no packet waits, next removes the destination and returns false.
func (q *sendQueue) next(to swim.Peer, written int) (packet []byte, ok bool) {
	q.mu.Lock()
	defer q.mu.Unlock()
	d := q.destinations[to]
	q.bytes -= written
	d.bytes -= written
	if len(d.waiting) == 0 {
		delete(q.destinations, to)
		close(d.idle)
		return nil, false
	}
	if len(d.waiting) <= maxBurst && !d.isSlow() {
		d.keptUpAt = time.Now()
	}
	packet, d.waiting = d.waiting[0], d.waiting[1:]
	return packet, true
}

// drain writes the packets for a destination until its queue is empty.
func (q *sendQueue) drain(to swim.Peer) {
	for packet, ok := q.next(to, 0); ok; packet, ok = q.next(to, len(packet)) {
		select {
		case <-q.tasks.Closed():
			return
		default:
		}
		if err := q.writer.WritePacket(packet, to); err != nil {
			recordWriteError(err, q.metrics, q.log)
			q.giveUp(to)
		}
	}
}

// giveUp is called after a failed write. Over TCP, it drops the packets for a
// peer that is not a member: each would hold the transport for another timeout.
func (q *sendQueue) giveUp(to swim.Peer) {
	if !q.overTCP() || q.isMember(to) {
		return
	}
	for range q.dropWaiting(to) {
		q.metrics.Drop("packet", "write failed")
	}
}

// dropWaiting drops the packets that wait for a destination, and returns their
// number.
func (q *sendQueue) dropWaiting(to swim.Peer) (dropped int) {
	q.mu.Lock()
	defer q.mu.Unlock()
	for d := q.destinations[to]; len(d.waiting) > 0; dropped++ {
		q.dropOldest(d)
	}
	return dropped
}

// isSlow reports whether the writer does not keep up with a destination's packets.
func (q *sendQueue) isSlow(to swim.Peer) bool {
	q.mu.Lock()
	defer q.mu.Unlock()
	d := q.destinations[to]
	return d != nil && d.isSlow()
}

// flush waits until the queue of each current destination has been empty once.
// It returns early when acked or timeout is closed or the node shuts down.
func (q *sendQueue) flush(acked, timeout <-chan struct{}) {
	q.mu.Lock()
	busy := make([]<-chan struct{}, 0, len(q.destinations))
	for _, d := range q.destinations {
		busy = append(busy, d.idle)
	}
	q.mu.Unlock()
	for _, idle := range busy {
		select {
		case <-idle:
		case <-acked:
			return
		case <-timeout:
			return
		case <-q.tasks.Closed():
			return
		}
	}
}
