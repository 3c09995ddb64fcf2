// Package recent remembers the latest keys, for example to recognize a message
// that arrives twice.
package recent

// Map is a map that forgets its keys in the order in which they were added. The
// zero value is empty. A Map is not safe for concurrent use.
type Map[K comparable, V any] struct {
	values map[K]V
	order  []K // the keys of values, the oldest first
}

// Len returns the number of keys.
func (m *Map[K, V]) Len() int { return len(m.order) }

// Get returns the value of a key.
func (m *Map[K, V]) Get(key K) (value V, ok bool) {
	value, ok = m.values[key]
	return value, ok
}

// Add adds a key, and removes the oldest ones until at most limit are left. If
// the key exists already, Add changes nothing and returns false.
func (m *Map[K, V]) Add(key K, value V, limit int) (added bool) {
	if _, known := m.values[key]; known {
		return false
	}
	if m.values == nil {
		m.values = make(map[K]V)
	}
	m.values[key] = value
	m.order = append(m.order, key)
	for len(m.order) > limit {
		m.RemoveOldest()
	}
	return true
}

// Oldest returns the oldest key and its value. The Map must not be empty.
func (m *Map[K, V]) Oldest() (K, V) { return m.order[0], m.values[m.order[0]] }

// RemoveOldest removes the oldest key. The Map must not be empty.
func (m *Map[K, V]) RemoveOldest() {
	delete(m.values, m.order[0])
	clear(m.order[:1]) // the key may refer to memory
	m.order = m.order[1:]
}

// All iterates over the keys and values, the oldest first.
func (m *Map[K, V]) All(yield func(K, V) bool) {
	for _, key := range m.order {
		if !yield(key, m.values[key]) {
			return
		}
	}
}
