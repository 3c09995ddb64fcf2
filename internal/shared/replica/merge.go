package replica

import "time"

const (
	// directoryReserve is memory in bytes that only the directory may use.
	// Without it, no member could join when the store is full.
	directoryReserve = 4 << 20
	// maxSkew is how much later a lifetime may end on another member: an age
	// does not include the time in transit.
	maxSkew = 5 * time.Second
)

// outcome is what has become of a received entry.
type outcome uint8

const (
	known   outcome = iota // this member has it or a newer one, or its lifetime is over
	stored                 // it is new
	refused                // it is new, but this member cannot store it
)

// receiveBroadcast handles an entry of a broadcast. If the entry is new, it is
// broadcast again.
func (m *Member) receiveBroadcast(r ref, e *entry) {
	switch sp := m.resolve(r); {
	case sp == nil:
		m.forwardUnknown(r, e)
	case m.merge(sp, e) == stored:
		m.forward(sp, e)
	}
}

// receiveRequested handles an entry that was sent to this member alone.
func (m *Member) receiveRequested(r ref, e *entry) outcome {
	sp := m.resolve(r)
	if sp == nil {
		return refused
	}
	m.countMaybeDeleted(sp, e)
	result := m.merge(sp, e)
	m.noteArrived(sp, e.key)
	return result
}

// merge stores a received entry if it is newer than the known one.
func (m *Member) merge(sp *Space, e *entry) outcome {
	old := sp.table.find(e.key)
	switch {
	case e.end() <= m.now && (e.deleted || !old.isValue() || sp.Kind != Map):
		return known // it has expired in transit, and has nothing to replace
	case e.version > m.wall+maxAhead:
		m.drop("version too high")
		return refused
	case sp.Kind == Topic && !sp.isNewMessage(e, old):
		return known
	case !e.newerThan(old) && !old.hasEndedTooEarly(e):
		return m.defend(sp, old, e)
	case sp.Kind == MemberMap && e.key != e.writer:
		m.drop("value of another member")
		return refused
	case sp.Kind == MemberMap && e.key == m.Self && (old.isValue() || !e.deleted):
		m.reassert(sp, old, e)
		return known
	case !m.makeRoom(e.size()-sp.freedBy(e, old), m.receiveLimit(sp)):
		m.drop("store full")
		if sp.Kind == Topic {
			m.reportGap(sp)
		}
		return refused
	case sp.Kind == Topic:
		m.checkForGap(sp, e)
	}
	if old.isValue() && old.isWeak() && old.writer == m.Self && sp.writes != writeOrdinary && !m.journal.restored && sp.drafts[e.key] == nil {
		sp.ignore(e.key)
	}
	m.set(sp, e)
	if e.end() <= m.now {
		m.expire()
		return known
	}
	return stored
}

// receiveLimit returns the memory of all entries up to which those of a space
// are accepted from other members. It is higher than MaxBytes, because several
// members may use the last room at the same time.
func (m *Member) receiveLimit(sp *Space) int {
	if sp.isDirectory {
		return 2*m.MaxBytes + directoryReserve
	}
	return 2 * m.MaxBytes
}

// hasEndedTooEarly reports whether old has expired by an estimated age, although
// it is still the value e on another member.
func (old *entry) hasEndedTooEarly(e *entry) bool {
	return old.expired && old.estimated && !e.deleted && e.version == old.version && e.writer == old.writer
}

// defend handles a received entry that is not newer than the known one. If that
// has expired, the sender cannot learn of it in a comparison, so it becomes a
// tombstone again.
func (m *Member) defend(sp *Space, old, received *entry) outcome {
	outlives := !received.deleted && received.end() > max(m.now, old.end())+maxSkew
	switch {
	case !old.expired:
		old.covers = old.covers || outlives && old.ttl > 0
	case received.deleted: // the sender remembers a deletion, so all must have the same one until then
		m.set(sp, old.tombstone(received.written, received.ttl))
	case outlives:
		tombstone := old.tombstone(m.now, m.TombstoneTTL)
		m.set(sp, tombstone)
		m.forward(sp, tombstone)
	}
	return known
}

// reassert overrides a received entry about this member in a member map. Either
// a previous process with the same name has written it, or others have deleted
// the value because they considered this member dead. reassert writes the current
// value again with a higher version, or deletes the key if there is none.
func (m *Member) reassert(sp *Space, own, received *entry) {
	e := &entry{key: m.Self, writer: m.Self, version: ordinaryVersion(m.wall, m.Self, received), written: m.now}
	if own.isValue() {
		e.value = own.value
	} else {
		e.deleted, e.ttl = true, m.TombstoneTTL
	}
	m.publish(sp, e)
	m.noteReasserted(sp)
}
