package replica

// This file knows which members may lack tombstones, and since when. A member
// has a hold
//
//   - while it is absent and may return with data,
//   - for a while afterwards, until it and those that have copied its data have
//     caught up, and
//   - while it is listed, but messages do not reach it.
//
// The directory shows the first case to all members, and notes show the others.

import (
	"time"

	"github.com/memberlist/memberlist/internal/cluster/format"
	"github.com/memberlist/memberlist/internal/cluster/peers"
)

// holdTolerance is how much of a hold other members need not know. It is small
// against deliveryTime, and keeps members from correcting each other's notes.
const holdTolerance = 30 * time.Second

// updateHold is called when a member has come or gone, or more is known of it.
func (m *Member) updateHold(name string) {
	m.checkRecalled(name)
	fate, since, isAbsent := m.fateOf(name)
	delete(m.absent, name)
	if isAbsent && fate.MayHaveData() {
		m.absent[name] = struct{}{}
	}
	switch {
	case isAbsent && fate == peers.Removed:
		delete(m.holds, name)
		return
	case isAbsent && fate.NeedsTombstones():
		m.holds.Add(name, peers.Hold{Since: since, Until: peers.WhileAbsent}, m.now)
	default:
		m.holds.EndAbsence(name, m.now)
	}
	if note := m.note(holdKey(name)); note != nil {
		m.holds.Add(name, peers.Hold{Since: note.Written, Until: note.End()}, m.now)
	}
	if m.mayEvictSoon() {
		m.eviction.checkAt = m.now
	}
}

// noteMissed is called when a message has not reached a member.
func (m *Member) noteMissed(name string) {
	if p := m.roster.Alive[name]; p.Shares() {
		p.HasMissed = true
		m.holds.Missed(name, m.now)
	}
}

// retryMissed begins anti-entropy over a stream with the members that have
// missed a message. So a hold ends because a stream has worked, not because a
// full store has nothing more to send.
func (m *Member) retryMissed() {
	for _, p := range m.roster.Sharing {
		if p.HasMissed && m.Store.TombstoneBytes() > 0 {
			m.sendSummary(format.Route{To: p.Name, Stream: true}, 0)
		}
		p.HasMissed = false
	}
}

// holdKey returns the key of the note with a member's hold.
func holdKey(name string) string { return holdNote + name[:min(len(name), MaxKey-len(holdNote))] }

// mayEvictSoon reports whether holds are worth any traffic.
func (m *Member) mayEvictSoon() bool { return m.Used() > m.MaxBytes/2 && m.Store.TombstoneBytes() > 0 }

// shareHolds publishes the holds that other members may not know.
func (m *Member) shareHolds() {
	for _, name := range m.holds.Names(m.now) {
		recalled, ok := m.recalled[name]
		isInDoubt := ok && !recalled.IsAbsent // see checkRecalled
		if h := m.holds[name]; m.mayEvictSoon() && !isInDoubt && !m.isShared(name, h) {
			m.publishNote(holdKey(name), h.Since, m.noteEnd(h))
		}
	}
}

// noteEnd returns the end of a new note for a hold. If the hold lasts longer,
// the note is renewed.
func (m *Member) noteEnd(h peers.Hold) time.Duration { return min(h.Until, m.now+peers.MaxCatchUp) }

// isShared reports whether a new member would know enough of a hold.
func (m *Member) isShared(name string, h peers.Hold) bool {
	known := m.now
	if h.Until == peers.WhileAbsent {
		_, known, _ = m.fateOf(name)
	}
	if note := m.note(holdKey(name)); note != nil && note.End() >= m.noteEnd(h)-holdTolerance {
		known = min(known, note.Written)
	}
	isAlmostOver := h.Until < m.now+SyncInterval
	return known <= h.Since+holdTolerance || isAlmostOver
}
