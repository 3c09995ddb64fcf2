package replica

// This file keeps a start from giving up a replica that it cannot reach, or a failed
// one with a data directory. The map would be empty here, and a rolling deploy would
// then stop that replica.
//
// A member that answers no request may also have returned without this package, so
// that its announcement is that of an earlier process. It is reached nevertheless.
// So answerTimeout begins only with Reached.

import (
	"slices"

	"github.com/memberlist/memberlist/internal/cluster/peers"
)

// awaitsContact reports whether the silence of a member with a space may only show
// that this one cannot reach it.
func (m *Member) awaitsContact(sp *Space, p *peers.Peer) bool {
	return m.needsReplicas(sp) && p.MayHave(sp.ID) && !p.Visitor && p.ReachedAt == 0
}

// needsReplicas reports whether the start would otherwise end without a map's entries.
func (m *Member) needsReplicas(sp *Space) bool {
	return m.AwaitsReplicas && m.phase < running && sp.Kind == Map
}

// UnreachedReplicas returns the members that the start awaits until Reached is called.
func (m *Member) UnreachedReplicas() []string {
	return m.awaitedReplicas(func(sp *Space, p *peers.Peer) bool {
		return p.AnsweredAt < sp.catchUp.since && m.awaitsContact(sp, p)
	})
}

// Reached records that a member answers pings and streams.
func (m *Member) Reached(t Time, name string) {
	m.begin(t)
	if p := m.roster.Alive[name]; p != nil {
		p.ReachedAt = m.now
	}
}

// SilentReplicas returns the members that the start awaits although they have been
// silent for answerTimeout.
func (m *Member) SilentReplicas() []string {
	return m.awaitedReplicas(func(sp *Space, p *peers.Peer) bool {
		silence := m.now - max(p.JoinedAt, p.ReachedAt, p.AnsweredAt, sp.catchUp.since)
		return m.needsReplicas(sp) && silence >= answerTimeout && m.Link.Receiving() == 0
	})
}

// awaitedReplicas returns the sorted names of the members that share data, are awaited
// for a space, and are wanted.
func (m *Member) awaitedReplicas(wanted func(*Space, *peers.Peer) bool) (names []string) {
	for _, sp := range m.missing.spaces {
		for p := range m.awaited(sp) {
			if p.Shares() && wanted(sp, p) {
				names = append(names, p.Name)
			}
		}
	}
	slices.Sort(names)
	return slices.Compact(names)
}

// FailedReplicas returns the sorted names of the members that have failed, and without
// which the start would lack a map.
func (m *Member) FailedReplicas() (names []string) {
	for _, sp := range m.missing.spaces {
		names = append(names, m.failedReplicas(sp)...)
	}
	slices.Sort(names)
	return slices.Compact(names)
}

// failedReplicas is FailedReplicas for one space. Only those with a data directory
// count. A member that has run before waits for none, because they may only be
// restarted once it is ready.
func (m *Member) failedReplicas(sp *Space) []string {
	if !sp.LacksData() || !sp.isOpen || sp.IsLoading() { // see findMissingHolders
		return nil
	}
	if !m.needsReplicas(sp) || m.HasRun || m.Visitor || m.awaitsAny(sp) {
		return nil
	}
	// If a running member with too many spaces to list lacks the map, it is probably new.
	seemsNew := slices.ContainsFunc(m.roster.Sharing, func(p *peers.Peer) bool { return p.HasMany && !p.Starting })
	mayHave := func(a *Announcement) bool { return a.Stores && a.Lists(sp.ID) && !(a.HasMany && seemsNew) }
	names := m.departures.Names(func(d *peers.Departure) bool { return d.MayReturn() && d.HasStarted && mayHave(&d.Announcement) })
	for e := range m.directory.Entries { // it shows for GoneTimeout who has failed before this member joined
		if m.isPresent(e.Key) || m.departure(e.Key) != nil {
			continue
		}
		if a, ok := m.Announcement(e.Key); ok && !a.Closing && !a.Visitor && mayHave(&a) {
			names = append(names, e.Key)
		}
	}
	return names
}
