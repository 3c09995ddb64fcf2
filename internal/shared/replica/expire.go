package replica

// This file decides how long a key that was deleted or has expired is
// remembered. The invariant: while an older value of the key may exist on any
// member, it is remembered, for up to TombstoneTTL.
//
// An older value may exist if the entry covers one, which means that it has
// replaced an entry that would have lived longer, or if a member is absent that
// may have written one. Otherwise the key is remembered for a minute, which
// is enough for messages on their way.
//
// A key is remembered in one of two forms. A tombstone is compared and sent like
// a value, so new members learn of it. An expired entry is known only to its
// member, so it can be removed when memory is scarce. If it meets an older value,
// it becomes a tombstone again: see Member.defend and Member.revive.

import (
	"container/heap"
	"time"
)

// shortTTL is how long a key is remembered if no older value is expected.
const shortTTL = time.Minute

// outlives reports whether old, or a value that it has replaced, would still
// exist when the lifetime of e is over.
func (old *entry) outlives(e *entry) bool {
	if e.deleted {
		return old.covers || old.isValue() && old.end() > e.end()
	}
	return old.covers || !old.expired && old.end() > e.end() && (!old.deleted || old.ttl > shortTTL)
}

// absentSince returns when the key of an entry ceases to exist.
func (e *entry) absentSince() time.Duration {
	if e.deleted {
		return e.written
	}
	return e.end()
}

// retention returns how long an entry is kept after its lifetime, to reject older
// versions that arrive late.
func retention(e *entry) time.Duration {
	if e.deleted {
		return max(shortTTL, e.ttl/8)
	}
	return shortTTL
}

// tombstoneTTL returns the lifetime of a tombstone that replaces old, which may
// be nil.
func (m *Member) tombstoneTTL(old *entry) time.Duration {
	if old.isValue() || old != nil && !old.expired && old.ttl > shortTTL || m.hasOlder() {
		return m.TombstoneTTL
	}
	return shortTTL // at its end, expire looks again
}

// expire handles all deadlines that are due.
func (m *Member) expire() {
	for m.ends.next() <= m.now {
		sp, e := m.ends[0].space, m.ends[0].entry
		switch {
		case sp.Kind == Topic:
			m.removeMessage(sp, e)
		case e.isDraft:
			m.setDraft(sp, &entry{key: e.key, writer: e.writer, version: e.version, deleted: true, ttl: m.TombstoneTTL, written: e.end()})
		case m.mustRemember(sp, e):
			m.remember(sp, e)
		default:
			m.setExpired(sp, e)
		}
	}
	for m.quiet.next() <= m.now {
		if sp, e := m.quiet[0].space, m.quiet[0].entry; m.mustRemember(sp, e) {
			m.remember(sp, e)
		} else {
			m.forget(sp, e)
		}
	}
}

// mustRemember reports whether an older value of a key may exist, and
// TombstoneTTL has not passed. The lifetime of e is over.
func (m *Member) mustRemember(sp *Space, e *entry) bool {
	return sp.Kind == Map && m.now < e.absentSince()+m.TombstoneTTL && (e.covers || m.isAnyoneAbsent())
}

// remember keeps the key of e until TombstoneTTL has passed. Tombstones cannot
// be removed early, so it makes one only if there is much room, or if older
// members do the same.
func (m *Member) remember(sp *Space, e *entry) {
	if m.memory.all < m.MaxBytes/4 || m.hasOlder() {
		m.set(sp, e.tombstone(e.absentSince(), m.TombstoneTTL))
		return
	}
	if !e.expired {
		e = m.setExpired(sp, e)
	}
	e.covers = true
	m.quiet.remove(e)
	m.quiet.add(e.absentSince()+m.TombstoneTTL, sp, e)
}

// tombstone returns a tombstone with the version of e. So all members make the
// same one.
//
// If the age of a value is estimated, the tombstone has no writer. So it replaces
// older versions, but not the same value on members that know its age.
func (e *entry) tombstone(since, ttl time.Duration) *entry {
	t := &entry{key: e.key, writer: e.writer, version: e.version, deleted: true, ttl: ttl, written: since}
	if e.estimated {
		t.writer = ""
	}
	return t
}

// setExpired replaces an entry by one without a value that is not sent any more.
func (m *Member) setExpired(sp *Space, e *entry) *entry {
	if e.deleted && e.ttl >= m.TombstoneTTL {
		m.noteForgotten(sp, e.version)
	}
	expired := &entry{
		key: e.key, writer: e.writer, version: e.version, hash: e.hash, ttl: e.ttl, written: e.written,
		deleted: e.deleted, estimated: e.estimated, expired: true,
	}
	m.set(sp, expired)
	return expired
}

// revive turns the expired changes of this member into tombstones if another member
// has other entries for their keys. Otherwise a handover would leave them out.
func (m *Member) revive(sp *Space, theirs []hashes) {
	for _, h := range theirs {
		for _, s := range sp.table.withHash(h.key) {
			if e := s.entry; e.expired && e.writer == m.Self && e.hash != h.entry {
				m.set(sp, e.tombstone(m.now, m.TombstoneTTL))
			}
		}
	}
}

// forget removes an expired entry.
func (m *Member) forget(sp *Space, e *entry) {
	if e.covers {
		m.noteForgotten(sp, e.version)
	}
	m.remove(sp, e)
}

// deadline is the time at which something must happen to an entry.
type deadline struct {
	at    time.Duration
	space *Space
	entry *entry
}

// deadlines is a heap with the earliest deadline first. An entry is in at most
// one of them.
type deadlines []deadline

// next returns the earliest deadline.
func (d deadlines) next() time.Duration {
	if len(d) == 0 {
		return never
	}
	return d[0].at
}

func (d *deadlines) add(at time.Duration, sp *Space, e *entry) {
	*d = append(*d, deadline{at, sp, e})
	e.deadline = int32(len(*d))
	heap.Fix(d, len(*d)-1)
}

// remove removes the deadline of an entry, if it has one.
func (d *deadlines) remove(e *entry) {
	if e.deadline > 0 {
		heap.Remove(d, int(e.deadline-1))
		e.deadline = 0
	}
}

func (d deadlines) Len() int           { return len(d) }
func (d deadlines) Less(i, j int) bool { return d[i].at < d[j].at }
func (d *deadlines) Push(x any)        { *d = append(*d, x.(deadline)) }

func (d deadlines) Swap(i, j int) {
	d[i], d[j] = d[j], d[i]
	d[i].entry.deadline, d[j].entry.deadline = int32(i+1), int32(j+1)
}

// Pop removes the last deadline. It returns nil, which needs no allocation.
func (d *deadlines) Pop() any {
	last := len(*d) - 1
	(*d)[last] = deadline{}
	if *d = (*d)[:last]; last == 0 {
		*d = nil
	}
	return nil
}
