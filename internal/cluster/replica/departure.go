package replica

// This file answers the question who is absent, and may return.
//
// The directory has the answer that all members share. It remembers a member
// that is gone for TombstoneTTL, first by its announcement and then by a
// tombstone. A member that is not expected back is dismissed: its tombstone
// gets a mark and a higher version. If it returns nevertheless, it overrides
// the tombstone like any other.
//
// A departure is what only this member knows: since when it has no contact with
// another one, and which spaces that one had.

import (
	"slices"
	"time"

	"github.com/memberlist/memberlist/internal/cluster/entries"
	"github.com/memberlist/memberlist/internal/cluster/peers"
)

const (
	// dismissalDelay is how long a member must be gone before its entry in the
	// directory is replaced. A member that was removed while it runs is back by
	// then, and keeps its announcement.
	dismissalDelay = time.Second
	// dismissalMark is added to the lifetime of a tombstone in the directory,
	// which is otherwise a whole number of seconds. A tombstone has no other
	// field that members of version 0.2.0 pass on without reading it.
	dismissalMark = time.Millisecond
)

// Unreachable returns the sorted names of the members that have failed within
// UnreachableTimeout, and may still run.
func (m *Member) Unreachable() []string {
	return m.departures.Unreachable(m.now, func(*peers.Departure) bool { return true })
}

// LastProfile returns the profile that a member had when it left or failed, or
// "" if this member has not seen that.
func (m *Member) LastProfile(name string) string {
	if d := m.departures.ByName[name]; d != nil {
		return d.Profile
	}
	return ""
}

// Ended records that the process of a member that has failed is known to have
// ended. The member remains absent, because it may be restarted.
func (m *Member) Ended(name string) {
	if d := m.departures.ByName[name]; d != nil {
		d.Unreachable = false
	}
}

// Dismiss records that a member that is gone is not expected back, and tells
// the others. It reports whether the member was absent. It has no effect on a
// living member.
func (m *Member) Dismiss(t Time, name string) (wasAbsent bool) {
	m.begin(t)
	if m.isPresent(name) {
		return false
	}
	wasAbsent = slices.ContainsFunc(m.directory.all, func(sp *Space) bool { return m.showsAbsent(sp.Find(name)) })
	d := m.departures.ByName[name]
	if d == nil {
		m.writeDismissal(name)
		return wasAbsent
	}
	d.Unreachable, d.ToDismiss = false, true
	m.dismissAt = m.now
	m.tickDismissals()
	return wasAbsent
}

// tickDismissals writes the dismissals whose delay is over.
func (m *Member) tickDismissals() {
	s := &m.departures
	if m.now < m.dismissAt {
		return
	}
	m.dismissAt = never
	var due []string
	for name, d := range s.ByName {
		switch at := d.At + dismissalDelay; {
		case !d.ToDismiss:
		case at > m.now:
			m.dismissAt = min(m.dismissAt, at)
		default:
			due = append(due, name)
		}
	}
	slices.Sort(due)
	for _, name := range due {
		d := s.ByName[name]
		d.ToDismiss = false
		a, isAnnounced := m.Announcement(name)
		hasRestarted := isAnnounced && a.Process != d.Process
		if !hasRestarted && !m.isPresent(name) {
			m.writeDismissal(name)
		}
		if d.Closing { // this process does not return
			delete(s.ByName, name)
		}
	}
}

// writeDismissal replaces the entries of a member in the directories by marked
// tombstones. These are equal on all members that write them.
func (m *Member) writeDismissal(name string) {
	for _, sp := range m.directory.all {
		e := sp.Find(name)
		var tombstone *entries.Entry
		switch {
		case e.IsValue() && m.goneTTL(sp, e) != entries.ShortTTL: // otherwise removeGone forgets it soon
			tombstone = e.Tombstone(m.now, dismissedTTL(m.TombstoneTTL))
		case isTombstoneOfAbsent(e):
			tombstone = e.Tombstone(e.Written, dismissedTTL(e.TTL))
		default:
			continue
		}
		tombstone.Version = min(e.Version+1, entries.MaxVersion-1)
		m.publish(sp, tombstone)
	}
}

// dismissedTTL returns a lifetime of about ttl that has the dismissalMark.
func dismissedTTL(ttl time.Duration) time.Duration {
	return ttl.Truncate(time.Second) + dismissalMark
}

// isTombstoneOfAbsent reports whether an entry of a directory, which may be
// nil, is the tombstone of a member that is expected back.
func isTombstoneOfAbsent(e *entries.Entry) bool {
	return e != nil && e.Deleted && !e.Expired && e.TTL > entries.ShortTTL && e.TTL%time.Second != dismissalMark
}

// isPresent reports whether a member is alive.
func (m *Member) isPresent(name string) bool { return name == m.Self || m.roster.Alive[name] != nil }

// showsAbsent reports whether an entry of a directory, which may be nil, is
// that of a member that is gone and expected back.
func (m *Member) showsAbsent(e *entries.Entry) bool {
	if e == nil || m.isPresent(e.Key) {
		return false
	}
	if d := m.departures.ByName[e.Key]; d != nil && d.ToDismiss {
		return false
	}
	if !e.IsValue() {
		return isTombstoneOfAbsent(e)
	}
	a, _ := m.Announcement(e.Key)
	return !a.Closing
}

// Absent returns the sorted names of the members that have failed within
// TombstoneTTL, and have neither returned nor been dismissed.
func (m *Member) Absent() (names []string) {
	for _, sp := range m.directory.all {
		for e := range sp.Entries {
			if m.showsAbsent(e) {
				names = append(names, e.Key)
			}
		}
	}
	slices.Sort(names)
	return slices.Compact(names)
}

// isAnyoneAbsent reports whether a member may return with changes that this one
// does not know. That includes dismissed members, because their folders may
// still exist. The directory is not stored, so after a restart it may lack
// some.
func (m *Member) isAnyoneAbsent() bool {
	present := 1 + len(m.roster.Sharing)
	return m.directory.Count() > present || m.older.wasInUse() || m.Store.Restored && m.now < m.TombstoneTTL
}
