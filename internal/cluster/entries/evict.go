package entries

// This file evicts the oldest tombstones of maps before their lifetime is over.
// Whether that is safe depends on the other members, so the caller decides.
//
// The order is by age, not by version: ages need no synchronized clocks.

import (
	"cmp"
	"slices"
	"sort"
	"time"
)

// cohortBits makes a cohort span 2^32 ns, about 4 seconds. That is short
// against the minutes for which tombstones are kept, and a day has only 20,000.
const cohortBits = 32

// cohort is the tombstones that were written at about the same time.
type cohort struct {
	end   time.Duration // all were written before this time
	bytes int           // not 0
}

// cohorts is a histogram of the memory of tombstones, oldest first.
type cohorts struct {
	list  []cohort
	bytes int // the sum of all
}

// add adds bytes, which may be negative, to the cohort of a time.
func (h *cohorts) add(written time.Duration, bytes int) {
	end := (written>>cohortBits + 1) << cohortBits
	i, found := slices.BinarySearchFunc(h.list, end, func(c cohort, end time.Duration) int { return cmp.Compare(c.end, end) })
	if !found {
		h.list = slices.Insert(h.list, i, cohort{end: end})
	}
	h.bytes += bytes
	h.list[i].bytes += bytes
	if h.list[i].bytes == 0 {
		h.list = slices.Delete(h.list, i, i+1)
	}
}

// before returns the memory of the cohorts that end by limit. It subtracts the
// others, which are usually few.
func (h *cohorts) before(limit time.Duration) int {
	bytes := h.bytes
	for i := len(h.list) - 1; i >= 0 && h.list[i].end > limit; i-- {
		bytes -= h.list[i].bytes
	}
	return bytes
}

// after returns the cohorts that end after a time.
func (h *cohorts) after(limit time.Duration) []cohort {
	return h.list[sort.Search(len(h.list), func(i int) bool { return h.list[i].end > limit }):]
}

// peak returns the most memory that cohorts within any positive span have.
func peak(list []cohort, span time.Duration) (most int) {
	bytes, first := 0, 0
	for _, c := range list {
		bytes += c.bytes
		for ; c.end-list[first].end >= span; first++ {
			bytes -= list[first].bytes
		}
		most = max(most, bytes)
	}
	return most
}

// evictionStep is the memory that one call of Advance evicts. That takes about a
// millisecond, during which the node serves no other call.
const evictionStep = 64 << 10

// eviction is the latest call of Store.Evict.
type eviction struct {
	horizon time.Duration
	pending []deadline // the tombstones that are still to be removed
	// echoUntil is when all members have had time to evict the same tombstones.
	// Until then, anti-entropy must not bring them back. Afterwards it must, or
	// it would never converge with a member that keeps them.
	echoUntil time.Duration
}

// isEcho reports whether a received entry is a tombstone that was just evicted.
// Near the horizon, members disagree about that.
func (s *Store) isEcho(m *Map, e *Entry) bool {
	return s.now < s.evicted.echoUntil && isEvictable(m, e) && e.Written < s.evicted.horizon-MaxSkew
}

// isEvictable reports whether an entry is a tombstone of a map.
func isEvictable(m *Map, e *Entry) bool {
	return e.Deleted && !e.Expired && !e.isDraft && m.Kind == KindMap
}

// TombstoneBytes returns the part of Used that the tombstones of maps take.
func (s *Store) TombstoneBytes() int { return s.memory.tombstones.bytes }

// Evictable returns how many bytes a horizon up to limit can free.
func (s *Store) Evictable(limit time.Duration) int { return s.memory.tombstones.before(limit) }

// DeleteRate returns the bytes of tombstones per second, from the first one after
// a time until now. It leaves out maps with voters, and the busiest span, which must be
// positive.
func (s *Store) DeleteRate(after, span time.Duration) float64 {
	h := &s.memory.holdable
	list := h.after(after)
	steady := h.bytes - h.before(after) - peak(list, span)
	if steady == 0 {
		return 0
	}
	return float64(steady) / max(s.now-list[0].end-span, 1<<cohortBits).Seconds()
}

// HorizonFor returns the earliest horizon up to limit that frees so many bytes,
// or as many as possible. ok is false if it would free none.
func (s *Store) HorizonFor(bytes int, limit time.Duration) (horizon time.Duration, ok bool) {
	for _, c := range s.memory.tombstones.list {
		if c.end > limit || bytes <= 0 {
			break
		}
		horizon, ok = c.end, true
		bytes -= c.bytes
	}
	return horizon, ok
}

// Evict removes the tombstones of maps that were written before horizon: at
// once as far as room is needed, and the others in the next calls of Advance.
// It visits each entry that has a lifetime.
func (s *Store) Evict(horizon time.Duration) {
	s.evicted = eviction{horizon: horizon, echoUntil: s.now + ShortTTL, pending: s.evicted.pending}
	for _, d := range s.ends {
		if isEvictable(d.owner, d.entry) && d.entry.Written < horizon {
			s.evicted.pending = append(s.evicted.pending, d)
		}
	}
	before := s.Size()
	s.evictWhile(func() bool { return s.Used() > s.MaxBytes || s.Size() > before-evictionStep })
}

// evictStep removes the next evictionStep of the pending tombstones.
func (s *Store) evictStep() {
	before := s.Size()
	s.evictWhile(func() bool { return s.Size() > before-evictionStep })
}

// evictDownTo removes pending tombstones while Used is above limit.
func (s *Store) evictDownTo(limit int) { s.evictWhile(func() bool { return s.Used() > limit }) }

func (s *Store) evictWhile(isNeeded func() bool) {
	pending := s.evicted.pending
	for ; len(pending) > 0 && isNeeded(); pending = pending[1:] {
		if d := pending[0]; !d.entry.Replaced {
			s.forgetEarly(d.owner, d.entry)
		}
	}
	if len(pending) == 0 {
		pending = nil // the array refers to the entries
	}
	s.evicted.pending = pending
}

// forgetEarly removes a key that should have been remembered for longer. An
// outdated member discards its entries up to Map.Forgotten, live ones included.
// So that must not grow sooner than it would in a store with room.
func (s *Store) forgetEarly(m *Map, e *Entry) {
	ttl := uint64(s.TombstoneTTL.Microseconds())
	s.NoteForgotten(m, min(e.Timestamp(), s.wall-min(s.wall, ttl)))
	s.Remove(m, e)
}
