package replica

// This file decides when tombstones give way to new entries.
//
// The invariant: a tombstone is evicted only if a member's store is full, and if
// each member that may have the deleted value has had minutes to receive the
// tombstone. hold.go knows which members have not. Otherwise the write fails.
//
// The member whose store is full chooses the horizon, and publishes it in a
// note. The others evict the same tombstones, or anti-entropy would send them
// back.

import (
	"errors"
	"slices"
	"time"

	"github.com/memberlist/memberlist/internal/cluster/entries"
	"github.com/memberlist/memberlist/internal/cluster/peers"
	"github.com/memberlist/memberlist/internal/cluster/protocol"
)

const (
	// deliveryTime is how long a tombstone may take to reach a listed member: a
	// dozen rounds of anti-entropy. With it, a store of the default size
	// sustains about 2,400 deletions of UUIDs per second.
	deliveryTime = 2 * time.Minute
	// evictionParts is the part of MaxBytes that one eviction frees. Each visits
	// all tombstones and costs a broadcast, but a large one forgets too much.
	evictionParts = 16
	// horizonTolerance is how far the horizon of another member may exceed the
	// limit of this one. Members estimate a departure with that error.
	horizonTolerance = GoneTimeout + SyncInterval
)

// eviction is the state of this file.
type eviction struct {
	horizon  time.Duration // tombstones from before it were evicted; never if none were
	followed uint64        // the version of the note that has set it
	checkAt  time.Duration // when tickEviction is due
}

// writeWithRoom calls write, which stores a value under a key. If tombstones are
// in its way, it evicts some, and tries again.
func (m *Member) writeWithRoom(sp *Space, key, value string, write func() error) error {
	defer m.handleEvents()
	err := write()
	if errors.Is(err, ErrFull) && m.evictFor(growth(sp, key, value)) {
		return write()
	}
	return err
}

// growth returns how many bytes a value adds to the live entries.
func growth(sp *Space, key, value string) int {
	if old, ok := sp.Get(key); ok {
		return len(value) - len(old.Data)
	}
	return entries.Overhead + len(key) + len(value)
}

// evictFor evicts the oldest tombstones, to make room for so many bytes. It
// reports whether it has evicted any.
func (m *Member) evictFor(bytes int) bool {
	live := m.Used() - m.Store.TombstoneBytes()
	limit, ok := m.evictionLimit()
	if !ok || live+bytes > m.MaxBytes {
		return false
	}
	excess := m.Used() + bytes - m.MaxBytes
	horizon, ok := m.Store.HorizonFor(excess+m.MaxBytes/evictionParts, limit)
	if ok {
		m.evict(m.publishNote(horizonNote, horizon, horizon+m.TombstoneTTL))
	}
	return ok
}

// evict evicts the tombstones that are older than a note.
func (m *Member) evict(note *entries.Entry) {
	m.out.BeganEvicting = m.out.BeganEvicting || m.retention() == m.TombstoneTTL
	m.eviction.horizon, m.eviction.followed = note.Written, note.Version
	m.Store.Evict(note.Written)
	m.handleEvents()
}

// evictionLimit returns the latest horizon that is safe. ok is false if this
// member does not know who is absent, or if another one would not follow.
func (m *Member) evictionLimit() (limit time.Duration, ok bool) {
	isUninformed := len(m.roster.Sharing) > 0 && (!m.hasDirectory() || m.absence.suspended)
	if isUninformed || m.protocol < protocol.Eviction || slices.ContainsFunc(m.roster.Sharing, cannotEvict) {
		return 0, false
	}
	return m.holds.Earliest(m.now) - m.minRetention(), true
}

func cannotEvict(p *peers.Peer) bool { return p.Protocol < protocol.Eviction }

// minRetention returns the age below which no tombstone is evicted. A member
// that is still listed may have failed DetectionTime ago.
func (m *Member) minRetention() time.Duration { return deliveryTime + m.DetectionTime }

// retention returns the age up to which deletions are remembered.
func (m *Member) retention() time.Duration {
	if m.eviction.horizon == never {
		return m.TombstoneTTL
	}
	return min(m.now-m.eviction.horizon, m.TombstoneTTL)
}

// tickEviction follows the horizon of another member. It also makes room for
// received entries, whose writers may have fewer maps than this member.
func (m *Member) tickEviction() {
	if m.now < m.eviction.checkAt {
		return
	}
	m.eviction.checkAt = never
	m.shareHolds()
	if note := m.note(horizonNote); note != nil && note.Version != m.eviction.followed {
		if limit, ok := m.evictionLimit(); ok && note.Written <= limit+horizonTolerance {
			m.evict(note)
		}
	}
	if m.Used() > m.MaxBytes {
		m.evictFor(0)
	}
}

// Usage divides Member.Used. Sizes are in bytes.
type Usage struct {
	Live       int           // all but the tombstones of maps
	Tombstones int           // the rest
	Evictable  int           // the part of Tombstones that gives way to new entries
	Retention  time.Duration // the age up to which deletions are remembered
}

// Needed returns the memory that cannot give way.
func (u Usage) Needed() int { return u.Live + u.Tombstones - u.Evictable }

// Usage returns the memory of the store. It visits all members.
func (m *Member) Usage() Usage {
	u := Usage{Tombstones: m.Store.TombstoneBytes(), Retention: m.retention()}
	u.Live = m.Used() - u.Tombstones
	if limit, ok := m.evictionLimit(); ok {
		u.Evictable = m.Store.Evictable(limit)
	}
	return u
}

// Obstacles has the sorted names of the members without which further
// tombstones could be evicted.
type Obstacles struct {
	Older  []string // they run an earlier release
	Absent []string // they may return with data
	Behind []string // they have been absent, or have missed messages
}

// Obstacles returns who prevents eviction.
func (m *Member) Obstacles() (o Obstacles) {
	oldEnough := m.Store.Evictable(m.now - m.minRetention())
	for _, p := range m.roster.Sharing {
		if oldEnough > 0 && cannotEvict(p) {
			o.Older = append(o.Older, p.Name)
		}
	}
	slices.Sort(o.Older)
	for _, name := range m.holds.Names(m.now) {
		switch h := m.holds[name]; {
		case m.Store.Evictable(h.Since-m.minRetention()) == oldEnough:
		case h.Until == peers.WhileAbsent:
			o.Absent = append(o.Absent, name)
		default:
			o.Behind = append(o.Behind, name)
		}
	}
	return o
}
