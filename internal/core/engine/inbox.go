package engine

import (
	"bytes"
	"cmp"
	"context"
	"slices"
	"sync"
	"time"

	"github.com/memberlist/memberlist/internal/core/swim"
)

const (
	// maxInboxBytes is the maximum size of all queued messages: 1,024 datagrams
	// of maximum length. An empty queue accepts a message of any size.
	maxInboxBytes = 64 << 20
	// maxEvents is the number of queued events above which outdated events are
	// removed. The start of a cluster of 10,000 members causes fewer events.
	maxEvents = 16 << 10
	// maxMinor is the maximum number of queued conflicts and ping results.
	// Without a limit, peers could cause any number of them.
	maxMinor = 128
	// maxMessageWait is the longest time that events wait for user messages. An
	// application that is blocked in NotifyMsg then hardly delays them.
	maxMessageWait = 100 * time.Millisecond
	// maxHold is the longest time that a message waits because of
	// Inbox.Hold. A join usually takes milliseconds, but one that
	// hangs must not stop all messages.
	maxHold = time.Second
	// longWait is the age of a queued message that shows a lasting overload. A
	// burst of 10,000 writes that take 5 ms each is handled sooner.
	longWait = time.Minute
)

// These are arguments of Options.Drop.
const (
	MessageQueue = "messages"  // the queue of user messages
	Duplicate    = "duplicate" // the reason if the queue is behind, and an equal message waits
	eventQueue   = "events"
	outdated     = "out of date" // the reason if later events have replaced one
)

// Inbox is the queue of everything that the application is told: membership
// events and the user messages in packets. They are delivered in the order in
// which they were received. hashicorp/memberlist delivers the newest first, which
// keeps values fresh behind an overloaded NotifyMsg. But bursts arrive much faster
// here, and in that order, a Serf agent gets far fewer events of a burst.
//
// NotifyMsg and the callbacks for events may block. A blocked callback delays
// everything behind it. A blocked NotifyMsg delays the messages behind it, but
// events for maxMessageWait at most: then all events that are queued at this
// time no longer wait for messages.
//
// User messages in streams are not queued here, but later events wait for them,
// too: see Reserve.
type Inbox struct {
	depth  int // maximum number of queued messages
	drop   func(queue, reason string)
	behind func(Backlog)

	// Both are nil unless AddLayer was called.
	notifyLayer func(*Event)
	app         *Inbox // the queue behind the layer

	// Each channel holds a token if the goroutine must check the queue again.
	wakeEvents, wakeMessages chan struct{}

	mu     sync.Mutex // no other lock is taken while it is held
	latest Place      // of the latest event or message

	events     []Event
	delivering Place // of the event that is being delivered; 0 if there is none
	conflicts  bool  // conflicts are queued
	pings      bool  // ping results are queued
	minor      int   // number of queued conflicts and ping results
	coalesceAt int   // outdated events are removed when there are more events than this and maxEvents

	messages []*messages // from packets, not delivered yet, by place
	count    int         // number of these messages
	bytes    int         // size of these messages and of those that the application is handling
	waiting  hashes      // of messages; nil unless the Inbox is behind
	awaited  []Place     // of the messages for which later events wait, in order
	flow     Flow

	isHeld bool // see Hold
}

// A Place is the position of an event, of the user messages of one packet, or of
// one message from a stream, in the order in which they were received. The first
// one is 1.
type Place uint64

// Event is an event that the application is notified of: Joined, Updated,
// Returned, Departed, Conflict or Pinged.
type Event struct {
	swim.Event
	place   Place
	flushed chan struct{} // not nil: this is no event, but a request of Flush to close the channel
}

// isChange reports whether the event is a change of the membership, not a
// conflict, a ping result or a request of Flush.
func (e *Event) isChange() bool {
	return e.flushed == nil && e.Kind != swim.Conflict && e.Kind != swim.Pinged
}

// messages are the user messages of one packet.
type messages struct {
	place    Place
	bodies   [][]byte
	received time.Time
	delayed  bool // they have arrived during a Hold
}

// Flow counts user messages from packets.
type Flow struct {
	Waiting int64 // including the one in NotifyMsg
	Handled int64 // since the start
	Dropped int64 // for lack of room, since the start
}

// Flow returns the counts of the application's messages.
func (b *Inbox) Flow() Flow {
	b = cmp.Or(b.app, b)
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.flow
}

// Backlog describes the user messages that wait for the application.
type Backlog struct {
	Messages, Bytes int
	Oldest          time.Duration // how long the first one has waited
}

// isOverload reports whether the backlog of an Inbox with this depth is more
// than a harmless burst: it fills three quarters of the Inbox, or is old.
func (l Backlog) isOverload(depth int) bool {
	return l.Messages > depth-depth/4 || l.Bytes > maxInboxBytes-maxInboxBytes/4 || l.Oldest > longWait
}

func newInbox(depth int, drop func(queue, reason string), behind func(Backlog)) *Inbox {
	return &Inbox{
		depth: depth, drop: drop, behind: behind,
		wakeEvents: make(chan struct{}, 1), wakeMessages: make(chan struct{}, 1),
	}
}

// Wake puts a token into a channel, unless it already contains one.
func Wake(c chan struct{}) {
	select {
	case c <- struct{}{}:
	default:
	}
}

// next returns the place for a new event or message. The lock must be held.
func (b *Inbox) next() Place {
	b.latest++
	return b.latest
}

// Enable starts to queue conflicts, ping results or both. Until then they are
// discarded.
func (b *Inbox) Enable(conflicts, pings bool) {
	if b.app != nil {
		b.app.Enable(conflicts, pings)
	}
	b.mu.Lock()
	defer b.mu.Unlock()
	b.conflicts, b.pings = b.conflicts || conflicts, b.pings || pings
}

// add queues events. If there are then too many, it removes outdated ones and
// returns their number. If the events come from a packet with user messages,
// before is the place of these messages, and the events are delivered before
// them. Otherwise it is 0.
func (b *Inbox) add(events []swim.Event, before Place) (removed int) {
	b.mu.Lock()
	defer b.mu.Unlock()
	for i := range events {
		switch {
		case !b.accepts(&events[i]):
		case before == 0:
			b.events = append(b.events, Event{Event: events[i], place: b.next()})
		default:
			b.insert(Event{Event: events[i], place: before})
		}
	}
	Wake(b.wakeEvents)
	queued := len(b.events)
	if queued <= max(maxEvents, b.coalesceAt) {
		return 0
	}
	b.events = coalesce(b.events)
	b.coalesceAt = 2 * len(b.events)
	return queued - len(b.events)
}

// insert queues an event before those with a later place, but after all
// others about the same member.
func (b *Inbox) insert(e Event) {
	at := len(b.events)
	for ; at > 0 && b.events[at-1].place > e.place; at-- {
		if id := b.events[at-1].Member.Identity; id != nil && id.Name == e.Member.Name {
			break
		}
	}
	b.events = slices.Insert(b.events, at, e)
}

// accepts reports whether an event must be queued. If it is a conflict or a
// ping result, accepts counts it.
func (b *Inbox) accepts(e *swim.Event) bool {
	switch e.Kind {
	case swim.Joined, swim.Updated, swim.Returned, swim.Departed:
		return true
	case swim.Conflict, swim.Pinged:
		wanted := b.conflicts && e.Kind == swim.Conflict || b.pings && e.Kind == swim.Pinged
		if wanted && b.minor < maxMinor {
			b.minor++
			return true
		}
	}
	return false
}

// Len returns the number of events that wait for delivery.
func (b *Inbox) Len() (n int) {
	if b.app != nil {
		n = b.app.Len()
	}
	b.mu.Lock()
	defer b.mu.Unlock()
	for i := range b.events {
		if b.events[i].flushed == nil {
			n++
		}
	}
	return n
}

// flush is Flush for this queue alone.
func (b *Inbox) flush(ctx context.Context, closing <-chan struct{}) {
	select {
	case <-b.flushed():
	case <-ctx.Done():
	case <-closing:
	}
}

// flushed returns a channel that is closed when all events queued so far are
// delivered.
func (b *Inbox) flushed() <-chan struct{} {
	b.mu.Lock()
	defer b.mu.Unlock()
	n := len(b.events)
	if n > 0 && b.events[n-1].flushed != nil {
		return b.events[n-1].flushed
	}
	done := make(chan struct{})
	if n == 0 && b.delivering == 0 {
		close(done)
		return done
	}
	b.events = append(b.events, Event{place: b.next(), flushed: done})
	return done
}

// Reserve returns the next place in the queue for user messages that have just
// been received. Later events wait for them until Finish is called. If the place
// is passed to Put, the Inbox calls Finish itself.
func (b *Inbox) Reserve() Place {
	b.mu.Lock()
	defer b.mu.Unlock()
	p := b.next()
	b.awaited = append(b.awaited, p)
	return p
}

// Finish records that the application has handled messages.
func (b *Inbox) Finish(p Place) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.finish(p)
}

// finish is Finish with the lock held.
func (b *Inbox) finish(p Place) {
	switch i, found := slices.BinarySearch(b.awaited, p); {
	case !found: // after ignoreMessages
	case i == 0 && len(b.awaited) > 1: // Delete would move a long queue for each message
		b.awaited = b.awaited[1:]
	default:
		b.awaited = slices.Delete(b.awaited, i, i+1)
	}
	if len(b.events) > 0 {
		Wake(b.wakeEvents)
	}
}

// Put queues copies of a packet's messages for delivery, the last one first. Of
// equally long messages, the sender's TransmitLimitedQueue returns the newest
// first. So the application usually receives messages in the order in which the
// sender has queued them. hashicorp/memberlist also delivers the last one
// first. If there is no space, Put drops messages. If the Inbox is behind, it
// also drops those that equal a waiting one: see checkBehind. It never blocks.
func (b *Inbox) Put(p Place, bodies [][]byte) {
	dropped, duplicates := b.put(p, bodies)
	for range duplicates {
		b.drop(MessageQueue, Duplicate)
	}
	for range dropped {
		b.drop(MessageQueue, "queue full")
	}
	if dropped == 0 { // otherwise the drops have been reported
		b.checkBacklog()
	}
}

// checkBacklog is CheckBacklog for this queue alone.
func (b *Inbox) checkBacklog() {
	if backlog := b.backlog(); backlog.isOverload(b.depth) {
		b.behind(backlog)
	}
}

// backlog returns the current Backlog.
func (b *Inbox) backlog() Backlog {
	b.mu.Lock()
	defer b.mu.Unlock()
	if len(b.messages) == 0 {
		return Backlog{}
	}
	return Backlog{Messages: b.count, Bytes: b.bytes, Oldest: time.Since(b.messages[0].received)}
}

// put is Put, but returns how many messages it has dropped for lack of space,
// and how many as duplicates.
func (b *Inbox) put(p Place, bodies [][]byte) (dropped, duplicates int) {
	m := &messages{place: p, received: time.Now()}
	b.mu.Lock()
	defer b.mu.Unlock()
	for _, body := range slices.Backward(bodies) {
		switch {
		case !b.hasRoom(body):
			dropped++
		case b.waiting.contains(body):
			duplicates++
		default:
			b.waiting.add(body, 1)
			b.count++
			b.bytes += len(body)
			m.bodies = append(m.bodies, bytes.Clone(body))
		}
	}
	b.flow.Waiting += int64(len(m.bodies))
	b.flow.Dropped += int64(dropped)
	if len(m.bodies) == 0 {
		b.checkBehind(dropped > 0)
		b.finish(p)
		return dropped, duplicates
	}
	if b.isHeld {
		m.delayed = true
		b.finish(p) // events do not wait for it
	}
	// Packets received later may already be queued, because this one has waited
	// for the Alive delegate.
	at, _ := slices.BinarySearchFunc(b.messages, m, func(x, y *messages) int { return cmp.Compare(x.place, y.place) })
	b.messages = slices.Insert(b.messages, at, m)
	Wake(b.wakeMessages)
	b.checkBehind(dropped > 0)
	return dropped, duplicates
}

// hasRoom reports whether a message fits into the queue. The lock must be held.
func (b *Inbox) hasRoom(body []byte) bool {
	return b.count < b.depth && (b.bytes == 0 || b.bytes+len(body) <= maxInboxBytes)
}

// Hold sets whether the messages in packets that are received from now on wait, for
// maxHold at most. Events do not wait for them, because the caller may be waiting
// for events.
func (b *Inbox) Hold(on bool) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.isHeld = on
	Wake(b.wakeMessages)
}

// deliverEvents is DeliverEvents for this queue alone.
func (b *Inbox) deliverEvents(closing <-chan struct{}, deliver func(*Event)) {
	var timeout <-chan time.Time // when the next event no longer waits for messages
	for {
		e, mustWait := b.nextEvent()
		if e != nil {
			timeout = nil
			if e.flushed != nil {
				close(e.flushed)
			} else {
				deliver(e)
			}
			continue
		}
		if !mustWait {
			timeout = nil
		} else if timeout == nil {
			timeout = time.After(maxMessageWait)
		}
		select {
		case <-b.wakeEvents:
		case <-timeout:
			b.ignoreMessages()
		case <-closing:
			return
		}
	}
}

// nextEvent removes the next event from the queue and returns it. The previous
// one has been delivered. It returns nil if there is none, or if the next event
// must wait for user messages.
func (b *Inbox) nextEvent() (e *Event, mustWait bool) {
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.delivering != 0 {
		b.delivering = 0
		Wake(b.wakeMessages)
	}
	if len(b.events) == 0 {
		b.events, b.coalesceAt = nil, 0
		return nil, false
	}
	first := b.events[0]
	if first.isChange() && len(b.awaited) > 0 && b.awaited[0] < first.place {
		return nil, true
	}
	b.events[0] = Event{}
	b.events = b.events[1:]
	b.delivering = first.place
	if first.flushed == nil && !first.isChange() {
		b.minor--
	}
	return &first, false
}

// ignoreMessages makes events no longer wait for the messages received so far.
func (b *Inbox) ignoreMessages() {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.awaited = nil
}

// deliverMessages is DeliverMessages for this queue alone.
func (b *Inbox) deliverMessages(closing <-chan struct{}, notify func([]byte)) {
	for {
		m, wait := b.nextMessages()
		if m != nil {
			for _, body := range m.bodies {
				notify(body)
				b.release(len(body))
			}
			b.Finish(m.place)
			continue
		}
		var timeout <-chan time.Time
		if wait > 0 {
			timeout = time.After(wait)
		}
		select {
		case <-b.wakeMessages:
		case <-timeout:
		case <-closing:
			return
		}
	}
}

// nextMessages removes the next messages from the queue and returns them. It
// returns nil if there are none, or if they must wait for an event or a Hold.
// wait is the longest time that they must wait for the latter.
func (b *Inbox) nextMessages() (m *messages, wait time.Duration) {
	b.mu.Lock()
	defer b.mu.Unlock()
	if len(b.messages) == 0 {
		return nil, 0
	}
	m = b.messages[0]
	if b.delivering != 0 && b.delivering <= m.place || len(b.events) > 0 && b.events[0].place <= m.place {
		return nil, 0
	}
	if b.isHeld && m.delayed {
		if wait := maxHold - time.Since(m.received); wait > 0 {
			return nil, wait
		}
	}
	b.messages[0] = nil
	b.messages = b.messages[1:]
	b.count -= len(m.bodies)
	for _, body := range m.bodies {
		b.waiting.add(body, -1)
	}
	if len(b.messages) == 0 {
		b.waiting = nil
	}
	return m, 0
}

// release releases the space of a message that the application has handled.
func (b *Inbox) release(size int) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.bytes -= size
	b.flow.Waiting--
	b.flow.Handled++
}
