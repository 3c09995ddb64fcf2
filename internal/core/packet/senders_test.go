package packet

import (
	"testing"
	"testing/synctest"
)

// startCall starts a node that is in a call of GetBroadcasts, in which it calls
// f. The node stops when the test ends.
func startCall(t *testing.T, f func()) *Sender {
	s := &Sender{newMessages: make(chan struct{}, 1)}
	go s.run(func() {
		s.calling.Store(true)
		f()
		<-t.Context().Done()
	})
	synctest.Wait()
	return s
}

func TestQueueWakesOnlyItsNodes(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var queue Senders
		unrelated := startCall(t, func() {})
		queue.Caller() // the application itself takes messages
		first := startCall(t, func() { queue.Caller() })
		first.calling.Store(false)
		second := startCall(t, func() { queue.Caller() })
		queue.Notify()
		if len(first.newMessages) != 1 || len(second.newMessages) != 1 {
			t.Error("a node that uses the queue was not woken")
		}
		if len(unrelated.newMessages) != 0 {
			t.Error("a node that does not use the queue was woken")
		}
	})
}

// The runtime ends the process if a channel of a bubble is used outside of it.
func TestQueueOutlivesBubbleOfItsNode(t *testing.T) {
	var queue Senders
	synctest.Test(t, func(t *testing.T) { startCall(t, func() { queue.Caller() }) })
	if queue.Notify(); len(queue.nodes) != 0 {
		t.Error("the queue keeps a node that has stopped")
	}
}
