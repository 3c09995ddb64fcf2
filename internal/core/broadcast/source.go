package broadcast

import (
	"time"

	"github.com/memberlist/memberlist/internal/core/gossip"
)

// A source supplies broadcasts.
type source interface {
	// take returns the messages for a packet with so many bytes of room. They
	// count as sent. The record is valid until the next call.
	take(room int, prefer Preference) *call
	// isDry reports whether the latest take has left nothing.
	isDry() bool
	// demand returns how soon the source needs the next send.
	demand() demand
}

// A kind says how the node learns of an application's messages.
type kind int

const (
	// runsDry is a source that the node cannot see into, such as a queue of the
	// application's own. It is polled. A received message causes a send too,
	// because the application may pass it on. Each application begins as this.
	runsDry kind = iota
	// endless is such a source if it has not run dry for long. It probably
	// returns its state in every call, so it is only polled: otherwise each send
	// would cause the next one at its receivers.
	endless
	// queued means that each message has come from a TransmitLimitedQueue, which
	// has announced it. Such an application needs no polls.
	queued
)

// The limits between runsDry and endless.
const (
	// dryCalls is how many empty results in a row show that a source is dry. It
	// may ask several queues in turn, or skip a call now and then.
	dryCalls = 4
	// maxRoomy is how many packets in a row may have room left. A queue that fits
	// into a packet is dry after the transmissions of one broadcast.
	maxRoomy = 128
	// maxBacklog is how many gossip intervals a backlog of full packets may last:
	// a minute by default. It is maxFirstBacklog if the source was never dry.
	maxBacklog      = 300
	maxFirstBacklog = 10
)

// appSource is the application's Delegate.
type appSource struct {
	*Options
	getBroadcasts func(overhead, limit int) [][]byte
	port          *port
	checker       queueChecker
	latest        call

	kind        kind
	unannounced bool      // some message has come without a queue's notice, so kind is never queued
	notifies    bool      // the application has called PollBroadcasts
	wasDry      bool      // it has run dry before, so each of its queues has been called
	empty       int       // results in a row without a message
	roomy       int       // unannounced results in a row that had room left
	full        bool      // the latest unannounced result has filled its packet
	dryBy       time.Time // when a source that has not run dry becomes endless
	lastAt      time.Time // of the latest message, unless that came from an endless source
}

// call calls GetBroadcasts, and returns the record.
func (a *appSource) call(overhead, limit int, prefer Preference) *call {
	c := &a.latest
	*c = call{prefer: prefer, reports: c.reports[:0]}
	a.port.setCall(c)
	c.msgs = a.getBroadcasts(overhead, limit)
	a.port.setCall(nil)
	for i := range c.reports {
		a.checker.check(&c.reports[i])
	}
	a.unannounced = a.unannounced || c.isUnannounced()
	switch {
	case !a.unannounced && len(c.reports) > 0:
		a.kind = queued
	case a.unannounced && a.kind == queued:
		a.kind = runsDry
		a.allowBacklog(maxFirstBacklog)
	}
	if len(c.msgs) > 0 && (a.kind != endless || !c.filled && c.fromQueues() > 0) {
		a.lastAt = a.Now()
	}
	return c
}

// beginSend forgets that the source was dry, if a queue has messages now.
func (a *appSource) beginSend() {
	if !a.port.queuesAreEmpty() {
		a.empty = 0
	}
}

// take implements source.
func (a *appSource) take(room int, prefer Preference) *call {
	limit := longestIn(room) + overhead
	c := a.call(overhead, limit, prefer)
	if a.empty++; len(c.msgs) > 0 {
		a.empty = 0
	}
	switch {
	case a.empty >= dryCalls:
		a.ranDry()
	case c.isUnannounced():
		a.judge(gossip.Fills(c.msgs, overhead, limit))
	}
	return c
}

// ranDry is called when the source has nothing left.
func (a *appSource) ranDry() {
	a.wasDry, a.roomy, a.full = true, 0, false
	a.allowBacklog(maxBacklog)
	if a.kind == endless {
		a.kind = runsDry
	}
}

// judge decides between runsDry and endless after an unannounced result.
func (a *appSource) judge(full bool) {
	if a.dryBy.IsZero() {
		a.allowBacklog(maxFirstBacklog)
	}
	if a.roomy++; full {
		a.roomy = 0
	}
	a.full, a.kind = full, runsDry
	if a.roomy >= maxRoomy || a.Now().After(a.dryBy) {
		a.kind = endless
	}
}

func (a *appSource) allowBacklog(intervals time.Duration) {
	a.dryBy = a.Now().Add(intervals * a.GossipInterval)
}

// notified is called after PollBroadcasts.
func (a *appSource) notified() {
	a.notifies = true
	a.allowBacklog(maxBacklog)
}

// wakesOnMessage reports whether a received message should cause a send.
func (a *appSource) wakesOnMessage() bool { return a.kind == runsDry }

// isDry implements source.
func (a *appSource) isDry() bool {
	return a.empty >= dryCalls || a.kind == queued && a.wasDry && a.port.queuesAreEmpty()
}

// needsMoreCalls reports whether only further calls can show what the source has
// left. A send then makes them at once. A busy source would otherwise get new
// messages between any two sends, and never be seen dry.
func (a *appSource) needsMoreCalls() bool {
	switch {
	case a.isDry() || a.latest.queuesDemand() != none:
		return false
	case a.kind == runsDry:
		return a.roomy > maxRoomy/4
	}
	return a.kind == queued // a queue that has not been asked has messages
}

// demand implements source.
func (a *appSource) demand() demand {
	queues := a.latest.queuesDemand()
	switch {
	case a.isDry() && a.port.queuesAreEmpty() && (a.notifies || a.kind == queued && a.PollsAtProbes):
		return none
	case a.kind != runsDry:
		return max(queues, poll)
	case a.full && a.notifies:
		return backlog
	case !a.full && a.Now().Sub(a.lastAt) < a.GossipInterval/2: // one message rarely comes alone
		return max(queues, more)
	}
	return max(queues, poll)
}

// sharedSource is the queue of package cluster.
type sharedSource struct {
	gossip.Supplier
	latest call
	full   bool // the latest result has filled its packet
}

// take implements source.
func (s *sharedSource) take(room int, _ Preference) *call {
	left := gossip.UserRoom(room)
	s.latest.msgs = s.Take(nil, &left)
	s.full = gossip.Fills(s.latest.msgs, overhead, room)
	return &s.latest
}

// isDry implements source.
func (s *sharedSource) isDry() bool { return len(s.latest.msgs) == 0 }

// demand implements source.
func (s *sharedSource) demand() demand {
	switch {
	case !s.Waiting():
		return none
	case s.isDry(): // nothing fits
		return poll
	case s.full:
		return backlog
	}
	return more
}

// longestIn returns the length of the longest user message in so much room.
func longestIn(room int) int { return room - 1 } // the type byte
