package broadcast

import (
	"testing"
	"testing/synctest"
)

// startCall starts a node that is in a call of GetBroadcasts, in which it calls
// f. The node stops when the test ends.
func startCall(t *testing.T, f func()) *port {
	p := newPort()
	go func() {
		defer p.attach()()
		p.setCall(new(call))
		f()
		<-t.Context().Done()
	}()
	synctest.Wait()
	return p
}

func TestQueueWakesOnlyItsNodes(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var queue Links
		unrelated := startCall(t, func() {})
		queue.Caller() // the application itself takes messages
		first := startCall(t, func() { queue.Caller() })
		first.setCall(nil)
		second := startCall(t, func() { queue.Caller() })
		queue.Notify()
		if len(first.wake) != 1 || len(second.wake) != 1 {
			t.Error("a node that uses the queue was not woken")
		}
		if len(unrelated.wake) != 0 {
			t.Error("a node that does not use the queue was woken")
		}
	})
}

func TestGetBroadcastsDoesNotWakeItself(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var queue Links
		p := startCall(t, func() { queue.Caller(); queue.Caller(); queue.Notify() })
		if len(p.wake) != 0 || !p.call.filled || len(queue.all) != 1 {
			t.Errorf("%d notifications, %d links, and the record is %+v", len(p.wake), len(queue.all), p.call)
		}
	})
}

func TestBusyNodeStillNoticesOwnBroadcasts(t *testing.T) {
	var queue Links
	p := newPort()
	defer p.attach()()
	for range 2 {
		p.setCall(new(call))
		queue.Caller()
		if queue.Notify(); !p.call.filled {
			t.Errorf("with %d waiting notifications, the record is %+v", len(p.wake), p.call)
		}
		p.setCall(nil)
		queue.Notify() // a write between two calls
	}
}

func TestApplicationMayEmptyItsQueueItself(t *testing.T) {
	var queue Links
	for _, link := range []*Link{queue.Caller(), {port: newPort()}} { // the second node's call has just ended
		if link.Report(Report{Returned: 1}); link.Preference(4) != 0 {
			t.Error("a caller that is no node has a preference")
		}
	}
}

// The runtime ends the process if a channel of a bubble is used outside of it.
func TestQueueOutlivesBubbleOfItsNode(t *testing.T) {
	var queue Links
	synctest.Test(t, func(t *testing.T) { startCall(t, func() { queue.Caller() }) })
	if queue.Notify(); len(queue.all) != 0 {
		t.Error("the queue keeps a node that has stopped")
	}
}
