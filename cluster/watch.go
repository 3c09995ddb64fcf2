package cluster

import (
	"context"
	"iter"
	"slices"
	"sync"
	"time"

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

// end implements watcher.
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

// keyWatcher is the subscription of a map.
type keyWatcher struct {
	*subscription
	keys replica.Watcher // changed keys that the loop has not read yet; guarded by Node.mu
}

// changed implements watcher.
func (w *keyWatcher) changed(_ time.Duration, c replica.Change) {
	if w.keys.Add(c) {
		signal(w.ready)
	}
}

// next returns the next changed key with its value.
func (w *keyWatcher) next(h *handle) (key string, v replica.Value, deleted, ok bool) {
	h.node.mu.Lock()
	defer h.node.mu.Unlock()
	return w.keys.Next(h.space)
}

// watch implements Map.Watch and MemberMap.Watch.
func watch[T any](ctx context.Context, h *handle) iter.Seq[Change[T]] {
	w := &keyWatcher{subscription: newSubscription()}
	unsubscribe := h.node.subscribe(ctx, h.space, w)
	h.node.mu.Lock()
	for key := range h.space.All { // the current entries come first
		w.changed(0, replica.Change{Space: h.space, Key: key})
	}
	h.node.mu.Unlock()
	return func(yield func(Change[T]) bool) {
		defer unsubscribe()
		for {
			for key, stored, deleted, ok := w.next(h); ok; key, stored, deleted, ok = w.next(h) {
				if w.isOver() {
					return
				}
				c := Change[T]{Key: key, Deleted: deleted, Writer: stored.Writer}
				if !deleted {
					v, err := decodeValue[T](h, encoded{key, stored.Data, stored.Writer})
					c.Value, c.Deleted, c.Undecodable = v, err != nil, err != nil
				}
				if !yield(c) {
					return
				}
			}
			select {
			case <-w.ready:
			case <-w.ended:
				return
			}
		}
	}
}

// subscribe registers a watcher until ctx is done, the node is closed or the
// returned function is called.
func (n *Node) subscribe(ctx context.Context, space *replica.Space, w watcher) (unsubscribe func()) {
	n.mu.Lock()
	defer n.mu.Unlock()
	if n.closing.Err() != nil {
		w.end()
		return func() {}
	}
	n.watchers[space] = append(n.watchers[space], w)
	remove := func() {
		n.mu.Lock()
		defer n.mu.Unlock()
		n.watchers[space] = slices.DeleteFunc(n.watchers[space], func(other watcher) bool { return other == w })
		w.end()
	}
	stop := context.AfterFunc(ctx, remove)
	return func() {
		stop()
		remove()
	}
}
