package succession

// This file says whether the shards wait, and why.

import "slices"

// Waits reports whether this member must not start vacant shards yet.
func (m *Machine) Waits() bool { return m.state.Waits() || m.AwaitsSeeds() || len(m.unconsulted()) > 0 }

// seeds is what a member with a new data directory knows about its seeds.
type seeds struct {
	areAwaited  bool // until a majority is found to know of no generation
	hasMajority bool
	missing     []string
}

// AwaitsSeeds reports whether a stopped seed may have state of which this member has
// not heard. The caller must then call SetSeeds before each step.
func (m *Machine) AwaitsSeeds() bool { return m.seeds.areAwaited && m.state.Needs == 0 }

// SetSeeds records which of how many seeds are no members. SetMembers must have had the
// announcements of the other seeds.
func (m *Machine) SetSeeds(missing []string, total int) {
	m.seeds.missing, m.seeds.hasMajority = missing, len(missing) == 0 || 2*len(missing) < total
}

// stepSeeds ends the wait for the seeds for good, so one that stops later does not renew it.
func (m *Machine) stepSeeds() {
	if m.AwaitsSeeds() && m.seeds.hasMajority && len(m.unconsulted()) == 0 {
		m.seeds.areAwaited = false
	}
}

// A Holdup says what the shards wait for. It is empty if they do not wait.
type Holdup struct {
	Absent  []string // members that must return or be removed
	Sources []string // members whose answer or maps have not arrived
	Seeds   []string // missing seeds, of which some must start
}

// Holdup describes the wait. A member that runs no shards, or does not wait, repeats
// what one announces that runs them.
func (m *Machine) Holdup() (h Holdup) {
	switch {
	case !m.state.Runs || !m.Waits():
		h.Absent = m.announcedAbsent()
	case m.find(m.follower.source) != nil:
		h.Sources = []string{m.follower.source}
	case m.AwaitsSeeds() && len(m.unconsulted()) == 0:
		h.Seeds = m.seeds.missing
	default:
		h.Absent = m.Absent()
		for _, o := range m.unconsulted() {
			h.Sources = append(h.Sources, o.Name)
		}
	}
	return h
}

// Absent returns the names of the awaited members that are not running.
func (m *Machine) Absent() []string {
	return namesOf(slices.DeleteFunc(m.state.Missing(), func(k Identity) bool {
		return slices.ContainsFunc(m.members, func(o Member) bool { return o.Matches(k) })
	}))
}

// announcedAbsent returns some absent members for which others wait, unless a member has
// the newest generation.
func (m *Machine) announcedAbsent() []string {
	var newest Generation
	var has uint64
	for _, o := range m.members {
		if has = max(has, o.Generation.Has); o.Runs && o.Generation.Needs > newest.Needs {
			newest = o.Generation
		}
	}
	if has >= newest.Needs {
		return nil
	}
	return slices.DeleteFunc(slices.Clone(newest.Awaited), func(name string) bool { return m.find(name) != nil })
}
