package replica

// This file keeps Sync from confirming changes on a member that restarts from its
// data directory while it is cut off. Its process has seen no member fail, so only
// the records can tell that others may have newer values.
//
// The former replicas count like members that have become unreachable at the start.
// Unlike departures, they affect only Sync and Update: after a stop of all members, those
// without a data directory may never return under their names, and must delay no load.
//
// Members with a data directory that have stopped together with the previous process
// may have restarted first. They count only while seeds are silent, so that any member
// can run alone after a stop of the whole cluster. So do members without a data directory
// once this process has met another replica: a deploy may have replaced them all.

import (
	"maps"
	"slices"

	"github.com/memberlist/memberlist/internal/cluster/format"
	"github.com/memberlist/memberlist/internal/cluster/peers"
)

// formerReplicas are the replicas of the previous process that this one has not met.
type formerReplicas struct {
	names map[string]bool // whether each has a data directory
	// hasCompany is true once this process has met another replica.
	hasCompany bool
	// isSuperseded is true if the cluster has kept running, so that its directory
	// knows all members that may still run.
	isSuperseded bool
}

// restoreFormer reads the former replicas from the records.
func (m *Member) restoreFormer(r *format.Retention) {
	m.former.names = make(map[string]bool)
	for _, h := range r.Holders { // older records name only members with a data directory
		if _, hasClosed := r.Closed[h.Name]; r.Replicas != nil || hasClosed || h.IsAbsent {
			delete(m.former.names, h.Name) // an absent one has two items
		} else {
			m.former.names[h.Name] = true
		}
	}
	for _, name := range slices.Concat(r.Replicas, r.Unreachable) {
		m.former.names[name] = slices.ContainsFunc(r.Holders, func(h format.Holder) bool { return h.Name == name })
	}
}

// mayRunUnmet reports whether a member is a former replica that may run elsewhere.
func (m *Member) mayRunUnmet(name string) bool {
	if _, isFormer := m.former.names[name]; !isFormer || m.isPresent(name) {
		return false
	}
	if e := m.directory.Find(name); e != nil && e.Version > recalledVersion {
		return m.fateIn(m.directory.Space, e) == peers.Failed
	}
	return !m.former.isSuperseded || !m.hasDirectory()
}

// unmet returns the sorted names of the former replicas that may run elsewhere.
func (m *Member) unmet(seedsAreSilent bool) []string {
	mayBeReplaced := m.former.hasCompany && !seedsAreSilent
	return slices.DeleteFunc(slices.Sorted(maps.Keys(m.former.names)), func(name string) bool {
		return !m.mayRunUnmet(name) || mayBeReplaced && !m.former.names[name]
	})
}

// meetFormer is called when a member has announced itself.
func (m *Member) meetFormer(name string) {
	delete(m.former.names, name)
	m.former.hasCompany = m.former.hasCompany || m.roster.Replicas() > 0
}

// FormerReplicas returns the former replicas that may run elsewhere.
func (m *Member) FormerReplicas() []string { return m.unmet(true) }

// FormerStopped records that no process runs where these former replicas did.
func (m *Member) FormerStopped(names []string) {
	for _, name := range names {
		delete(m.former.names, name)
	}
}

// unmetHolders returns the members of the previous process that could have confirmed a
// change of a space. Beside another replica, this member takes a space that it has never
// shared for its own.
func (m *Member) unmetHolders(sp *Space, seedsAreSilent bool) []string {
	if !sp.shared && m.roster.Replicas() > 0 {
		return nil
	}
	mayHaveRestarted := func(d *peers.Departure) bool {
		return seedsAreSilent && d.IsRecalled() && d.MayReturn() && !d.IsOverdue && (d.Lists(sp.ID) || sp.IsLate())
	}
	return append(m.unmet(seedsAreSilent), m.departures.Names(mayHaveRestarted)...)
}

// UnmetMajority returns the former replicas that may run elsewhere, if they outnumber the
// living ones and no other living member has a map that was shared. They may then have
// confirmed newer values to each other.
func (m *Member) UnmetMajority(sp *Space) []string {
	living := 1 + m.roster.Replicas()
	if len(m.former.names) <= living || !sp.shared || m.anyMayHave(sp) {
		return nil
	}
	if unmet := m.unmet(true); len(unmet) > living {
		return unmet
	}
	return nil
}

// giveUpFormer forgets the former replicas that no longer count, by the rule for
// departures.
func (m *Member) giveUpFormer() {
	maps.DeleteFunc(m.former.names, func(name string, _ bool) bool { return !m.isPresent(name) && !m.mayRunUnmet(name) })
	if m.now-m.startedAt >= peers.UnreachableTimeout && !peers.IsOutnumbered(1+m.roster.Replicas(), len(m.former.names)) {
		clear(m.former.names)
	}
}

// SetDraining records whether a member drains, as its profile says.
func (m *Member) SetDraining(name string, draining bool) {
	if p := m.roster.Alive[name]; p != nil {
		p.Draining = draining
	}
}

// ReplicasToSave returns the former replicas of the next process. It is not nil.
func (m *Member) ReplicasToSave() []string {
	names := append([]string{}, m.unmet(false)...)
	names = append(names, m.departures.Names((*peers.Departure).MayRun)...)
	for _, p := range m.roster.Sharing {
		if p.IsReplica() && !(p.Draining && p.Stores) { // that one stops together with this member
			names = append(names, p.Name)
		}
	}
	slices.Sort(names)
	return slices.Compact(names)
}
