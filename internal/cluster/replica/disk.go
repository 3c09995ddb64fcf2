package replica

// This file decides what a member stores on disk, and restore.go what it makes
// of that after a restart. Package format has the records.

import (
	"iter"
	"maps"
	"slices"
	"time"

	"github.com/memberlist/memberlist/internal/cluster/entries"
	"github.com/memberlist/memberlist/internal/cluster/format"
	"github.com/memberlist/memberlist/internal/cluster/peers"
)

// pendingSave holds what must be stored on disk.
type pendingSave struct {
	restoring      bool              // the entries that are being set are on the disk already
	uptime         time.Duration     // how long previous processes have run, without the time before now
	spaces         []*Space          // with changes
	size           int               // of the changed keys in bytes, each with entries.Overhead
	next           Unsaved           // without the Records
	retention      *format.Retention // the one in the records; nil if that is not known
	storingAtClose []string          // see Member.storing
	annotation     format.Annotation
	others         []string // see Member.noteOthers
	needsOrigin    bool     // it or the annotation has changed since the last call of Unsaved
}

// Unsaved is what has changed since the last call of Member.Unsaved.
type Unsaved struct {
	// Records must be appended to the earlier ones. They leave out the maps
	// that have not changed, which count as outdated after TombstoneTTL. So All
	// must replace the records before that.
	Records [][]byte
	// Names are those of maps that were added, and the marks of late and dropped
	// ones. They must be stored first: see Restorer.Name.
	Names []string
	// Discarded are records of the entries that were removed after a long
	// absence. They should be kept in another file. If a member starts with it,
	// the entries exist again.
	Discarded [][]byte
	// Erased is true if a value was deleted or has expired, or a map was dropped.
	Erased bool
	// Incomplete is true if changes are missing, because Unsaved was not called
	// for a long time. All must then replace the records.
	Incomplete bool
	// NeedsFloors is true while a release that ignores floors must not use the records:
	// an absent voter would bring deleted keys back.
	NeedsFloors bool
}

// noteName records that a space has got its name.
func (m *Member) noteName(sp *Space) {
	if m.noteUnsavedSpace(sp) {
		m.toSave.next.Names = append(m.toSave.next.Names, sp.Name)
	}
}

// noteLate records that a map has become late.
func (m *Member) noteLate(sp *Space) {
	if m.noteUnsavedSpace(sp) {
		m.toSave.next.Names = append(m.toSave.next.Names, format.LateMark(sp.ID))
	}
}

// noteUnsavedSpace records that a space needs a new record. It returns false if
// the space is not stored.
func (m *Member) noteUnsavedSpace(sp *Space) bool {
	if !m.Persistent || sp.Kind != Map {
		return false
	}
	if sp.unsaved == nil {
		sp.unsaved, m.toSave.spaces = make(map[string]struct{}), append(m.toSave.spaces, sp)
	}
	return true
}

// noteUnsaved records that a key must be stored. erased is true if it had a
// value, and has none now.
func (m *Member) noteUnsaved(sp *Space, key string, erased bool) {
	j := &m.toSave
	if j.restoring || !m.noteUnsavedSpace(sp) {
		return
	}
	j.next.Erased = j.next.Erased || erased
	if _, known := sp.unsaved[key]; known {
		return
	}
	if j.size > 2*m.MaxBytes+format.MaxRecord { // most of them were removed, and the disk hangs
		j.next.Incomplete = true
		return
	}
	sp.unsaved[key] = struct{}{}
	j.size += entries.Overhead + len(key)
}

// noteDiscarded records entries that are removed after a long absence.
func (m *Member) noteDiscarded(sp *Space, discarded []*entries.Entry) {
	if m.Persistent {
		records := m.recorder().Map(format.MapChanges{Space: sp.ID, Current: format.NeverShared, Entries: discarded})
		m.toSave.next.Discarded = slices.AppendSeq(m.toSave.next.Discarded, records)
	}
}

// HasUnsaved reports whether anything has changed since the last call of
// Unsaved.
func (m *Member) HasUnsaved() bool { return len(m.toSave.spaces) > 0 || m.toSave.needsOrigin }

// SetAnnotation sets what is stored with the maps for package cluster. It has at most
// format.MaxAnnotation bytes, and returns in Restorer.Annotation.
func (m *Member) SetAnnotation(data string) {
	if j := &m.toSave; data != j.annotation.Data {
		j.annotation, j.needsOrigin = format.Annotation{Data: data}, true
	}
}

// Unsaved returns what has changed since the last call.
func (m *Member) Unsaved(t Time) Unsaved {
	m.begin(t)
	j := &m.toSave
	u := j.next
	u.NeedsFloors = m.floors.hasLeftOut
	var afterOrigin [][]byte
	for _, sp := range j.spaces {
		changes := format.MapChanges{Space: sp.ID, Current: m.current(sp)}
		for _, key := range slices.Sorted(maps.Keys(sp.unsaved)) {
			if e := sp.ToSave(key); e != nil {
				changes.Entries = append(changes.Entries, e)
			} else {
				changes.Removed = append(changes.Removed, key)
			}
		}
		if len(changes.Removed) > 0 && sp.Floor().UpTo != 0 && u.Discarded == nil { // a torn write must not lose a tombstone and its floor
			removals := format.MapChanges{Space: sp.ID, Current: changes.Current, Removed: changes.Removed}
			afterOrigin, changes.Removed = slices.AppendSeq(afterOrigin, m.recorder().Map(removals)), nil
		}
		if len(sp.unsaved) > 0 || !sp.isBlank() {
			u.Records = slices.AppendSeq(u.Records, m.recorder().Map(changes))
		}
		sp.unsaved = nil
	}
	u.Records = append(u.Records, m.appendChangedRetention(m.originRecord(j.spaces)))
	u.Records = append(u.Records, afterOrigin...)
	if u.Discarded != nil { // without an origin, they are not outdated again
		u.Discarded = append(u.Discarded, m.recorder().Origin(format.Age{}, 0, nil, format.Annotation{}))
	}
	j.spaces, j.size = nil, 0
	j.annotation.IsKnown, j.needsOrigin = true, false
	j.next = Unsaved{}
	return u
}

// All returns the records of all maps. The entries are those at the time of the
// call. Later changes do not affect them, so the sequence can be read while the
// member is in use.
func (m *Member) All(t Time) iter.Seq[[]byte] {
	m.begin(t)
	var all []format.MapChanges
	spaces := slices.DeleteFunc(slices.Clone(m.opened), func(sp *Space) bool { return sp.Kind != Map || sp.isBlank() })
	for _, sp := range spaces {
		all = append(all, format.MapChanges{Space: sp.ID, Current: m.current(sp), Entries: sp.AllToSave()})
	}
	recorder := m.recorder()
	m.toSave.annotation.IsKnown = false
	origin := recorder.AppendRetention(m.originRecord(spaces), m.retentionToSave())
	m.toSave.retention = nil // these records may or may not replace the others
	return func(yield func([]byte) bool) {
		for _, changes := range all {
			for record := range recorder.Map(changes) {
				if !yield(record) {
					return
				}
			}
		}
		yield(origin)
	}
}

// AllNames returns those of all Unsaved.Names that the records of All need.
func (m *Member) AllNames() (names []string) {
	for _, sp := range m.opened {
		if sp.Kind == Map {
			names = append(names, sp.Name)
		}
		if sp.IsLate() {
			names = append(names, format.LateMark(sp.ID))
		}
	}
	for name, forgotten := range m.retired {
		names = append(names, format.RetiredMark(name, forgotten))
	}
	return names
}

// retentionToSave returns what the next process must know about the other members.
func (m *Member) retentionToSave() format.Retention {
	storing := m.storing()
	r := m.eviction.Save(storing)
	r.Unreachable, r.Replicas, r.Closed = m.rivals(), m.ReplicasToSave(), make(map[string]string)
	for _, name := range storing {
		if spaces, ok := m.finalSpaces(name); ok {
			r.Closed[name] = spaces
		}
	}
	return r
}

// finalSpaces returns the spaces that a member has listed when it closed. ok is false
// if that is not known: a member that outlives this process can take any map.
func (m *Member) finalSpaces(name string) (spaces string, ok bool) {
	if p := m.roster.Alive[name]; p != nil {
		return p.Spaces, p.Closing && !p.HasClosed && !p.HasMany
	}
	if d := m.departures.ByName[name]; d != nil {
		return d.Spaces, (d.Closing || d.IsRecalled()) && !d.HasMany
	}
	return "", false
}

// noteOthers asks for a record if the replicas or the unreachable members have changed.
// Otherwise a restart would let a member that is cut off confirm its writes.
func (m *Member) noteOthers() {
	if !m.Persistent {
		return
	}
	if j, names := &m.toSave, slices.Concat(m.rivals(), m.ReplicasToSave()); !slices.Equal(names, j.others) {
		j.others, j.needsOrigin = names, true
	}
}

// storing returns the members that may have late maps in a data directory, and have
// not passed them on. A closing member takes none, so it forgets nobody.
func (m *Member) storing() []string {
	names := m.departures.Names(func(d *peers.Departure) bool { return d.Stores && m.departures.MayHaveLastCopy(d, m.now) })
	for _, p := range m.roster.Sharing {
		if p.Stores {
			names = append(names, p.Name)
		}
	}
	names = append(names, m.toSave.storingAtClose...)
	slices.Sort(names)
	return slices.Compact(names)
}

// appendChangedRetention appends the retention to an origin record, unless the
// records have it. It grows with the cluster, and rarely changes.
func (m *Member) appendChangedRetention(origin []byte) []byte {
	saved, r := m.toSave.retention, m.retentionToSave()
	if saved != nil && saved.Equal(r) {
		return origin
	}
	m.toSave.retention = &r
	return m.recorder().AppendRetention(origin, r)
}

// recorder returns the encoder for records of the current time.
func (m *Member) recorder() format.Recorder {
	return format.Recorder{Self: m.Self, Now: m.now, Wall: m.wall, Running: m.toSave.uptime + m.now}
}

// current returns format.MapChanges.Current for a map.
func (m *Member) current(sp *Space) time.Duration {
	switch {
	case sp.State == format.Outdated || sp.HasDoubts(): // the records do not say which values are in doubt
		return 0
	case !sp.shared:
		return format.NeverShared
	}
	return max(m.absence.atStart.Contact, time.Millisecond) // stored as 0, it would mean outdated
}

// originRecord returns the last record of a write of some maps.
func (m *Member) originRecord(written []*Space) []byte {
	cutOff := m.now - m.absence.comparedAt
	switch {
	case slices.ContainsFunc(m.opened, (*Space).HasDoubts):
		cutOff = m.now - m.absence.knownUntil // the next process must not doubt the writes of the absence
	case cutOff <= 2*contactInterval && len(m.roster.Sharing) > 0:
		cutOff = 0 // the others have received the latest changes
	}
	var digests []format.Digest
	for _, sp := range written {
		digests = append(digests, format.Digest{Space: sp.Ref, Forgotten: sp.Forgotten(), Began: sp.Began, Floor: sp.Floor()})
	}
	return m.recorder().Origin(m.absence.age(m.now), cutOff, digests, m.toSave.annotation)
}
