package entries

// This file has the doubted values of a member that returns after a long absence.
// Others may have deleted them, and forgotten that. The application still sees such a
// value, and it stays on the disk. For other members it does not exist: it is not
// compared or sent, and any received entry replaces it. So what is still in doubt
// when all entries of a current member have arrived was deleted.

// Doubt puts a stored entry in doubt. If it is no value, Doubt removes it.
func (s *Store) Doubt(m *Map, e *Entry) {
	if !e.IsValue() {
		s.Remove(m, e)
		return
	}
	b := &m.table.buckets[BucketOf(KeyHash(e.Key), m.table.bits)]
	m.table.add(b, e, -1)
	e.isDoubted, m.hasDoubts = true, true
	m.table.add(b, e, 1)
}

// HasDoubts reports whether values were put in doubt since the last call of
// Store.RemoveDoubted.
func (m *Map) HasDoubts() bool { return m.hasDoubts }

// IsDoubted reports whether a key has a value that is in doubt.
func (m *Map) IsDoubted(key string) bool {
	if !m.hasDoubts {
		return false
	}
	e := m.Find(key)
	return e != nil && e.isDoubted
}

// RemoveDoubted removes and returns the values that are still in doubt.
func (s *Store) RemoveDoubted(m *Map) (removed []*Entry) {
	for e := range m.table.all {
		if e.isDoubted {
			removed = append(removed, e)
		}
	}
	for _, e := range removed {
		s.Remove(m, e)
	}
	m.hasDoubts = false
	return removed
}

// isCompared reports whether an entry takes part in comparisons.
func (e *Entry) isCompared() bool { return !e.Expired && !e.isDoubted }
