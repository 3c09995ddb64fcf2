package replica

// This file keeps a map that was founded anew from erasing the old one. If all
// replicas of a map are away, an empty member takes the map for new. Its copy is
// complete, and its data has the age of the remaining members, so the replicas are
// outdated when they return. But it lacks their entries because it never had them.
//
// So each copy knows when its history began (repair.Copy.Began), and passes that on
// in its digests. The invariant: an entry that is older than that has never been in
// the copy, or in one from which it descends.
//
// A map that was dropped (retire.go) or passed through a member of 0.18.0 loses that
// time, and counts as old as the cluster.

import (
	"time"

	"github.com/memberlist/memberlist/internal/cluster/entries"
	"github.com/memberlist/memberlist/internal/cluster/format"
)

// foundingTime is by how much the histories of members that found a map together
// may differ, in microseconds.
const foundingTime = uint64(answerTimeout / time.Microsecond)

// isYounger reports whether a history that began at one time is not the one that
// began at another.
func isYounger(began, than uint64) bool { return began-min(began, than) > foundingTime }

// beginHistory is called for a map that is added.
func (m *Member) beginHistory(sp *Space) {
	if sp.Forgotten() == 0 { // otherwise it continues a dropped one
		sp.Began = m.wall
	}
}

// noteFounding is called when a map becomes complete. If the cluster has begun with this
// process, no history is older, and the digests need not say when this one began. A map
// with voters says it nevertheless, so that its floor spares an earlier cluster's values.
func (m *Member) noteFounding(sp *Space) {
	if m.phase < running && !m.Store.Restored && m.absence.atStart.Total < answerTimeout && sp.Began != 0 && len(sp.voters) == 0 {
		sp.Began = 0
		m.noteUnsavedSpace(sp)
	}
}

// dateHistories is called when this member's cluster merges into an older one. Its maps
// are then no longer as old as the cluster.
func (m *Member) dateHistories() {
	for _, sp := range m.opened {
		if sp.Kind != Map || sp.Began != 0 {
			continue
		}
		sp.Began = m.wall
		for e := range sp.Entries {
			if !e.IsWeak() {
				sp.Began = min(sp.Began, e.Timestamp())
			}
		}
		m.noteUnsavedSpace(sp)
	}
}

// noteStored extends the history of a map to an entry. A weak one has no time.
func (m *Member) noteStored(sp *Space, e *entries.Entry) {
	if !e.IsWeak() {
		m.extendHistory(sp, e.Timestamp(), true)
	}
}

// adoptHistory extends the history of a map to that of another copy.
func (m *Member) adoptHistory(sp *Space, theirs format.Digest) {
	if theirs.HasHistory() {
		m.extendHistory(sp, theirs.Began, theirs.Sum != 0 && theirs.Sum != sp.Digest())
	}
}

// extendHistory moves the beginning of a history back. If that reveals older entries,
// the copy catches up again: until it has them, an outdated member must not take them
// for deleted.
func (m *Member) extendHistory(sp *Space, began uint64, mayLackEntries bool) {
	if began >= sp.Began {
		return
	}
	if mayLackEntries && !sp.LacksData() && isYounger(sp.Began, began) {
		m.restartCatchUp(sp, format.Fetching)
		m.missing.hurry(m.now)
		m.missing.recheckSoon(m.now)
	}
	sp.Began = began
	m.noteUnsavedSpace(sp)
}

// isInHistory reports whether another copy may once have had an entry of this one.
func (sp *Space) isInHistory(e *entries.Entry, theirs format.Digest) bool {
	if e.IsWeak() {
		return !isYounger(theirs.Began, sp.Began)
	}
	return e.Timestamp() >= theirs.Began
}

// awaitsOlderCopy reports whether an outdated map passes over a member's complete copy,
// because that cannot show which of the older entries were deleted. Another member may.
func (m *Member) awaitsOlderCopy(sp *Space, from string, theirs format.Digest) bool {
	if !isYounger(theirs.Began, sp.Began) || m.now-sp.catchUp.since >= answerTimeout {
		return false
	}
	for p := range m.awaited(sp) {
		if p.Name != from {
			return true
		}
	}
	return false
}
