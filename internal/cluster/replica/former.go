package replica

// This file keeps Sync from confirming changes on a member that restarts from its
// data directory while it is cut off. Its process has seen no member fail, so only
// the records can tell that others may have newer values.
//
// The former replicas count like members that have become unreachable at the start.
// Unlike departures, they affect only Sync: after a stop of all members, those
// without a data directory may never return under their names, and must delay no load.

import (
	"maps"
	"slices"

	"github.com/memberlist/memberlist/internal/cluster/format"
	"github.com/memberlist/memberlist/internal/cluster/peers"
)

// formerReplicas are the replicas of the previous process that this one has not met.
type formerReplicas struct {
	names map[string]struct{}
	// isSuperseded is true if the cluster has kept running, so that its directory
	// knows all members that may still run.
	isSuperseded bool
}

// restoreFormer reads the former replicas from the records.
func (m *Member) restoreFormer(r *format.Retention) {
	m.former.names = make(map[string]struct{})
	for _, name := range slices.Concat(r.Replicas, r.Unreachable) {
		m.former.names[name] = struct{}{}
	}
	for _, h := range r.Holders {
		if r.Replicas == nil && !h.IsAbsent { // older records name only members with a data directory
			m.former.names[h.Name] = struct{}{}
		}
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
func (m *Member) unmet() []string {
	return slices.DeleteFunc(slices.Sorted(maps.Keys(m.former.names)), func(name string) bool { return !m.mayRunUnmet(name) })
}

// unmetHolders returns those of unmet that could have confirmed a change of a space.
// Their spaces are not known. Beside another replica, this member takes a space that it
// has never shared for its own.
func (m *Member) unmetHolders(sp *Space) []string {
	if !sp.shared && m.roster.Replicas() > 0 {
		return nil
	}
	return m.unmet()
}

// giveUpFormer forgets the former replicas that no longer count, by the rule for
// departures.
func (m *Member) giveUpFormer() {
	maps.DeleteFunc(m.former.names, func(name string, _ struct{}) bool { return !m.isPresent(name) && !m.mayRunUnmet(name) })
	if m.now-m.startedAt >= peers.UnreachableTimeout && !peers.IsOutnumbered(1+m.roster.Replicas(), len(m.former.names)) {
		clear(m.former.names)
	}
}

// replicasToSave returns the former replicas of the next process. It is not nil. A member
// that closes together with this one counts if it has a data directory, because it may
// restart first.
func (m *Member) replicasToSave() []string {
	names := append([]string{}, m.toSave.replicasAtClose...)
	names = append(names, m.unmet()...)
	names = append(names, m.departures.Names((*peers.Departure).MayRun)...)
	for _, p := range m.roster.Sharing {
		if p.IsReplica() {
			names = append(names, p.Name)
		}
	}
	slices.Sort(names)
	return slices.Compact(names)
}

// storingReplicas returns the living members that have a data directory, and are no visitors.
func (m *Member) storingReplicas() (names []string) {
	for _, p := range m.roster.Sharing {
		if p.Stores && !p.Visitor {
			names = append(names, p.Name)
		}
	}
	return names
}
