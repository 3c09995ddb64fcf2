package entries

// This file reads a snapshot of a map in short steps, between which the map may
// change. A scan that needs several steps records what each changed key was before,
// and puts that into its result.

import (
	"math"
	"slices"
	"strings"
)

// The work of one step, during which the caller holds its lock. Either takes some
// tens of microseconds: a key of the index costs a lookup, and an entry of the
// table only the copy of a pointer.
const (
	keysPerStep    = 256
	bucketsPerStep = 256
)

// Scan collects the values that a map has at one moment. If the first call of Step
// returns true, Snapshot has the result. Otherwise call Begin, then Step until it
// returns true, and then End.
type Scan struct {
	m        *Map
	isSorted bool // it reads the index, and otherwise the table
	prefix   string
	limit    int

	nextKey  string     // where the next step through the index begins
	nextHash uint64     // where the next step through the table begins
	steps    [][]*Entry // what each step has found; one slice would be copied as it grows
	found    int        // the number of entries in steps

	before map[string]*Entry // the keys that have changed since Begin, with their entry at that time, or nil
}

// ScanSorted returns a scan of the lowest keys that begin with prefix, up to limit.
// Its time is proportional to its result.
func (m *Map) ScanSorted(prefix string, limit int) *Scan {
	return &Scan{m: m, isSorted: true, prefix: prefix, limit: max(limit, 0), nextKey: prefix}
}

// ScanAll returns a scan of all values, in no particular order. It is several times
// faster than ScanSorted.
func (m *Map) ScanAll() *Scan { return &Scan{m: m, limit: math.MaxInt} }

// Begin starts the scan again, as a snapshot of this moment. It changes the map.
func (s *Scan) Begin() {
	s.nextKey, s.nextHash, s.steps, s.found = s.prefix, 0, nil, 0
	s.before = make(map[string]*Entry)
	s.m.scans = append(s.m.scans, s)
}

// End is the reverse of Begin. It changes the map.
func (s *Scan) End() {
	s.m.scans = slices.DeleteFunc(s.m.scans, func(other *Scan) bool { return other == s })
}

// noteChange is called when the visible entry of a key has changed. before may be nil.
func (s *Scan) noteChange(key string, before *Entry) {
	if _, isKnown := s.before[key]; !isKnown && strings.HasPrefix(key, s.prefix) {
		s.before[key] = before
	}
}

// Step reads the next entries, and reports whether they were the last. It does not
// change the map.
func (s *Scan) Step() (isDone bool) {
	if s.steps == nil && s.m.HasDrafts() {
		s.isSorted = true // the table lacks the drafts; later ones are changes
	}
	var step []*Entry
	if s.isSorted {
		step, isDone = s.readIndex()
	} else {
		step, s.nextHash = s.m.table.from(s.nextHash, bucketsPerStep)
		isDone = s.nextHash == 0
	}
	s.steps, s.found = append(s.steps, step), s.found+len(step)
	return isDone
}

// readIndex is a step through the index.
func (s *Scan) readIndex() (step []*Entry, isDone bool) {
	certain := s.found - len(s.before) // a changed key may be new, so it does not count
	isDone = true
	s.m.index.ascend(s.nextKey, func(key string) bool {
		switch {
		case !strings.HasPrefix(key, s.prefix) || certain+len(step) >= s.limit:
			return false
		case len(step) == keysPerStep:
			s.nextKey, isDone = key, false
			return false
		}
		step = append(step, s.m.visible(key))
		return true
	})
	return step, isDone
}

// Snapshot returns the result of a scan that is done. It does not read the map, so
// it needs no lock. Call it only once.
func (s *Scan) Snapshot() Snapshot {
	list := s.steps[0]
	if len(s.steps) > 1 {
		list = slices.Concat(s.steps...)
	}
	list = slices.DeleteFunc(list, func(e *Entry) bool {
		_, hasChanged := s.before[e.Key]
		return hasChanged || !e.IsValue()
	})
	unchanged := len(list)
	for _, e := range s.before {
		if e.IsValue() {
			list = append(list, e)
		}
	}
	if s.isSorted && len(list) > unchanged {
		slices.SortFunc(list, func(a, b *Entry) int { return strings.Compare(a.Key, b.Key) })
	}
	return list[:min(len(list), s.limit)]
}

// Snapshot is the values that a map once had. It can be read while the map changes.
type Snapshot []*Entry

// All yields the keys and values, without their memos.
func (s Snapshot) All(yield func(key string, v Value) bool) {
	for _, e := range s {
		if !yield(e.Key, e.exportWith(nil)) {
			return
		}
	}
}
