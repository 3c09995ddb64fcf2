package entries

import (
	"math"
	"time"
)

// Never is the time of a timer that is not set.
const Never = time.Duration(math.MaxInt64)

// Time is the time of an input, such as a call of the application or a message
// of another member.
type Time struct {
	// Now is the time since the member has started, including the time for
	// which the computer was suspended. Changes of the system clock do not
	// affect it.
	Now time.Duration
	// Wall is the system clock, in microseconds since 1970. It may be wrong.
	Wall uint64
	// Fenced, unless 0, replaces Wall in the version of a change. It comes from a
	// clock on which the owners of shards agree.
	Fenced uint64
}

// Options are the settings of a Store.
type Options struct {
	Self         string        // the writer of the changes that the application makes
	MaxBytes     int           // maximum memory of all entries; received ones may use twice as much
	TombstoneTTL time.Duration // how long deletions are remembered; equal on all members
}

// Store changes maps, and holds what they have in common: the limit of their
// memory, and the timers of their entries. The zero value with Options is ready
// for use. It is not safe for concurrent use.
type Store struct {
	Options
	// Restored is true if a previous process has left its entries on the disk.
	Restored bool

	now            time.Duration // Time.Now of the latest Advance
	wall           uint64        // Time.Wall of the latest Advance
	stamp          uint64        // Time.stamp of the latest Advance
	isAnyoneAbsent bool          // of the latest Advance
	memory         memory
	ends           deadlines // of the lifetimes of all entries that have not expired
	forgets        deadlines // until which the expired entries are kept
	seq            uint64    // of the latest topic message of the application
	evicted        eviction
	events         events
}

// Advance sets the time for the following calls, and ends the lifetimes that
// are over.
// isAnyoneAbsent is true if a member may return with values that this one has
// never seen. Keys are then remembered for longer than their own entries demand.
func (s *Store) Advance(t Time, isAnyoneAbsent bool) {
	s.now, s.wall, s.stamp = t.Now, t.Wall, t.stamp()
	s.isAnyoneAbsent = isAnyoneAbsent
	s.expire()
	s.evictStep()
}

// Next returns when Advance must be called next, or Never.
func (s *Store) Next() time.Duration {
	if s.IsEvicting() {
		return s.now
	}
	return min(s.ends.next(), s.forgets.next())
}

// publish stores a change that the others must receive.
func (s *Store) publish(m *Map, e *Entry) {
	old := s.Set(m, e)
	s.report(Event{Kind: Published, Map: m, Key: e.Key, Before: old, After: e})
}

// Set stores an entry in the place of that with the same key, even if that one
// is newer. It returns the replaced entry, or nil.
func (s *Store) Set(m *Map, e *Entry) (old *Entry) {
	if s.isReplacedBy(m, m.floor, e) { // other copies with this floor would not take it
		e.TTL = ShortTTL
	}
	keyHash := KeyHash(e.Key)
	if !e.Expired {
		e.Hash = e.ComputeHash(keyHash)
	}
	old = m.table.put(keyHash, e)
	if old != nil {
		e.Key = old.Key // the index has this string, so a second one would take further memory
		e.Covers = e.Covers || old.outlives(e)
		s.release(m, old)
	}
	s.retain(m, e)
	s.reportStored(m, e.Key, old, e)
	return old
}

// Remove removes an entry without leaving a tombstone.
func (s *Store) Remove(m *Map, e *Entry) {
	s.release(m, e)
	m.table.remove(KeyHash(e.Key), e.Key)
	s.reportStored(m, e.Key, e, nil)
}

// SetOrphaned records whether the owner of a value in a member map is gone. Such a
// value has no TTL, so its age serves to say since when.
func (s *Store) SetOrphaned(e *Entry, isOrphaned bool) {
	if isOrphaned && !e.Orphaned {
		e.Written = s.now
	}
	e.Orphaned = isOrphaned
}

// retain counts the memory of a new entry, and sets its timer.
func (s *Store) retain(m *Map, e *Entry) {
	s.count(m, e, 1)
	switch {
	case e.Expired:
		s.forgets.add(e.End()+s.retention(m, e), m, e)
	case e.TTL > 0:
		s.ends.add(e.End(), m, e)
	}
}

// release is the reverse of retain.
func (s *Store) release(m *Map, e *Entry) {
	s.count(m, e, -1)
	e.Replaced = true
	if e.Expired {
		s.forgets.remove(e)
	} else {
		s.ends.remove(e)
	}
}

// reportStored is called when the entry of a key has changed. before or after
// may be nil.
func (s *Store) reportStored(m *Map, key string, before, after *Entry) {
	s.report(Event{Kind: Changed, Map: m, Key: key, Before: before, After: after})
	if m.drafts[key] == nil {
		s.reportVisible(m, key, before, after)
	}
}

// reportVisible is called when the entry that the application sees has changed.
// before or after may be nil.
func (s *Store) reportVisible(m *Map, key string, before, after *Entry) {
	for _, scan := range m.scans {
		scan.noteChange(key, before)
	}
	had, has := before.IsValue(), after.IsValue()
	if had {
		m.values, m.bytes = m.values-1, m.bytes-len(key)-len(before.Value)
	}
	if has {
		m.values, m.bytes = m.values+1, m.bytes+len(key)+len(after.Value)
	}
	switch {
	case !had && !has:
		return
	case had && has && before.isDoubted && before.Hash == after.Hash: // another member has confirmed it
		return
	case !had && m.isIndexed():
		m.index.add(key)
	case !has && m.isIndexed():
		m.index.remove(key)
	}
	s.report(Event{Kind: Shown, Map: m, Key: key, Before: before, After: after})
}
