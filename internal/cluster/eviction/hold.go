package eviction

// This file knows which members may lack tombstones, and since when. A member
// has a hold
//
//   - while it is absent and may return with data,
//   - for a while afterwards, until it and those that have copied its data have
//     caught up, and
//   - while it is listed, but messages do not reach it, or its disk.
//
// The directory shows the first case to all members. For the others, a member
// publishes the hold as a note: a lease that it renews while the hold lasts.

import (
	"maps"
	"math"
	"slices"
	"time"
)

const (
	// maxCatchUp is the longest time that a returning member gets to receive the
	// tombstones that it has missed. It is a dozen rounds of anti-entropy, and
	// enough for a full store of the default size at 2 Mbit/s.
	maxCatchUp = 2 * time.Minute
	// minCatchUp is that time after a single lost message. The next attempt
	// begins and fails within it.
	minCatchUp = 30 * time.Second
	// noteTolerance is how much of a hold other members need not know. It is
	// small against deliveryTime, and keeps members from correcting each other's
	// notes.
	noteTolerance = 30 * time.Second
	// whileAbsent is the end of the hold for an absent member.
	whileAbsent = time.Duration(math.MaxInt64)
)

// Hold keeps the tombstones that one member may lack from being evicted.
//
// While a hold lasts, Since never increases. Until decreases only once, when an
// absence ends. Only the member's removal, or checkRecalled, ends a hold early.
type Hold struct {
	Since time.Duration // the member may have missed the deletions from this time on
	Until time.Duration // by then it has caught up; or whileAbsent
}

func (h Hold) isAbsence() bool { return h.Until == whileAbsent }

// caughtUpAt returns the end of a hold whose member is reached from now on. A
// longer absence gets more time.
func (h Hold) caughtUpAt(now time.Duration) time.Duration {
	return now + min(max(now-h.Since, minCatchUp), maxCatchUp)
}

// Presence says whether a member is there, and if not, whether its replica can
// return.
type Presence uint8

// The presences.
const (
	Gone    Presence = iota // it has exited without a data directory, or is not known
	Present                 // it is alive and shares data
	Absent                  // it may return with data
	Removed                 // an operator has given up its data
)

// Listing is what the directory, which all members share, says about a member.
type Listing struct {
	Presence Presence
	Since    time.Duration // about when it has departed; only if it is Absent
	Note     Hold          // the published one; zero if there is none
}

// Update is called when the listing of a member may have changed.
func (t *Tracker) Update(name string, l Listing, now time.Duration) {
	t.checkRecalled(name, l)
	switch h := t.holds[name]; {
	case l.Presence == Removed:
		delete(t.holds, name)
		return
	case l.Presence == Absent:
		t.widen(name, Hold{Since: l.Since, Until: whileAbsent}, now)
	case h.isAbsence():
		t.holds[name] = Hold{Since: h.Since, Until: h.caughtUpAt(now)}
	}
	if l.Note.Until > now {
		t.widen(name, l.Note, now)
	}
}

// Missed records that a message has not reached a listed member.
func (t *Tracker) Missed(name string, now time.Duration) {
	t.widen(name, Hold{Since: now, Until: now + minCatchUp}, now)
	t.widen(name, Hold{Since: now, Until: t.holds[name].caughtUpAt(now)}, now)
}

// widen adds a hold, or widens the one that a member still has.
func (t *Tracker) widen(name string, h Hold, now time.Duration) {
	if old, ok := t.holds[name]; ok && old.Until > now {
		h = Hold{Since: min(h.Since, old.Since), Until: max(h.Until, old.Until)}
	}
	t.holds[name] = h
}

// Holders forgets the holds that are over, and returns the sorted names of the
// members that have one.
func (t *Tracker) Holders(now time.Duration) []string {
	maps.DeleteFunc(t.holds, func(_ string, h Hold) bool { return h.Until <= now })
	return slices.Sorted(maps.Keys(t.holds))
}

// NoteFor returns the note to publish for one of the Holders. ok is false if a
// new member would learn enough of the hold from the listing.
func (t *Tracker) NoteFor(name string, l Listing, now time.Duration) (note Hold, ok bool) {
	h := t.holds[name]
	note = Hold{Since: h.Since, Until: min(h.Until, now+maxCatchUp)}
	listedSince := now
	if l.Presence == Absent {
		listedSince = l.Since
	}
	if l.Note.Until > now && l.Note.Until >= note.Until-noteTolerance {
		listedSince = min(listedSince, l.Note.Since)
	}
	isListed := listedSince <= h.Since+noteTolerance
	isAlmostOver := h.Until < now+t.Interval
	return note, t.MayEvictSoon() && !isListed && !isAlmostOver && !t.isInDoubt(name)
}
