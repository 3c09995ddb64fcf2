package cluster

import (
	"context"
	"errors"
	"fmt"
	"iter"
	"reflect"
	"slices"
	"sync"
	"time"

	"github.com/memberlist/memberlist"
	"github.com/memberlist/memberlist/internal/shared/replica"
	"github.com/memberlist/memberlist/internal/text"
)

// Map is a map that all members share. The last writer of a key wins. All
// methods are safe for concurrent use.
type Map[T any] struct{ handle }

// Change is a changed key of a Map or MemberMap.
type Change[T any] struct {
	Key     string
	Value   T
	Deleted bool
	Writer  string // the member that wrote the value or deleted it; may be empty if the value has expired
}

// handle is what Map, MemberMap and Topic have in common.
type handle struct {
	node  *Node
	space *replica.Space // the entries of the map, or the messages of the topic
	err   error          // ErrInvalidName, errNoNode or nil; after an error, space is empty and is not shared
}

// open opens a space for values of a type. A space is the data of one map,
// member map or topic. If the space is new, open announces it to other members
// and requests their data.
func open(n *Node, kind replica.Kind, name string, typ reflect.Type) handle {
	if !n.isCreated() {
		return handle{New(nil, Options{}), new(replica.Space), errNoNode}
	}
	space, added, err := n.open(kind, name, typ)
	if added {
		n.updateStore(func(store *replica.Member, t replica.Time) {
			store.Announce(t)
			store.Request(t, space)
		})
	}
	return handle{n, space, err}
}

// open returns the space with this kind and name, and reports whether this call
// has added it. The only error is ErrInvalidName.
func (n *Node) open(kind replica.Kind, name string, typ reflect.Type) (space *replica.Space, added bool, err error) {
	n.mu.Lock()
	defer n.mu.Unlock()
	space, err = n.store.Open(kind, name)
	switch known := n.types[space]; {
	case err != nil || n.store.IsDirectory(space): // the directory is reserved for package replica
		err = fmt.Errorf("%w: %q", ErrInvalidName, name)
	case known == typ:
		return space, false, nil
	case known != nil:
		err = fmt.Errorf("%w: %q was opened with type %v", ErrInvalidName, name, known)
	default:
		n.types[space] = typ
		space.Opened(n.clock.now())
		return space, true, nil
	}
	if n.startErr == nil {
		n.startErr = err
	}
	return new(replica.Space), false, err
}

// OpenMap opens the map with this name. Opening it again with the same type
// returns the same data. If the node has been started, the data of other
// members arrives a moment after OpenMap has returned: see Map.Wait.
//
// If the name is invalid, Start returns ErrInvalidName. The methods that change
// the map return it as well.
func OpenMap[T any](n *Node, name string) *Map[T] {
	return &Map[T]{open(n, replica.Map, name, reflect.TypeFor[T]())}
}

// Put sets the value of a key on all members. It returns as soon as the value
// is stored on this member.
//
// Before this node has the data of the other members, Put replaces only the
// value that Get returns on this node. If the key has another value in the
// cluster, that value stays: see Wait. So a program can put default values
// before Start.
//
// Errors: memberlist.ErrMessageTooLarge for a key
// over 255 bytes or an encoded value over 1 MiB, ErrFull,
// memberlist.ErrShutdown after Close, and errors of the encoding.
func (m *Map[T]) Put(key string, v T) error { return m.PutTTL(key, v, 0) }

// PutTTL is like Put, but the value expires on all members after ttl. 0 means
// never. If ttl is negative, the value has expired already, so PutTTL deletes
// the key. A ttl below 1 ms, such as a number without a unit, is an error, and one
// above 36 years is shortened. An expired key takes memory like a deleted one; see
// Delete.
func (m *Map[T]) PutTTL(key string, v T, ttl time.Duration) error {
	data, err := encode(v)
	if err != nil {
		return err
	}
	if ttl < 0 {
		return m.Delete(key)
	}
	if err := checkTTL(ttl); err != nil {
		return err
	}
	return m.put(key, data, ttl)
}

// checkTTL returns an error if ttl is a number without a unit. A negative one is
// valid: see Map.PutTTL.
func checkTTL(ttl time.Duration) error {
	return text.CheckDuration("cluster: ttl", max(ttl, 0), text.MinTime)
}

// put stores an encoded value. It implements Map.PutTTL, MemberMap.Set and
// Topic.Publish.
func (h *handle) put(key, data string, ttl time.Duration) (err error) {
	if err := h.checkUsable(); err != nil {
		return err
	}
	h.node.updateStore(func(store *replica.Member, t replica.Time) { err = store.Put(t, h.space, key, data, ttl) })
	return publicError(err)
}

// checkUsable returns an error if the name is invalid or the node is closed.
func (h *handle) checkUsable() error {
	if h.err == nil && h.node.closing.Err() != nil {
		return memberlist.ErrShutdown
	}
	return h.err
}

// publicError returns the public form of an error of package replica.
func publicError(err error) error {
	switch {
	case errors.Is(err, replica.ErrFull):
		return ErrFull
	case errors.Is(err, replica.ErrTopicLimit):
		return ErrTopicLimit
	case errors.Is(err, replica.ErrTooLarge):
		return memberlist.ErrMessageTooLarge
	}
	return err
}

// Update sets a value that depends on the previous one. f receives the current
// value and returns the new one; ok is false if the key has no value. If this
// node receives or makes another change of the key meanwhile, Update calls f
// again with the changed value. If f returns an error, Update returns this
// error and changes nothing. The new value does not expire: see UpdateTTL.
//
// If two members update a key at the same time, one of the two updates is lost,
// although Update returns nil on both. Call Wait first if the map was opened a
// moment ago, or f may not receive the value that other members have.
func (m *Map[T]) Update(key string, f func(old T, ok bool) (T, error)) error {
	return m.UpdateTTL(key, 0, f)
}

// UpdateTTL is like Update, but the new value expires on all members after ttl.
// See PutTTL.
func (m *Map[T]) UpdateTTL(key string, ttl time.Duration, f func(old T, ok bool) (T, error)) error {
	if f == nil {
		return errNoFunc
	}
	if err := checkTTL(ttl); err != nil {
		return err
	}
	for {
		before, _ := m.lookup(key)
		old, ok := m.Get(key)
		v, err := f(old, ok)
		if err != nil {
			return err
		}
		data, err := encode(v)
		if err != nil {
			return err
		}
		if err := m.checkUsable(); err != nil {
			return err
		}
		unchanged := false // the key has not changed since the call of lookup
		m.node.updateStore(func(store *replica.Member, t replica.Time) {
			current, _ := m.space.Get(key)
			unchanged = current.Version == before.Version && current.Writer == before.Writer
			switch {
			case unchanged && ttl < 0:
				store.Delete(t, m.space, key)
			case unchanged:
				err = store.Put(t, m.space, key, data, ttl)
			}
		})
		if unchanged {
			return publicError(err)
		}
	}
}

// Delete removes a key on all members. The key takes memory for a little longer
// than Options.TombstoneTTL.
func (m *Map[T]) Delete(key string) error {
	if err := m.checkUsable(); err != nil {
		return err
	}
	m.node.updateStore(func(store *replica.Member, t replica.Time) { store.Delete(t, m.space, key) })
	return nil
}

// lookup returns the encoded value of a key.
func (m *Map[T]) lookup(key string) (replica.Value, bool) {
	m.node.mu.Lock()
	defer m.node.mu.Unlock()
	return m.space.Get(key)
}

// Get returns the value of a key. ok is false if there is none, or if the value
// cannot be decoded as T.
func (m *Map[T]) Get(key string) (v T, ok bool) {
	stored, ok := m.lookup(key)
	if !ok {
		return v, false
	}
	v, err := decode[T](stored.Data)
	return v, err == nil
}

// All returns a snapshot of all keys and values, in no particular order.
func (m *Map[T]) All() iter.Seq2[string, T] { return all[T](&m.handle) }

// all implements Map.All and MemberMap.All.
func all[T any](h *handle) iter.Seq2[string, T] {
	h.node.mu.Lock()
	values := make(map[string]string, h.space.Len())
	for key, v := range h.space.All {
		values[key] = v.Data
	}
	h.node.mu.Unlock()
	return func(yield func(string, T) bool) {
		for key, data := range values {
			if v, err := decode[T](data); err == nil && !yield(key, v) {
				return
			}
		}
	}
}

// Watch returns the current entries and then all changes. If a key changes
// several times before the loop reads it, only its latest value is returned. A
// value that cannot be decoded is reported as deleted.
//
// The subscription begins with the call of Watch, not with the loop. It ends
// when ctx is done or the node is closed. The sequence can be ranged over once.
func (m *Map[T]) Watch(ctx context.Context) iter.Seq[Change[T]] {
	return watch[T](ctx, &m.handle)
}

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
func (w *keyWatcher) changed(key string) {
	if w.keys.Add(key) {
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
		w.changed(key)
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
					v, err := decode[T](stored.Data)
					c.Value, c.Deleted = v, err != nil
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
