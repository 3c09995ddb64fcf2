package entries

// This file lets a range of versions stand in for the tombstones of a map. Whether a
// copy may have such a floor depends on the other members, so the caller decides.

import (
	"iter"
	"time"
)

// Floor is a range of timestamps in which a copy has all values that are not deleted.
// So a value in that range is deleted if the copy has no value for its key. The zero
// value is the empty range.
type Floor struct{ From, UpTo uint64 }

// Covers reports whether f includes another range.
func (f Floor) Covers(other Floor) bool { return f.With(other) == f }

// With returns the smallest range that includes both.
func (f Floor) With(other Floor) Floor {
	switch {
	case other.UpTo == 0:
		return f
	case f.UpTo == 0:
		return other
	}
	return Floor{min(f.From, other.From), max(f.UpTo, other.UpTo)}
}

// Has reports whether an entry is in the range.
func (f Floor) Has(e *Entry) bool {
	return f.UpTo != 0 && f.From <= e.Timestamp() && e.Timestamp() <= f.UpTo
}

// Floor returns the floor of the map.
func (m *Map) Floor() Floor { return m.floor }

// SetFloor replaces the floor, and evicts nothing.
func (m *Map) SetFloor(f Floor) { m.floor = f }

// RaiseFloor widens the floor of a map. The tombstones that it replaces are evicted
// like those of Evict.
func (s *Store) RaiseFloor(m *Map, f Floor) {
	m.floor = m.floor.With(f)
	for e := range s.ReplacedBy(m, m.floor) {
		s.evicted.pending = append(s.evicted.pending, deadline{owner: m, entry: e})
	}
	s.report(Event{Kind: Forgot, Map: m})
}

// IsEvicting reports whether evicted tombstones are still to be removed.
func (s *Store) IsEvicting() bool { return len(s.evicted.pending) > 0 }

// ReplacedBy yields the tombstones that a floor would replace. It visits all entries.
func (s *Store) ReplacedBy(m *Map, f Floor) iter.Seq[*Entry] {
	return func(yield func(*Entry) bool) {
		m.table.all(func(e *Entry) bool { return !s.isReplacedBy(m, f, e) || yield(e) })
	}
}

// isReplacedBy reports whether an entry is a tombstone that a floor replaces. Reminders
// and short tombstones take no lasting room. One without a writer must give way to its
// own value: see Entry.Tombstone.
func (s *Store) isReplacedBy(m *Map, f Floor, e *Entry) bool {
	return f.Has(e) && isEvictable(m, e) && e.TTL > ShortTTL && !s.isReminder(m, e) && e.Writer != ""
}

// NextFloor returns the highest timestamp of the tombstones that are older than age and
// that a floor can replace, or 0. It visits all entries.
//
// A version can be far ahead of the clock, if it has replaced one from a wrong clock. New
// keys must stay above the floor, so the result is also older than age by the clock of
// this member's writes. It is 0 if there were none.
func (s *Store) NextFloor(m *Map, age time.Duration) (upTo uint64) {
	if m.clockOffset == 0 {
		return 0
	}
	limit := s.now - age
	for e := range s.ReplacedBy(m, Floor{UpTo: m.clockOffset + uint64(limit.Microseconds())}) {
		if e.Written < limit {
			upTo = max(upTo, e.Timestamp())
		}
	}
	return upTo
}

// RefutationTTL is the lifetime of the tombstone that answers a value below the floor.
// It marks the tombstone as a reminder, so that a stale copy does not fill the store.
const RefutationTTL = ShortTTL - time.Millisecond

// refutation returns the tombstone for a received value that the floor shows to be
// deleted, or nil if the order of entries decides. stored may be nil.
//
// Ignoring the value would leave it on its sender. A short tombstone is renewed, so that
// it lasts until the sender has it.
func (s *Store) refutation(m *Map, stored, received *Entry) *Entry {
	switch {
	case received.Deleted || stored.IsValue() || !m.floor.Has(received):
		return nil
	case stored == nil || received.Version > stored.Version:
		return received.Tombstone(s.now, RefutationTTL)
	case !stored.Expired && stored.TTL <= ShortTTL && !received.newerThan(stored):
		return stored.Tombstone(s.now, RefutationTTL)
	}
	return nil
}

// SetHasVoters records that voters give a map a floor when its tombstones take too much
// room. They then do not count in DeleteRate.
func (s *Store) SetHasVoters(m *Map) {
	s.countMap(m, -1)
	m.hasVoters = true
	s.countMap(m, 1)
}
