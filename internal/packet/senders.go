package packet

// This file lets a TransmitLimitedQueue wake the node that sends its messages.
// The API does not connect the two: the node calls a Delegate, which calls the
// queue. All they have in common is the goroutine of that call, so the queue
// finds the node by the ID of that goroutine.

import (
	"bytes"
	"runtime"
	"slices"
	"strconv"
	"sync"
	"sync/atomic"

	"github.com/memberlist/memberlist/internal/engine"
)

// A sender is what a queue knows of a node.
type sender struct {
	newMessages chan struct{} // holds a token if there may be new messages
	calling     atomic.Bool   // the node is in a call of GetBroadcasts
	hasQueue    atomic.Bool   // a queue notifies the node
	stopped     atomic.Bool   // newMessages must not be used: its synctest bubble may have ended
	checker     queueChecker
}

// senderOf is goroutine-local storage. A goroutine reads only the entry with
// its own ID, so nothing passes from one node to another.
var senderOf struct {
	goroutine sync.Map     // of *sender, by goroutineID
	entries   atomic.Int64 // without any, goroutineID need not be called
}

// run calls f. Queues that f uses on the same goroutine notify s, until f
// returns.
func (s *sender) run(f func()) {
	id := goroutineID()
	senderOf.goroutine.Store(id, s)
	senderOf.entries.Add(1)
	defer func() {
		s.stopped.Store(true)
		senderOf.entries.Add(-1)
		senderOf.goroutine.Delete(id)
	}()
	f()
}

// currentSender returns the sender that runs on this goroutine, or nil. It takes
// some microseconds.
func currentSender() *sender {
	if senderOf.entries.Load() == 0 {
		return nil
	}
	entry, _ := senderOf.goroutine.Load(goroutineID())
	s, _ := entry.(*sender)
	return s
}

// goroutineID returns the number in the first line of a stack trace, such as
// "goroutine 18 [running]:". The runtime offers no other way to get it.
func goroutineID() uint64 {
	var buf [32]byte
	line := bytes.TrimPrefix(buf[:runtime.Stack(buf[:], false)], []byte("goroutine "))
	number, _, _ := bytes.Cut(line, []byte(" "))
	id, _ := strconv.ParseUint(string(number), 10, 64)
	return id
}

// Senders are the nodes that take broadcasts from one TransmitLimitedQueue and
// send them. The zero value is ready for use. Senders is safe for concurrent
// use.
type Senders struct {
	mu    sync.Mutex
	nodes []*sender
}

// AddCaller adds the node that is calling GetBroadcasts on this goroutine, if
// there is one. To save time, it does nothing while a known node is in such a
// call. A second node of the same queue is then added in a later call.
func (d *Senders) AddCaller() { d.caller() }

// Report is AddCaller, and lets that node warn of mistakes that the call shows.
func (d *Senders) Report(call QueueCall) {
	if s := d.caller(); s != nil {
		s.checker.check(call)
	}
}

// caller implements AddCaller, and returns the node or nil.
func (d *Senders) caller() *sender {
	d.mu.Lock()
	defer d.mu.Unlock()
	if i := slices.IndexFunc(d.nodes, func(s *sender) bool { return s.calling.Load() }); i >= 0 {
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
	d.nodes = slices.DeleteFunc(d.nodes, func(s *sender) bool { return s.stopped.Load() })
	for _, s := range d.nodes {
		engine.Wake(s.newMessages)
	}
}
