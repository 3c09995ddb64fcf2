package runner

import (
	"context"
	"sync"
)

// notifier wakes the goroutines that wait for an event. Its user has the lock.
// The zero value is ready for use.
type notifier struct {
	waiting chan struct{} // nil if nobody waits
}

// next returns a channel that the next call of notify closes.
func (n *notifier) next() <-chan struct{} {
	if n.waiting == nil {
		n.waiting = make(chan struct{})
	}
	return n.waiting
}

func (n *notifier) notify() {
	if n.waiting != nil {
		close(n.waiting)
		n.waiting = nil
	}
}

// await waits until a condition holds, and returns false if ctx ends before. It
// checks the condition after each event, holding mu, which guards n.
func (n *notifier) await(ctx context.Context, mu *sync.Mutex, condition func() bool) bool {
	for {
		mu.Lock()
		if condition() {
			mu.Unlock()
			return true
		}
		event := n.next()
		mu.Unlock()
		select {
		case <-event:
		case <-ctx.Done():
			return false
		}
	}
}
