package replica

import (
	"maps"
	"slices"
	"time"

	"github.com/memberlist/memberlist/internal/cluster/entries"
	"github.com/memberlist/memberlist/internal/cluster/format"
)

// Restore adds the entries that r has read. It is called once, before Start. It
// returns an error if a space is open whose name has the hash of a stored map.
func (m *Member) Restore(t Time, r *Restorer) error {
	m.begin(t)
	ids := slices.Sorted(maps.Keys(r.Maps))
	for _, id := range ids {
		if sp := m.spaces[id]; sp != nil && !(entries.Ref{Kind: Map, Name: r.Names[id], ID: id}).Matches(sp.Ref) {
			return sameHashError(sp.Name, r.Names[id])
		}
	}
	m.Store.Restored, m.toSave.uptime = r.Maps != nil, r.Running-m.now
	m.floors.hasLeftOut = r.NeedsFloors
	m.restoreAge(r)
	if r.Self != m.Self {
		m.formerName = r.Self
	}
	if r.Retention != nil {
		m.eviction.Restore(r.Retention, r.Running, m.now)
		for _, h := range r.Retention.Holders {
			if !h.IsAbsent { // after a stop of all members, it may have late maps that this one lacks
				d := m.departures.Recall(h.Name, m.now)
				spaces, hasClosed := r.Retention.Closed[h.Name]
				d.Stores, d.Spaces, d.HasMany = true, spaces, !hasClosed
			}
			m.updateHold(h.Name)
		}
		for _, name := range r.Retention.Unreachable {
			m.departures.Recall(name, m.now).Unreachable = true
		}
		m.restoreFormer(r.Retention)
		m.toSave.others = slices.Concat(r.Retention.Unreachable, r.Retention.Replicas)
	}
	stopped := time.Duration(0) // how long no process of this member was running
	if m.wall > r.Wall && r.Wall > 0 {
		stopped = time.Duration(min(m.wall-r.Wall, entries.MaxAhead)) * time.Microsecond
	}
	maps.Copy(m.retired, r.Retired)
	for _, sp := range m.opened {
		if forgotten := m.retired[sp.Name]; sp.Kind == Map && forgotten > 0 {
			sp.RestoreForgotten(max(sp.Forgotten(), forgotten))
			sp.Began = 0
		}
	}
	for _, id := range ids {
		m.restoreMap(r, id, stopped)
	}
	m.advanceStore()
	return nil
}

// restoreAge restores the origin and the age of the data.
func (m *Member) restoreAge(r *Restorer) {
	own := r.Age
	if !r.HasOrigin {
		for _, sp := range r.Maps {
			own.Contact = max(own.Contact, sp.Current)
		}
		own.Total = own.Contact
	}
	own.Total -= m.now
	a := &m.absence
	a.atStart = own
	a.comparedAt = m.now - r.CutOff
	a.knownUntil = a.comparedAt
}

func (m *Member) restoreMap(r *Restorer, id uint32, stopped time.Duration) {
	from, sp := r.Maps[id], m.spaces[id]
	if sp == nil {
		sp = m.add(entries.Ref{Kind: Map, Name: r.Names[id], ID: id})
	}
	if r.Late[id] {
		m.adopt(sp)
	}
	forgotten, isStored := r.Forgotten[id]
	if !isStored { // the oldest stored data does not say
		forgotten = r.Wall
	}
	sp.shared = from.Current < format.NeverShared
	sp.RestoreForgotten(forgotten)
	sp.Began = r.Began[id]
	sp.SetFloor(r.Floors[id])
	if contact := m.absence.atStart.Contact; from.Current == 0 && contact > 0 || contact-from.Current > m.TombstoneTTL {
		sp.State = format.Outdated
	}
	if sp.PausesTTLs {
		stopped = 0
	}
	var estimated []string
	m.toSave.restoring = true
	for _, key := range slices.Sorted(maps.Keys(from.Entries)) {
		e := from.Entries[key]
		e.RestoreLifetime(m.now-r.Running, m.now, stopped)
		if e.Estimated {
			estimated = append(estimated, key)
		}
		m.set(sp, e)
	}
	m.toSave.restoring = false
	for _, key := range estimated { // the next process cannot see this stop in the records
		m.noteUnsaved(sp, key, false)
	}
}
