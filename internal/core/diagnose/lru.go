package diagnose

import "container/list"

// lru is a map of limited size. When it is full, a new key replaces the one that
// was used longest ago. Package list has the order. hashicorp/golang-lru can
// iterate only over a copy of its keys, and a node looks at the contacts of all
// members every few seconds.
type lru[K comparable, V any] struct {
	limit int
	byKey map[K]*list.Element
	order list.List // of *lruEntry, the latest first
}

type lruEntry[K comparable, V any] struct {
	key   K
	value V
}

func newLRU[K comparable, V any](limit int) *lru[K, V] {
	return &lru[K, V]{limit: limit, byKey: make(map[K]*list.Element)}
}

// peek returns the value of a key, or nil. This is no use of the key.
func (m *lru[K, V]) peek(key K) *V {
	if e := m.byKey[key]; e != nil {
		return &e.Value.(*lruEntry[K, V]).value
	}
	return nil
}

// use returns the value of a key, which is the zero value for a new key.
func (m *lru[K, V]) use(key K) *V {
	e := m.byKey[key]
	if e == nil {
		if len(m.byKey) == m.limit {
			m.remove(m.order.Back().Value.(*lruEntry[K, V]).key)
		}
		e = m.order.PushFront(&lruEntry[K, V]{key: key})
		m.byKey[key] = e
	}
	m.order.MoveToFront(e)
	return &e.Value.(*lruEntry[K, V]).value
}

func (m *lru[K, V]) remove(key K) {
	if e := m.byKey[key]; e != nil {
		m.order.Remove(e)
		delete(m.byKey, key)
	}
}

// all iterates over the keys and values, the latest first.
func (m *lru[K, V]) all(yield func(K, *V) bool) {
	for e := m.order.Front(); e != nil; e = e.Next() {
		if entry := e.Value.(*lruEntry[K, V]); !yield(entry.key, &entry.value) {
			return
		}
	}
}
