package entries

// This file limits the memory of kept maps, which a member stores for others.
// They do not count against MaxBytes, so they never make a change of the
// application fail.

import "math"

// SetKept records whether a map is kept: its application has not opened it.
func (s *Store) SetKept(m *Map, isKept bool) {
	s.countMap(m, -1)
	m.isKept = isKept
	s.countMap(m, 1)
}

// countMap adds the memory of a map without drafts if n is 1, or subtracts it if n
// is -1.
func (s *Store) countMap(m *Map, n int) {
	for e := range m.table.all {
		s.count(m, e, n)
	}
	if m.isKept {
		s.memory.keptMaps += n
	}
}

// IsKept returns what SetKept has recorded.
func (m *Map) IsKept() bool { return m.isKept }

// KeptBytes returns the memory of the kept maps. Each also counts like an entry,
// so that the number of empty ones has a limit.
func (s *Store) KeptBytes() int { return s.memory.kept + s.memory.keptMaps*Overhead }

// keptRoom returns by how much the kept maps may grow. They may take twice
// MaxBytes, which holds two copies of all maps if each member's own store is full.
// The application makes room by opening them, so what exceeds the limit of its own
// maps is subtracted.
func (s *Store) keptRoom() int {
	limit := 2 * min(s.MaxBytes, math.MaxInt/2)
	return limit - s.KeptBytes() - max(0, s.Used()-limit)
}

// MayKeepMore reports whether a further map should be kept. The last quarter of the
// room is left for the growth of the present ones.
func (s *Store) MayKeepMore() bool { return s.keptRoom() >= s.MaxBytes/2 }

// makeRoomToKeep is makeRoom for an entry of a kept map.
func (s *Store) makeRoomToKeep(growth int) bool {
	s.forgetExpired(0)
	return growth <= max(0, s.keptRoom())
}
