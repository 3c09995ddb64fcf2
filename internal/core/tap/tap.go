// Package tap has all that memberlisttest.TestDelegate changes in a node.
//
// Each node has a [Tap] between itself and the application's data. It does nothing
// until that test calls [Tap.Hold]. The node then keeps only the membership, and the
// test carries the data: it takes what the node would have sent, and calls the
// Delegates itself.
package tap

import (
	"sync"
	"sync/atomic"
)

// maxCalls ends the draining of a GetBroadcasts that always returns messages. A
// queue returns each message a few times, so this suffices for hundreds of packets.
const maxCalls = 5000

// The modes of a Tap.
const (
	off      = iota // the node carries the data, as in every program outside of the test
	holding         // the node neither sends the data nor merges states
	draining        // as holding, but the node's calls of GetBroadcasts collect broadcasts
)

// A Message is a call of Outbox.Put or Outbox.Forward, or a broadcast.
type Message struct {
	Key      string // in the Outbox
	Body     []byte // must not be modified
	IsPut    bool
	IsQueued bool // GetBroadcasts has returned it
}

// A Tap is safe for concurrent use. The zero value is off.
type Tap struct {
	mode     atomic.Int32
	received atomic.Int64 // messages that the node has delivered while holding

	mu        sync.Mutex
	sent      []Message // since the latest Take
	isEndless bool      // a GetBroadcasts has not run dry
}

// Hold leaves the data to the test.
func (t *Tap) Hold() { t.mode.Store(holding) }

// Release leaves the data to the node again.
func (t *Tap) Release() { t.mode.Store(off) }

// Drain is like Hold, but empties the application's queues whenever the node calls
// GetBroadcasts. Only the node makes that call with the right limits, and on the
// goroutine by which a queue finds its settings.
func (t *Tap) Drain() { t.mode.Store(draining) }

// Take returns the messages since its previous call. isEndless is true if
// GetBroadcasts has kept returning messages.
func (t *Tap) Take() (sent []Message, isEndless bool) {
	t.mu.Lock()
	defer t.mu.Unlock()
	sent, t.sent = t.sent, nil
	return sent, t.isEndless
}

// Received returns how many messages have bypassed the test, as those of
// SendReliable do.
func (t *Tap) Received() int64 { return t.received.Load() }

// Intercept is called for each message of the node's Outbox. It returns true if the
// node must not send it.
func (t *Tap) Intercept(key string, body []byte, isPut bool) bool {
	if !t.isHolding() {
		return false
	}
	t.record(Message{Key: key, Body: body, IsPut: isPut})
	return true
}

func (t *Tap) record(msg Message) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.sent = append(t.sent, msg)
}

func (t *Tap) isHolding() bool { return t.mode.Load() != off }

// delegate is memberlist.Delegate.
type delegate interface {
	NodeMeta(limit int) []byte
	NotifyMsg([]byte)
	GetBroadcasts(overhead, limit int) [][]byte
	LocalState(join bool) []byte
	MergeRemoteState(state []byte, join bool)
}

// Wrap returns the Delegate that the node calls instead of d.
func (t *Tap) Wrap(d delegate) delegate { return &tapped{d, t} }

type tapped struct {
	delegate
	tap *Tap
}

func (d *tapped) NotifyMsg(msg []byte) {
	if d.tap.isHolding() {
		d.tap.received.Add(1)
	}
	d.delegate.NotifyMsg(msg)
}

func (d *tapped) MergeRemoteState(state []byte, join bool) {
	if !d.tap.isHolding() {
		d.delegate.MergeRemoteState(state, join)
	}
}

func (d *tapped) GetBroadcasts(overhead, limit int) [][]byte {
	switch d.tap.mode.Load() {
	case holding:
		return nil
	case draining:
		d.drain(overhead, limit)
		return nil
	}
	return d.delegate.GetBroadcasts(overhead, limit)
}

// drain records each waiting broadcast once, and uses up its retransmissions.
func (d *tapped) drain(overhead, limit int) {
	seen := make(map[string]bool)
	for range maxCalls {
		bodies := d.delegate.GetBroadcasts(overhead, limit)
		if len(bodies) == 0 {
			return
		}
		for _, body := range bodies {
			if !seen[string(body)] {
				seen[string(body)] = true
				d.tap.record(Message{Body: body, IsQueued: true})
			}
		}
	}
	d.tap.mu.Lock()
	defer d.tap.mu.Unlock()
	d.tap.isEndless = true
}
