package memnet

import (
	"cmp"
	"slices"
	"sync"
	"time"
)

const (
	// defaultQueue is a usual size of a router's buffer: the round-trip time of
	// a long path.
	defaultQueue = 100 * time.Millisecond
	// A stream's turn lasts for turnTime, or for one TCP segment on Ethernet if
	// that takes longer. Shorter turns would only cost CPU time.
	turnTime       = time.Millisecond
	minSegmentSize = 1460
)

// bottleneck is a FIFO queue that is served at a limited rate. It stores no
// data: it tells a sender when its data will have passed.
//
// Datagrams are dropped while the queue is full. Streams get the result of TCP's
// congestion control without its mechanism: they take turns, lose nothing, keep
// the queue half full, and give way to datagrams down to one queued segment.
type bottleneck struct {
	// mu is locked after the network's mutex, and before that of a flow.
	mu        sync.Mutex
	bandwidth int64         // in bits per second; positive
	queue     time.Duration // the wait at which the queue is full
	emptyAt   time.Time     // when all queued data has passed
	segmentAt time.Time     // when the last queued segment of a stream has passed
	waiting   []*flow       // the flows with unsent data, in the order of their turns
	timer     *time.Timer   // fires at the next turn
}

// withLimit returns b with a new limit. Queued data keeps its schedule. A nil
// bottleneck and a bandwidth of 0 stand for no limit. The network's mutex must
// be held.
func (b *bottleneck) withLimit(bandwidth int64, queue time.Duration) *bottleneck {
	if bandwidth == 0 {
		return nil
	}
	if b == nil {
		b = new(bottleneck)
	}
	b.mu.Lock()
	defer b.mu.Unlock()
	b.bandwidth, b.queue = bandwidth, cmp.Or(queue, defaultQueue)
	return b
}

// narrowest returns the first bottleneck with the lowest bandwidth, or nil if
// all are nil. The network's mutex must be held.
func narrowest(path ...*bottleneck) (found *bottleneck) {
	for _, b := range path {
		if b != nil && (found == nil || b.bandwidth < found.bandwidth) {
			found = b
		}
	}
	return found
}

// wait returns how long new data would wait in the queue. b may be nil.
func (b *bottleneck) wait() time.Duration {
	if b == nil {
		return 0
	}
	b.mu.Lock()
	defer b.mu.Unlock()
	return max(0, time.Until(b.emptyAt))
}

// addDatagram returns the time that a datagram needs to pass, or false if it is
// dropped. b may be nil.
func (b *bottleneck) addDatagram(size int) (time.Duration, bool) {
	if b == nil {
		return 0, true
	}
	b.mu.Lock()
	defer b.mu.Unlock()
	if time.Until(b.emptyAt) >= b.queue {
		return 0, false
	}
	return time.Until(b.enqueue(size)), true
}

// addFlow gives turns to a flow until it has nothing to send.
func (b *bottleneck) addFlow(f *flow) {
	b.mu.Lock()
	if !slices.Contains(b.waiting, f) {
		b.waiting = append(b.waiting, f)
	}
	b.mu.Unlock()
	b.serveFlows()
}

// serveFlows gives the turns that are due, and sets the timer for the next one.
func (b *bottleneck) serveFlows() {
	b.mu.Lock()
	defer b.mu.Unlock()
	for len(b.waiting) > 0 {
		halfFullAt := b.emptyAt.Add(-b.queue / 2)
		if wait := min(time.Until(halfFullAt), time.Until(b.segmentAt)); wait > 0 {
			b.setTimer(wait)
			return
		}
		f := b.waiting[0]
		b.waiting = b.waiting[1:]
		if hasMore := f.takeTurn(b); hasMore {
			b.waiting = append(b.waiting, f)
		}
	}
}

// setTimer schedules serveFlows. The mutex must be held.
func (b *bottleneck) setTimer(wait time.Duration) {
	if b.timer == nil {
		b.timer = time.AfterFunc(wait, b.serveFlows)
		return
	}
	b.timer.Reset(wait)
}

// addSegment queues one turn's part of a flow's unsent bytes. It returns the
// size of that part, and when it has passed. The mutex must be held.
func (b *bottleneck) addSegment(unsent int) (size int, passed time.Time) {
	perTurn := max(minSegmentSize, b.bandwidth/8/int64(time.Second/turnTime))
	size = int(min(int64(unsent), perTurn))
	b.segmentAt = b.enqueue(size)
	return size, b.segmentAt
}

// enqueue returns when size further bytes have passed. The mutex must be held.
func (b *bottleneck) enqueue(size int) time.Time {
	if now := time.Now(); b.emptyAt.Before(now) {
		b.emptyAt = now
	}
	b.emptyAt = b.emptyAt.Add(time.Duration(8 * int64(size) * int64(time.Second) / b.bandwidth))
	return b.emptyAt
}
