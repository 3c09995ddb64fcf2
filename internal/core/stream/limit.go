package stream

import (
	"context"
	"net"
	"net/netip"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/memberlist/memberlist/internal/util/address"
)

const (
	// MaxServedBytes limits the total memory of the streams that other nodes
	// opened. It is enough for several push/pulls of the maximum size, or for
	// thousands of typical ones.
	MaxServedBytes = 192 << 20
	// maxDialedBytes limits the total memory of the streams that this node
	// opened. The limits are separate, so that other nodes cannot prevent this
	// one from joining.
	maxDialedBytes = 128 << 20
	// MaxBacklog limits the memory of data that the application has not handled
	// yet. When the limit is reached, no further user messages are read: see
	// served.awaitTurn. Those that are being read may exceed it. Three messages
	// of the maximum size fit.
	MaxBacklog = 64 << 20
	// AlwaysAllowed is the memory that each stream may use even if one of the
	// first two limits is reached. It is enough for a ping.
	AlwaysAllowed = 16 << 10
	// GoroutineCost is the approximate memory of a goroutine that waits for the
	// application.
	GoroutineCost = 8 << 10
)

const (
	// slotGrace is how late a peer may be with its message (see Progress.late)
	// before its stream can be evicted. A peer sends immediately after it has
	// connected, but this node may take a few milliseconds to read the data
	// while it is busy.
	slotGrace = 50 * time.Millisecond
	// slotRate is the number of bytes per second that a peer must send on
	// average, so that its stream is not evicted. Even a poor link is faster,
	// but a peer cannot hold a slot with a byte now and then.
	slotRate = 16 << 10
)

// Slots limits the number of streams. When all slots are in use, a new stream
// gets the slot of the one whose peer has the longest delay (see
// Progress.late), and that stream is closed.
type Slots struct {
	Limit int

	mu   sync.Mutex  // no other lock is taken while it is held
	held []*Progress // the streams that have a slot
}

// Progress is how much a peer has sent of the current message of a stream.
type Progress struct {
	conn     net.Conn
	opened   time.Time
	began    atomic.Int64    // when the message or the wait for it began, in nanoseconds since opened
	received atomic.Int64    // bytes of the message
	complete atomic.Bool     // the message has been read
	evicted  context.Context // canceled when the stream has lost its slot
	cancel   func()          // cancels evicted
}

// NewProgress returns the progress of a new stream.
func NewProgress(conn net.Conn) *Progress {
	evicted, cancel := context.WithCancel(context.Background())
	return &Progress{conn: conn, opened: time.Now(), evicted: evicted, cancel: cancel}
}

// begin records that a message begins, or that the stream waits for one.
func (p *Progress) begin(now time.Time) {
	p.began.Store(int64(now.Sub(p.opened)))
	p.received.Store(0)
	p.complete.Store(false)
}

// Complete records that the message has been read. The stream then cannot be
// evicted.
func (p *Progress) Complete() { p.complete.Store(true) }

// late returns how late the peer is with its message: the time since the
// message began, minus the time that the received bytes take at slotRate.
func (p *Progress) late(now time.Time) time.Duration {
	if p.complete.Load() {
		return 0
	}
	atSlotRate := time.Duration(p.received.Load()) * time.Second / slotRate
	return p.age(now) - atSlotRate
}

// age returns the time since the message, or the wait for it, began.
func (p *Progress) age(now time.Time) time.Duration {
	return now.Sub(p.opened) - time.Duration(p.began.Load())
}

// isEvicted reports whether the stream has lost its slot.
func (p *Progress) isEvicted() bool { return p.evicted.Err() != nil }

// Enter takes a slot for a stream, and evicts another stream if necessary. It
// returns false if no slot is free and no stream can be evicted.
func (s *Slots) Enter(p *Progress) bool {
	toEvict, ok := s.take(p)
	if toEvict != nil {
		toEvict.cancel()
		_ = toEvict.conn.SetReadDeadline(longAgo) // ends its reads; an error means that the connection is closed
	}
	return ok
}

// take is Enter without the eviction. toEvict is the stream that has lost its
// slot to p, or nil. The caller must evict it.
func (s *Slots) take(p *Progress) (toEvict *Progress, ok bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if len(s.held) < s.Limit {
		s.held = append(s.held, p)
		return nil, true
	}
	now, longest, at := time.Now(), slotGrace, -1
	for i, x := range s.held {
		if late := x.late(now); late >= longest {
			longest, at = late, i
		}
	}
	if at < 0 {
		return nil, false
	}
	toEvict, s.held[at] = s.held[at], p
	return toEvict, true
}

// Leave gives back the slot of a stream. It has no effect if the stream has
// none.
func (s *Slots) Leave(p *Progress) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if i := slices.Index(s.held, p); i >= 0 {
		last := len(s.held) - 1
		s.held[i], s.held[last] = s.held[last], nil
		s.held = s.held[:last]
	}
}

// Receiving returns for how long the oldest incomplete message has been
// arriving, or 0 if there is none.
func (s *Slots) Receiving() (longest time.Duration) {
	s.mu.Lock()
	defer s.mu.Unlock()
	now := time.Now()
	for _, p := range s.held {
		if p.received.Load() > 0 && !p.complete.Load() {
			longest = max(longest, p.age(now))
		}
	}
	return longest
}

// Len returns the number of slots in use.
func (s *Slots) Len() int {
	s.mu.Lock()
	defer s.mu.Unlock()
	return len(s.held)
}

// sources counts the streams of each source IP address. A stream is no longer
// counted once it is known to be a push/pull: push/pulls must not be refused,
// because nothing else repairs what gossip has lost.
type sources struct {
	limit int // 0: any number, and nothing is counted

	mu   sync.Mutex // no other lock is taken while it is held
	open map[netip.Addr]int
}

// enter counts a stream from an address until leave is called. Further calls of
// leave have no effect. overLimit reports whether the address has too many
// streams. Such a stream is served only if it is a push/pull.
func (s *sources) enter(from net.Addr) (overLimit bool, leave func()) {
	if s.limit <= 0 {
		return false, func() {}
	}
	ip := address.Of(from).Addr()
	if !ip.IsValid() {
		return false, func() {}
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.open == nil {
		s.open = make(map[netip.Addr]int)
	}
	s.open[ip]++
	return s.open[ip] > s.limit, sync.OnceFunc(func() { s.leave(ip) })
}

// leave stops counting one of the streams from an IP address.
func (s *sources) leave(ip netip.Addr) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.open[ip]--
	if s.open[ip] == 0 {
		delete(s.open, ip)
	}
}

// Sources returns the number of source addresses with counted streams.
func (s *Server) Sources() int {
	s.sources.mu.Lock()
	defer s.sources.mu.Unlock()
	return len(s.sources.open)
}
