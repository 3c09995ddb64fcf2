package replica

// This file describes a member's maps as a whole, and compares which ones two members
// have, by their announcements.

import "slices"

// HasAllMaps reports whether this member has maps, and another one lists them all.
func (m *Member) HasAllMaps(name string) bool {
	a, _ := m.Announcement(name)
	isUnlisted := func(sp *Space) bool { return sp.Kind == Map && !a.Lists(sp.ID) }
	return m.hasMaps() && !a.HasMany && !slices.ContainsFunc(m.opened, isUnlisted)
}

// HasAnyMap reports whether this member has a map, or another one may have one.
func (m *Member) HasAnyMap(name string) bool {
	a, _ := m.Announcement(name)
	for id := range a.SpaceIDs {
		if m.spaces[id] == nil {
			return true
		}
	}
	return a.HasMany || m.hasMaps()
}

// DigestOfMaps returns a digest of the entries in all maps of this member.
func (m *Member) DigestOfMaps() uint64 {
	return m.summarize(slices.DeleteFunc(slices.Clone(m.opened), func(sp *Space) bool { return sp.Kind != Map }))
}

func (m *Member) hasMaps() bool {
	return slices.ContainsFunc(m.opened, func(sp *Space) bool { return sp.Kind == Map })
}
