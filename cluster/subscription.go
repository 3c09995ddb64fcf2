package cluster

import (
	"context"
	"slices"
	"sync"

	"github.com/memberlist/memberlist/internal/cluster/replica"
)

// subscription is what keyWatcher and subscriber have in common.
type subscription struct {
	ready chan struct{} // holds a token while there is something to read
	ended chan struct{} // closed by end
	once  sync.Once
}

func newSubscription() *subscription {
	return &subscription{ready: make(chan struct{}, 1), ended: make(chan struct{})}
}

// end ends the subscription.
func (s *subscription) end() { s.once.Do(func() { close(s.ended) }) }

// isOver reports whether end was called.
func (s *subscription) isOver() bool {
	select {
	case <-s.ended:
		return true
	default:
		return false
	}
}

// subscribe registers a watcher of a topic until ctx is done, the node is closed or the
// returned function is called.
func (n *Node) subscribe(ctx context.Context, space *replica.Space, w watcher) (unsubscribe func()) {
	add := func() { n.watchers[space] = append(n.watchers[space], w) }
	remove := func() {
		n.watchers[space] = slices.DeleteFunc(n.watchers[space], func(other watcher) bool { return other == w })
	}
	return n.register(ctx, add, remove, w.end)
}

// register calls add, unless the node is closed. It calls remove and end when ctx is
// done or unsubscribe is called, so perhaps twice. It holds Node.mu in these calls.
func (n *Node) register(ctx context.Context, add, remove, end func()) (unsubscribe func()) {
	n.mu.Lock()
	defer n.mu.Unlock()
	if n.closing.Err() != nil {
		end()
		return func() {}
	}
	add()
	finish := func() {
		n.mu.Lock()
		defer n.mu.Unlock()
		remove()
		end()
	}
	stop := context.AfterFunc(ctx, finish)
	return func() {
		stop()
		finish()
	}
}
