package replica

import (
	"maps"
	"slices"
	"time"
)

// A change of a map is early if other members may have entries of this map that
// this member has not received. It must not replace a value that its writer has
// not seen. So its version is only a little higher than the one that it replaces.
// If it replaces none, its version is below those of all other changes, and the
// earliest of several early changes wins.
const (
	// beforeOthers is the limit of the versions of early changes that replace
	// no entry.
	beforeOthers = 1 << 42 // in milliseconds: in the year 2109
	// whileAlone replaces beforeOthers on a member that has started and knows
	// no other member. Its values are those of the cluster, so they win over
	// values that a new member has written before it joined.
	whileAlone = 2 * beforeOthers
	// aloneStep is the difference between the versions of an entry and of the change that
	// replaces it on such a member. A new member may replace the same entry by a default
	// value, with the next version.
	aloneStep = 10
	// minVersion is the lowest version of all other changes.
	minVersion = whileAlone // in microseconds: April 1970
)

// version returns the version of a change that replaces old, which may be nil.
// early is true if the change is early.
func (s *Store) version(sp *Space, old *entry) (version uint64, early bool) {
	limit := uint64(0)
	if s.earlyLimit != nil {
		limit = s.earlyLimit(sp)
	}
	sp.early = sp.early || limit > 0
	switch {
	case limit == 0:
		return s.nextVersion(old), false
	case old != nil && limit == whileAlone:
		return min(old.version+aloneStep, maxVersion-1), true
	case old != nil:
		return min(old.version+1, maxVersion-1), true
	default:
		return limit - min(s.wall/1000, beforeOthers-1), true // s.wall is in microseconds
	}
}

// earlyLimit returns 0 if a change of a map by this member is not early, and
// otherwise beforeOthers or whileAlone.
func (m *Member) earlyLimit(sp *Space) uint64 {
	switch {
	case sp.Kind != Map || sp.synced:
		return 0
	case !m.HasData(sp):
		return beforeOthers
	case !m.directory.synced: // it has not met any other member
		return whileAlone
	}
	return 0
}

// replaceEarly is called when a received entry replaces an early change of this
// member. If the key was deleted before the change, the change only fills an
// absent key. So it is repeated, and replaceEarly returns true.
func (s *Store) replaceEarly(sp *Space, change, received *entry) (repeated bool) {
	if !received.deleted {
		if !sp.synced { // otherwise the change was effective, and the received value is a later one
			received.overrode, sp.ignored = true, true
		}
		return false
	}
	if change.deleted || received.written > max(change.written, s.firstContact(sp)) {
		received.early = true // a value that replaces the deletion also replaces the change
		return false
	}
	again := *change
	again.version, again.next = received.version+1, nil
	s.set(sp, change, &again)
	s.announce(sp, &again)
	return true
}

// confirm is called when this member has received the entries of a map that the others
// have. Its early changes that replaced an entry, and that no other value has replaced,
// get the time since which it has waited for these entries as their version. So they win
// over older changes of a member that returns later, but not over those of a member that
// has replaced them meanwhile, even if its clock is a little behind.
func (m *Member) confirm(sp *Space) {
	sp.early = false
	for _, e := range sp.sortedEntries() {
		if !e.early || e.writer != m.Self || e.version < minVersion {
			continue
		}
		confirmed := *e
		waited := uint64(max(0, m.now-sp.waitingSince).Microseconds())
		confirmed.version = max(e.version, m.wall-min(m.wall, waited))
		confirmed.early, confirmed.next = false, nil
		m.set(sp, e, &confirmed)
		m.compareAt = m.now // a change by a member that still has the old version would lose
	}
}

// firstContact returns when another member can first have seen an early change of a
// map that lacks entries. Members restore the deletions of a previous process with too
// low an age, but have made them before that time.
func (s *Store) firstContact(sp *Space) time.Duration {
	if sp.synced || len(s.met) == 0 {
		return 0
	}
	return slices.Min(slices.Collect(maps.Values(s.met)))
}

// Settle is called when the application has started. If this member has found no
// other one, its data is that of the cluster. So values that it has written before
// Start win over those that a new member writes before its own start.
func (m *Member) Settle(t Time) {
	m.begin(t)
	m.joined = true
	if len(m.alive) > 1 {
		return
	}
	m.createOrigin()
	for _, sp := range m.Spaces() {
		for _, e := range sp.sortedEntries() {
			if sp.Kind == Map && e.version < beforeOthers {
				settled := *e
				settled.version, settled.early, settled.next = e.version+whileAlone-beforeOthers, false, nil
				m.set(sp, e, &settled)
			}
		}
	}
}

// Ignored returns the keys of early changes by this member that other members'
// values have replaced since the last call. It leaves out keys that this member has
// changed again.
func (sp *Space) Ignored() (keys []string) {
	if !sp.ignored {
		return nil
	}
	sp.ignored = false
	for e := range sp.each {
		if e.overrode {
			e.overrode = false
			keys = append(keys, e.key)
		}
	}
	return keys
}
