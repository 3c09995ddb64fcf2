package replica

// This file removes the values of processes that are gone from the member maps,
// including the directory. Such a value is orphaned, and is passed on with the time
// since then. So a new member continues the count of those before it.

import (
	"slices"
	"time"

	"github.com/memberlist/memberlist/internal/cluster/entries"
	"github.com/memberlist/memberlist/internal/cluster/peers"
)

const (
	// GoneTimeout is how long the values of a member that is gone remain in
	// member maps. They outlast a restart or a short partition.
	GoneTimeout = time.Minute
	// goneDelay lets many changes of the members share one pass over all values.
	goneDelay = 250 * time.Millisecond
)

// checkGoneSoon is called when values may have lost or regained their owner. A
// starting member may not know all owners yet.
func (m *Member) checkGoneSoon() {
	if m.phase == running {
		m.directory.goneAt = min(m.directory.goneAt, m.now+goneDelay)
	}
}

// removeGone removes the values that have been orphaned for GoneTimeout. The tombstone
// has the version of the value, so it is equal on all members. If the owner returns,
// it overrides the tombstone.
func (m *Member) removeGone() {
	if m.now < m.directory.goneAt {
		return
	}
	m.directory.goneAt = never
	for _, sp := range append(slices.Clip(m.opened), m.directory.Space) { // the directory comes last, because it affects maintains
		if sp.Kind != MemberMap {
			continue
		}
		for _, e := range m.markOrphans(sp) {
			if due := e.Written + GoneTimeout; due > m.now {
				m.directory.goneAt = min(m.directory.goneAt, due)
			} else {
				m.set(sp, e.Tombstone(m.now, m.goneTTL(sp, e)))
			}
		}
	}
}

// markOrphans records which values of a member map are orphaned, and returns them.
func (m *Member) markOrphans(sp *Space) (orphans []*entries.Entry) {
	for e := range sp.Entries {
		if !e.IsValue() {
			continue
		}
		m.Store.SetOrphaned(e, !m.maintains(e.Key, sp))
		if e.Orphaned {
			orphans = append(orphans, e)
		}
	}
	return orphans
}

// goneTTL returns how long the removal of a value from a member map is
// remembered. A member that has closed and has no folder returns with nothing.
func (m *Member) goneTTL(sp *Space, e *entries.Entry) time.Duration {
	if fate := m.fateIn(sp, e); fate != peers.Closed {
		return fate.Mark(m.TombstoneTTL)
	}
	return entries.ShortTTL
}

// maintains reports whether a member is alive and has a member map open. If it
// was restarted and does not open the map again, its value there is that of the
// previous process.
func (m *Member) maintains(name string, sp *Space) bool {
	switch p := m.roster.Alive[name]; {
	case name == m.Self:
		return true
	case p == nil || p.HasClosed:
		return false
	case sp.isDirectory:
		return p.Shares()
	default:
		return p.MayHave(sp.ID)
	}
}
