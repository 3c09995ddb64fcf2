package eviction

// This file tells operators what keeps tombstones, and when writes will fail.

import "time"

// ordinaryAbsence is how long a member may be away for a restart, or for the
// move of a pod and its volume to another host.
const ordinaryAbsence = 5 * time.Minute

// bulkTime is how long a bulk delete may take.
const bulkTime = time.Minute

// Evictable returns the memory of the tombstones that may be evicted.
func (t *Tracker) Evictable(now time.Duration) int { return t.Store.Evictable(t.limit(now)) }

// OldEnough returns what Evictable would without any hold.
func (t *Tracker) OldEnough(now time.Duration) int { return t.Store.Evictable(t.limitOf(now)) }

// Obstacles returns the sorted names of the members whose holds keep tombstones
// that are old enough: those that are absent, and those that are catching up.
func (t *Tracker) Obstacles(now time.Duration) (absent, behind []string) {
	oldEnough := t.OldEnough(now)
	for _, name := range t.Holders(now) {
		switch h := t.holds[name]; {
		case t.Store.Evictable(t.limitOf(h.Since)) == oldEnough:
		case h.isAbsence():
			absent = append(absent, name)
		default:
			behind = append(behind, name)
		}
	}
	return absent, behind
}

// Forecast returns the time until an absent member's hold fills the store, if
// keys are deleted at the same rate as since its departure. ok is false if no
// hold does that before TombstoneTTL ends it.
//
// With steady deletes, every restart would give that result. So a hold counts
// only after ordinaryAbsence, or when half of the time is over.
func (t *Tracker) Forecast(now time.Duration) (left time.Duration, ok bool) {
	left = t.TombstoneTTL
	for _, h := range t.holds {
		if !h.isAbsence() {
			continue
		}
		absence, untilFull := now-h.Since, t.untilFull(h)
		if absence+untilFull < t.TombstoneTTL && absence >= min(ordinaryAbsence, untilFull) {
			left, ok = min(left, untilFull), true
		}
	}
	return left, ok
}

// untilFull returns when a hold fills the store, but at most TombstoneTTL. A
// single bulk delete takes room, but says nothing about the rate.
func (t *Tracker) untilFull(h Hold) time.Duration {
	keptSince := t.limitOf(h.Since)
	rate := t.Store.DeleteRate(keptSince, bulkTime)
	if rate == 0 {
		return t.TombstoneTTL
	}
	room := max(0, t.MaxBytes-t.Store.Used()+t.Store.Evictable(keptSince))
	return time.Duration(min(float64(room)/rate, t.TombstoneTTL.Seconds()) * float64(time.Second))
}
