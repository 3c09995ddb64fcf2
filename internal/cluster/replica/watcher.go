package replica

import "container/list"

// minUnreadKeys is the number of unread keys up to which a Watcher keeps all.
// So few take little memory.
const minUnreadKeys = 1024

// Watcher holds the changed keys that an application has not read yet. If a key
// has changed several times, Watcher holds it once. Each method takes constant time.
// The zero value is ready for use.
type Watcher struct {
	unread list.List                // of *unreadKey, in the order of their first change; nil is a mark
	byKey  map[string]*list.Element // of unread
}

// unreadKey is a key that has changed.
type unreadKey struct {
	key     string
	had     bool // it had a value before its first change
	expired bool // its latest change was an expiry
}

// Watched is what an application reads from a Watcher.
type Watched struct {
	Key     string
	Value   Value
	Deleted bool // the key has no value any more
	Expired bool // its TTL is the reason
	IsMark  bool // it is no key: see Mark
}

// Add records that a key has changed. It returns false if the key is already
// waiting to be read.
func (w *Watcher) Add(c Change) bool {
	if waiting := w.byKey[c.Key]; waiting != nil {
		u := waiting.Value.(*unreadKey)
		u.expired = c.Expired
		if !u.had && !c.Has && len(w.byKey) > minUnreadKeys {
			w.remove(c.Key) // the number of keys that came and went would have no limit
		}
		return false
	}
	if w.byKey == nil {
		w.byKey = make(map[string]*list.Element)
	}
	w.byKey[c.Key] = w.unread.PushBack(&unreadKey{c.Key, c.Had, c.Expired})
	return true
}

// Mark makes Next return a mark after the keys that are waiting now.
func (w *Watcher) Mark() { w.unread.PushBack(nil) }

// Next returns the next changed key with its current value, or a mark. ok is false if
// there is neither.
func (w *Watcher) Next(sp *Space) (next Watched, ok bool) {
	switch first := w.unread.Front(); {
	case first == nil:
		w.byKey = nil // frees memory
		return next, false
	case first.Value == nil:
		w.unread.Remove(first)
		return Watched{IsMark: true}, true
	default:
		return w.Read(sp, first.Value.(*unreadKey).key), true
	}
}

// Read returns the current value of any key. If the key was waiting, Next skips it.
func (w *Watcher) Read(sp *Space, key string) Watched {
	expired := w.remove(key)
	v, deleted := sp.Lookup(key)
	return Watched{Key: key, Value: v, Deleted: deleted, Expired: expired}
}

// remove removes a key if it is waiting, and reports whether it has expired.
func (w *Watcher) remove(key string) (expired bool) {
	waiting := w.byKey[key]
	if waiting == nil {
		return false
	}
	delete(w.byKey, key)
	return w.unread.Remove(waiting).(*unreadKey).expired
}
