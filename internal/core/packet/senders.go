package packet

// This file lets a TransmitLimitedQueue wake the node that sends its messages,
// and tell it which of them are new. The API does not connect the two: the node
// calls a Delegate, which calls the queue. All they have in common is the
// goroutine of that call, so the queue finds the node by the ID of that
// goroutine.
//
// If a later Go changes the text that the ID is read from, no queue finds its
// node. Broadcasts then wait for the next gossip round and go to random members,
// as with hashicorp/memberlist, and TestQueueWakesOnlyItsNodes fails.

import (
	"bytes"
	"runtime"
	"slices"
	"strconv"
	"sync"
	"sync/atomic"

	"github.com/memberlist/memberlist/internal/core/engine"
)

// A Sender is what a queue knows of a node. A nil *Sender stands for a caller
// that is no node.
type Sender struct {
	newMessages chan struct{} // holds a token if there may be new messages
	hasQueue    atomic.Bool   // a queue notifies the node
	stopped     atomic.Bool   // newMessages must not be used: its synctest bubble may have ended
	checker     queueChecker

	// The current call of GetBroadcasts:
	calling    atomic.Bool
	preference atomic.Uint32 // a Preference
	returned   atomic.Int64  // number of messages that queues have returned
	forRing    atomic.Int64  // size of those that are new, and should go to the successor
	waiting    atomic.Int64  // length of a new message that has found no room; 0 if there is none
}

// A Preference tells a queue which messages to return. If it has none of these,
// it returns those that were sent least often.
type Preference uint32

// The preferences, in the order in which a queue tries them.
const (
	// PreferNew asks for new messages without any others. The successor would
	// get those a second time, instead of a member that lacks them.
	PreferNew Preference = 1 << iota
	// PreferLatest asks for the messages of the previous packet again.
	PreferLatest
)

// Preference returns what the node asks of a queue in this call.
func (s *Sender) Preference(call *QueueCall) Preference {
	if s == nil || !call.usesRing() {
		return 0
	}
	return Preference(s.preference.Load())
}

// Report tells the node what a queue has returned, and lets it warn of mistakes
// that the call shows.
func (s *Sender) Report(call *QueueCall) {
	if s == nil {
		return
	}
	s.returned.Add(int64(call.Returned))
	if call.LongestUnsent > 0 {
		s.waiting.Store(int64(call.LongestUnsent))
	}
	if call.usesRing() {
		s.forRing.Add(int64(call.NewBytes))
	}
	s.checker.check(call)
}

// A QueueCall describes a call of GetBroadcasts on a queue that was not empty.
type QueueCall struct {
	Overhead, Limit int // the arguments
	RetransmitMult  int
	NumNodes        int  // the result of that function; 0 if it is nil
	Transmissions   int  // of each broadcast, as it follows from these two
	Returned        int  // number of messages
	NewBytes        int  // size of those that were never returned before
	LongestUnsent   int  // length of the longest message that the queue has never returned
	AtRisk          bool // a message has gone to one member at most, which may have failed
}

// usesRing reports whether the successor gets the first transmission. If that
// were the only one, no other member would ever hear from this one.
func (c *QueueCall) usesRing() bool { return c.Transmissions > 1 }

// senderOf is goroutine-local storage. A goroutine reads only the entry with
// its own ID, so nothing passes from one node to another.
var senderOf struct {
	goroutine sync.Map     // of *Sender, by goroutineID
	entries   atomic.Int64 // without any, goroutineID need not be called
}

// run calls f. Queues that f uses on the same goroutine notify s, until f
// returns.
func (s *Sender) run(f func()) {
	id, ok := goroutineID()
	if !ok {
		f()
		return
	}
	senderOf.goroutine.Store(id, s)
	senderOf.entries.Add(1)
	defer func() {
		s.stopped.Store(true)
		senderOf.entries.Add(-1)
		senderOf.goroutine.Delete(id)
	}()
	f()
}

// currentSender returns the Sender that runs on this goroutine, or nil. It takes
// some microseconds.
func currentSender() *Sender {
	if senderOf.entries.Load() == 0 {
		return nil
	}
	id, _ := goroutineID() // run stores no entry without an ID
	entry, _ := senderOf.goroutine.Load(id)
	s, _ := entry.(*Sender)
	return s
}

// goroutineID returns the number in the first line of a stack trace, such as
// "goroutine 18 [running]:". The runtime offers no other way to get it.
func goroutineID() (id uint64, ok bool) {
	var buf [32]byte
	line := bytes.TrimPrefix(buf[:runtime.Stack(buf[:], false)], []byte("goroutine "))
	number, _, _ := bytes.Cut(line, []byte(" "))
	id, err := strconv.ParseUint(string(number), 10, 64)
	return id, err == nil
}

// Senders are the nodes that take broadcasts from one TransmitLimitedQueue and
// send them. The zero value is ready for use. Senders is safe for concurrent
// use.
type Senders struct {
	mu    sync.Mutex
	nodes []*Sender
}

// Caller returns the node that is calling GetBroadcasts on this goroutine, or
// nil, and adds it to the senders. To save time, it returns any known node that
// is in such a call. A second node of the same queue is then added in a later
// call.
func (d *Senders) Caller() *Sender {
	d.mu.Lock()
	defer d.mu.Unlock()
	if i := slices.IndexFunc(d.nodes, func(s *Sender) bool { return s.calling.Load() }); i >= 0 {
		return d.nodes[i]
	}
	s := currentSender()
	if s != nil {
		s.hasQueue.Store(true)
		d.nodes = append(d.nodes, s)
	}
	return s
}

// Notify makes the nodes call GetBroadcasts soon. It never blocks.
func (d *Senders) Notify() {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.nodes = slices.DeleteFunc(d.nodes, func(s *Sender) bool { return s.stopped.Load() })
	for _, s := range d.nodes {
		engine.Wake(s.newMessages)
	}
}
