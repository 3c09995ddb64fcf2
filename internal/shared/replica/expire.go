package replica

import (
	"cmp"
	"container/heap"
	"maps"
	"slices"
	"time"
)

// retention returns how long an expired entry with the lifetime ttl is still
// kept, to reject older versions that arrive late.
func retention(ttl time.Duration) time.Duration { return max(time.Minute, ttl/8) }

// minTimers is the number of timers below which compactTimers removes none.
const minTimers = 1024

// timer is set for each entry with a lifetime. If the entry is replaced, its
// timer remains until it is due or compactTimers removes it.
type timer struct {
	at    time.Duration // when the entry expires, or is removed if it has expired already
	space *Space
	entry *entry
}

// timers is a heap with the earliest timer first.
type timers []timer

func (t timers) Len() int           { return len(t) }
func (t timers) Less(i, j int) bool { return t[i].at < t[j].at }
func (t timers) Swap(i, j int)      { t[i], t[j] = t[j], t[i] }
func (t *timers) Push(x any)        { *t = append(*t, x.(timer)) }
func (t *timers) Pop() any {
	last := (*t)[len(*t)-1]
	(*t)[len(*t)-1] = timer{}
	*t = (*t)[:len(*t)-1]
	return last
}

// schedule sets the timer of an entry: for the end of its lifetime, or for its
// removal if it has expired already.
func (s *Store) schedule(sp *Space, e *entry) {
	if e.ttl <= 0 {
		return
	}
	at := e.written + e.ttl
	if e.expired {
		at += retention(e.ttl)
	}
	heap.Push(&s.timers, timer{at, sp, e})
	s.compactTimers()
}

// compactTimers removes the timers of replaced entries when they are the
// majority. These timers keep the replaced entries in memory.
func (s *Store) compactTimers() {
	entries := 0
	for _, sp := range s.spaces {
		entries += len(sp.entries)
	}
	if len(s.timers) <= 2*entries+minTimers {
		return
	}
	s.timers = slices.DeleteFunc(s.timers, func(t timer) bool { return t.space.find(t.entry.key) != t.entry })
	heap.Init(&s.timers)
}

// expire applies all timers that are due.
func (s *Store) expire() {
	for len(s.timers) > 0 && s.timers[0].at <= s.now {
		t := heap.Pop(&s.timers).(timer)
		sp, e := t.space, t.entry
		switch {
		case sp.find(e.key) != e: // replaced or removed
		case e.expired: // it was kept long enough to reject older versions
			s.remove(sp, e)
			s.noteUnsaved(sp, e.key)
			if sp.Kind == Topic {
				sp.removed.add(e.hash) // to recognize copies that arrive even later
			}
		case e.deleted || sp.Kind == Topic: // the lifetime of a tombstone or topic message is over
			sp.updateTotals(e, -1)
			e.expired = true
			sp.forgotten = max(sp.forgotten, e.version)
			s.schedule(sp, e)
		default: // the lifetime of a value is over
			s.replaceByTombstone(sp, e, e.written+e.ttl)
		}
	}
}

// Next returns when Tick has to be called next. ok is false if no call is
// necessary.
func (s *Store) Next() (at time.Duration, ok bool) {
	at, ok = s.fetch.next()
	if len(s.timers) > 0 && (!ok || s.timers[0].at < at) {
		return s.timers[0].at, true
	}
	return at, ok
}

// Tick handles all timers and timeouts that are due at the time t.
func (s *Store) Tick(t Time) {
	s.begin(t)
	s.retryFetches()
}

// sortedSpaces returns all spaces in a fixed order, so that equal inputs cause
// equal outputs.
func (s *Store) sortedSpaces() []*Space {
	return slices.SortedFunc(maps.Values(s.spaces), func(a, b *Space) int { return cmp.Compare(a.id, b.id) })
}
