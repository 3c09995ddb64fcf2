package broadcast

// This file connects a TransmitLimitedQueue to the nodes that send its messages.
// The API does not: a node calls a Delegate, which calls the queue. All they have
// in common is the goroutine of that call, so the queue finds the node by the ID
// of that goroutine.
//
// Go offers the ID only as text, in the first line of a stack trace. These
// things depend on it:
//
//   - A queue wakes its node, which therefore sends at once, and need not poll.
//   - A queue says which messages are new, so they go on the ring. It also says
//     what remains, so the node can send a backlog faster, and Leave knows
//     whether to hand the state over.
//   - The node asks a queue for the same messages again, so that each reaches
//     several members at once.
//   - A queue takes its missing settings from the node, which also warns of
//     wrong ones, and of a message that fits no packet.
//   - The node sees when GetBroadcasts itself queues a broadcast or calls
//     Leave, and does not wake or wait for itself.
//
// A node could instead poll, and recognize new messages by their hash. That
// takes five to ten times as long, and four times the bytes if a Delegate
// stamps each copy. A field for an explicit link would serve only the programs
// that set it, so the ID would have to stay for all others.
//
// If a later Go changes the text, no queue finds its node, and each counts as
// an application's own queue: it is polled, and its broadcasts go to random
// members. One without settings warns, and sends each broadcast once.
// TestQueueWakesOnlyItsNodes then fails; adapt task.GoroutineID.

import (
	"slices"
	"sync"
	"sync/atomic"

	"github.com/memberlist/memberlist/internal/core/engine"
	"github.com/memberlist/memberlist/internal/util/task"
)

// Links are the links of one queue. The zero value is ready for use. Links is
// safe for concurrent use.
type Links struct {
	mu  sync.Mutex
	all []*Link
}

// A Link connects one queue and one node. A nil *Link stands for a caller that is
// no node.
type Link struct {
	port     *port
	nonEmpty bool    // the queue counts in port.nonEmpty; guarded by port.mu
	listing  listing // in port.inventory
}

// A port is what the queues know of a node.
type port struct {
	wake    chan struct{} // holds a token if there may be new messages
	options *Options      // set before the first call

	mu        sync.Mutex
	call      *call // the call of GetBroadcasts that is in progress, or nil
	nonEmpty  int   // number of queues that may have messages
	wasFilled bool  // a call has queued a broadcast itself
	closed    bool  // wake must not be used: its synctest bubble may have ended
	inventory inventory
}

func newPort() *port { return &port{wake: make(chan struct{}, 1)} }

// Caller returns the link to the node that is calling GetBroadcasts on this
// goroutine, or nil. To save time, it returns that to any known node that is in
// such a call. A second node of the same queue is then linked in a later call.
func (ls *Links) Caller() *Link {
	ls.mu.Lock()
	defer ls.mu.Unlock()
	if i := slices.IndexFunc(ls.all, func(l *Link) bool { return l.port.isCalling() }); i >= 0 {
		return ls.all[i]
	}
	p := currentPort()
	if p == nil {
		return nil
	}
	p.meetQueue()
	l := &Link{port: p}
	ls.all = append(ls.all, l)
	return l
}

// Notify tells the nodes of a new broadcast. It never blocks.
func (ls *Links) Notify() {
	ls.mu.Lock()
	defer ls.mu.Unlock()
	ls.all = slices.DeleteFunc(ls.all, func(l *Link) bool { return !l.notify() })
}

// notify wakes the node, and returns false if it has stopped. A broadcast that
// GetBroadcasts itself queues wakes nobody, or each call could cause the next.
func (l *Link) notify() bool {
	p := l.port
	p.mu.Lock()
	defer p.mu.Unlock()
	l.setNonEmpty(true)
	switch {
	case p.closed:
		return false
	case len(p.wake) > 0 && !p.wasFilled: // spares a busy queue's writers the cost of currentPort
	case p.call != nil && currentPort() == p:
		p.call.filled, p.wasFilled = true, true
	default:
		engine.Wake(p.wake)
	}
	return true
}

// Emptied tells the nodes that the application has removed all broadcasts. A node
// without members does not call the queue, and would not find that out.
func (ls *Links) Emptied() {
	ls.mu.Lock()
	defer ls.mu.Unlock()
	for _, l := range ls.all {
		l.port.mu.Lock()
		l.setNonEmpty(false)
		l.port.mu.Unlock()
	}
}

// Settings returns the node's RetransmitMult and its number of members. l must
// not be nil.
func (l *Link) Settings() (retransmitMult, numNodes int) {
	return l.port.options.RetransmitMult, l.port.options.Members.NumAlive()
}

// Preference returns what the node asks of a queue that sends each broadcast so
// many times.
func (l *Link) Preference(transmissions int) Preference {
	if l == nil || !usesRing(transmissions) {
		return 0
	}
	l.port.mu.Lock()
	defer l.port.mu.Unlock()
	if l.port.call == nil { // the application has called the queue beside the node
		return 0
	}
	return l.port.call.prefer
}

// Report adds a queue's report to the record of the node's call.
func (l *Link) Report(r Report) {
	if l == nil {
		return
	}
	l.port.mu.Lock()
	defer l.port.mu.Unlock()
	l.setNonEmpty(r.Remaining > 0)
	l.port.inventory.add(&l.listing, r)
	if c := l.port.call; c != nil {
		c.reports = append(c.reports, r)
	}
}

// setNonEmpty needs the lock of the port.
func (l *Link) setNonEmpty(nonEmpty bool) {
	switch {
	case nonEmpty && !l.nonEmpty:
		l.port.nonEmpty++
	case !nonEmpty && l.nonEmpty:
		l.port.nonEmpty--
	}
	l.nonEmpty = nonEmpty
}

// setCall begins a call of GetBroadcasts, or ends it if c is nil.
func (p *port) setCall(c *call) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.call = c
	p.inventory.called = p.inventory.called || c == nil
}

func (p *port) meetQueue() {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.call != nil {
		p.call.metQueue = true
	}
}

func (p *port) isCalling() bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.call != nil
}

func (p *port) queuesAreEmpty() bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.nonEmpty == 0
}

func (p *port) close() {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.closed = true
}

// portOf is goroutine-local storage. A goroutine reads only the entry with its
// own ID, so nothing passes from one node to another.
var portOf struct {
	goroutine sync.Map     // of *port, by task.GoroutineID
	entries   atomic.Int64 // without any, task.GoroutineID need not be called
}

// attach links p to the queues that are called on this goroutine, until detach is
// called.
func (p *port) attach() (detach func()) {
	id, ok := task.GoroutineID()
	if !ok {
		return p.close
	}
	portOf.goroutine.Store(id, p)
	portOf.entries.Add(1)
	return func() {
		p.close()
		portOf.entries.Add(-1)
		portOf.goroutine.CompareAndDelete(id, p)
	}
}

// currentPort returns the port that is attached to this goroutine, or nil. It
// takes some microseconds.
func currentPort() *port {
	if portOf.entries.Load() == 0 {
		return nil
	}
	id, _ := task.GoroutineID() // attach stores no entry without an ID
	entry, _ := portOf.goroutine.Load(id)
	p, _ := entry.(*port)
	return p
}
