package cluster

import (
	"context"
	"iter"
	"math"

	"github.com/memberlist/memberlist/internal/cluster/replica"
)

// Change is a changed key of a Map or MemberMap.
type Change[T any] struct {
	Key     string
	Value   T
	Deleted bool
	Writer  string // the member that wrote the value or deleted it; may be empty if the value has expired

	// Undecodable is true if the key has a value that does not fit T. Deleted
	// is then true as well.
	Undecodable bool

	// Expired is true if the value's TTL has ended. Deleted is then true as well.
	// Members can disagree on it: one that has missed the write that set the TTL sees
	// only a deletion, and one that has missed a Delete can see an expiry.
	Expired bool

	// EndOfSnapshot is true in one Change of [Map.WatchPrefix], which is about no
	// key: its other fields are empty.
	EndOfSnapshot bool
}

// Watch returns the current entries and then all changes. If a key changes
// several times before the loop reads it, only its latest value is returned. A
// key that was created and removed in that time may be left out. A value that cannot
// be decoded is reported as Deleted and Undecodable.
//
// The subscription begins with the call of Watch, not with the loop. It ends
// when ctx is done or the node is closed. The sequence can be ranged over once.
func (m *Map[T]) Watch(ctx context.Context) iter.Seq[Change[T]] {
	return watch[T](m.watchKeys(ctx, ""))
}

// WatchPrefix is like Watch, but returns only the keys that begin with prefix, which
// may be empty. Its cost depends on these keys, and hardly on the size of the map.
//
// After the current entries, it returns one Change with EndOfSnapshot. The loop has
// then seen each key that this node had when WatchPrefix was called. If the map was not
// loaded yet, that Change follows the loaded entries, when [Map.Wait] would return nil.
// So it does not come before Start has returned, or during [ErrNotLoaded]. Changes,
// including deletions, can precede it.
func (m *Map[T]) WatchPrefix(ctx context.Context, prefix string) iter.Seq[Change[T]] {
	w := m.watchKeys(ctx, prefix)
	w.markWhenLoaded()
	return watch[T](w)
}

// keyWatcher is the subscription of a map.
type keyWatcher struct {
	*subscription
	h           *handle
	ctx         context.Context // done after unsubscribe
	unsubscribe func()
	snapshot    []string        // the keys at the beginning that the loop has not read yet
	keys        replica.Watcher // changed keys that the loop has not read yet; guarded by Node.mu
}

// watchKeys subscribes to the keys that begin with prefix.
func (h *handle) watchKeys(ctx context.Context, prefix string) *keyWatcher {
	ctx, cancel := context.WithCancel(ctx)
	n, w := h.node, &keyWatcher{subscription: newSubscription(), h: h, ctx: ctx}
	add := func() { n.keyWatchersOf(h.space).add(prefix, w) }
	remove := func() {
		n.keyWatchersOf(h.space).remove(prefix, w)
		cancel()
	}
	w.unsubscribe = n.register(ctx, add, remove, w.end)
	snapshot := n.scan(h.space.ScanSorted(prefix, math.MaxInt))
	w.snapshot = make([]string, 0, len(snapshot))
	for key := range snapshot.All {
		w.snapshot = append(w.snapshot, key)
	}
	return w
}

// markWhenLoaded marks the end of the snapshot as soon as the node has the entries of
// the other members. It does not wait.
func (w *keyWatcher) markWhenLoaded() {
	n, space := w.h.node, w.h.space
	if w.h.err != nil {
		return
	}
	isLoaded := func() bool { return space.Err == nil && !space.IsLoading() && n.store.HasData(space) }
	isReady := n.started.Err() != nil
	n.updateStore(func(*replica.Member, replica.Time) { isReady = isReady && isLoaded() }) // HasData can publish drafts
	if isReady {
		w.mark()
		return
	}
	go func() {
		if n.awaitStart(w.ctx) == nil && n.await(w.ctx, n.closing, isLoaded) == nil {
			w.mark()
		}
	}()
}

// mark ends the snapshot after the keys that have changed so far.
func (w *keyWatcher) mark() {
	w.h.node.mu.Lock()
	defer w.h.node.mu.Unlock()
	w.keys.Mark()
	signal(w.ready)
}

// next waits for the next key or mark. ok is false if the subscription has ended.
func (w *keyWatcher) next() (next replica.Watched, ok bool) {
	for !w.isOver() {
		if next, ok = w.poll(); ok {
			return next, true
		}
		select {
		case <-w.ready:
		case <-w.ended:
		}
	}
	return next, false
}

// poll is like next, but returns false instead of waiting.
func (w *keyWatcher) poll() (replica.Watched, bool) {
	w.h.node.mu.Lock()
	defer w.h.node.mu.Unlock()
	if len(w.snapshot) == 0 {
		w.snapshot = nil // frees memory
		return w.keys.Next(w.h.space)
	}
	key := w.snapshot[0]
	w.snapshot = w.snapshot[1:]
	return w.keys.Read(w.h.space, key), true
}

// watch returns the decoded changes of a subscription.
func watch[T any](w *keyWatcher) iter.Seq[Change[T]] {
	return func(yield func(Change[T]) bool) {
		defer w.unsubscribe()
		for next, ok := w.next(); ok; next, ok = w.next() {
			c := Change[T]{Key: next.Key, Deleted: next.Deleted, Writer: next.Value.Writer, Expired: next.Expired, EndOfSnapshot: next.IsMark}
			if !c.Deleted && !c.EndOfSnapshot {
				v, err := decodeValue[T](w.h, encoded{c.Key, next.Value.Data, c.Writer})
				c.Value, c.Deleted, c.Undecodable = v, err != nil, err != nil
			}
			if !yield(c) {
				return
			}
		}
	}
}
