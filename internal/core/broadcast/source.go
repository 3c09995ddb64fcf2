package broadcast

import (
	"github.com/memberlist/memberlist/internal/core/gossip"
	"github.com/memberlist/memberlist/internal/util/task"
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
	// queued means that each message has come from a TransmitLimitedQueue, which
	// has announced it. Such an application needs no polls.
	queued kind = iota
	// runsDry is a source that the node cannot see into, such as a queue of the
	// application's own. It is polled. A received message causes a send too,
	// because the application may pass it on. Each application begins as this.
	runsDry
	// endless is such a source if it looks like a state: see dryness. It is only
	// polled, or each send would cause the next one at its receivers.
	endless
)

// appSource is the application's Delegate.
type appSource struct {
	*Options
	getBroadcasts func(overhead, limit int) [][]byte
	port          *port
	checker       queueChecker

	// These facts decide its kind. The first three never become false again.
	hasQueue    bool // a queue has reported
	unannounced bool // a message has come without a queue's notice
	notifies    bool // it has called PollBroadcasts
	dryness     dryness

	latest *call       // of take
	lastAt task.Latest // of the latest message, unless it was only state
}

func (a *appSource) kind() kind {
	switch {
	case a.hasQueue && !a.unannounced:
		return queued
	case a.dryness.isEndless():
		return endless
	}
	return runsDry
}

// call calls GetBroadcasts, and returns the record.
func (a *appSource) call(overhead, limit int, prefer Preference) *call {
	c := &call{prefer: prefer, isKept: a.HasZone}
	a.port.setCall(c)
	msgs := a.getBroadcasts(overhead, limit)
	a.port.setCall(nil)
	c.msgs, c.full = msgs, gossip.Fills(msgs, overhead, limit)
	for i := range c.reports {
		a.checker.check(&c.reports[i])
	}
	createsQueues := c.metQueue && len(msgs) > 0 && a.hasQueue && a.dryness.wasDry // a new one cannot wake the node
	a.unannounced = a.unannounced || c.isUnannounced() || createsQueues
	a.hasQueue = a.hasQueue || len(c.reports) > 0
	if len(msgs) > 0 && !a.dryness.isState() || c.announced() > 0 {
		a.lastAt.Note(a.Now())
	}
	return c
}

// ask calls GetBroadcasts for a packet with so many bytes of room. The limit always
// exceeds the overhead, as in hashicorp/memberlist: programs allocate the difference.
func (a *appSource) ask(room int, prefer Preference) *call {
	return a.call(overhead, overhead+max(1, longestIn(room)), prefer)
}

// take implements source.
func (a *appSource) take(room int, prefer Preference) *call {
	c := a.ask(room, prefer)
	a.latest = c
	if len(c.msgs) == 0 {
		a.dryness.sawNothing(a.Now())
		return c
	}
	a.dryness.hasMessages()
	if c.isUnannounced() {
		a.dryness.sawUnannounced(a.Now(), c.msgs, c.full)
	}
	return c
}

// beginSend forgets that the source was dry, if a queue has messages now.
func (a *appSource) beginSend() {
	if !a.port.queuesAreEmpty() {
		a.dryness.hasMessages()
	}
}

// notified is called after calls of PollBroadcasts. Each announces a broadcast,
// which may need a packet for each transmission. The application's queue may send
// it more often than the node's setting says, hence the factor of two.
func (a *appSource) notified(calls int64) {
	transmissions := gossip.TransmitLimit(max(1, a.RetransmitMult), a.Members.NumAlive())
	a.notifies = true
	a.dryness.polled(a.Now(), calls*2*int64(min(transmissions, maxPackets)))
}

// isDry implements source. Queues say when they are empty, but the node knows all
// of them only after it has asked until nothing came.
func (a *appSource) isDry() bool {
	return a.dryness.isDry() || a.kind() == queued && a.dryness.wasDry && a.port.queuesAreEmpty()
}

// needsMoreCalls reports whether only further calls can show what the source has
// left. A send then makes them at once.
func (a *appSource) needsMoreCalls() bool {
	switch {
	case a.isDry() || a.latest.queuesDemand() != none:
		return false
	case a.kind() == runsDry: // a busy queue gets new messages between any two sends
		return !a.latest.full && a.dryness.hasBacklog()
	}
	return a.kind() == queued // a queue that was not asked has messages
}

// isDrained reports whether neither the source nor any of its queues has messages.
func (a *appSource) isDrained() bool { return a.isDry() && a.port.queuesAreEmpty() }

// wakesNode reports whether the node learns of new messages without polls.
func (a *appSource) wakesNode() bool {
	return a.needsNoPolls() || a.kind() == queued && a.PollsAtProbes
}

// needsNoPolls reports whether even the polls after probes would find nothing new.
func (a *appSource) needsNoPolls() bool { return a.notifies || a.OnlyShared }

// demand implements source.
func (a *appSource) demand() demand {
	queues := a.latest.queuesDemand()
	switch {
	case a.isDrained() && a.wakesNode():
		return none
	case a.kind() != runsDry:
		return max(queues, poll)
	case a.latest.full && a.latest.isUnannounced():
		return backlog
	case a.Now().Sub(a.lastAt.Time()) < a.GossipInterval/2: // a message rarely comes alone
		return max(queues, more)
	}
	return max(queues, poll)
}

// sharedSource is the queue of package cluster.
type sharedSource struct {
	gossip.Supplier
	latest call
}

// take implements source.
func (s *sharedSource) take(room int, _ Preference) *call {
	left := gossip.UserRoom(room)
	msgs := s.Take(nil, &left)
	s.latest = call{msgs: msgs, full: gossip.Fills(msgs, overhead, room)}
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
	case s.latest.full:
		return backlog
	}
	return more
}

// longestIn returns the length of the longest user message in so much room.
func longestIn(room int) int { return room - 1 } // the type byte
