package replica

// This file drops the maps that the application has not opened, and that have neither
// values nor tombstones. Otherwise each map that was ever in use would take room on
// its keepers for good.
//
// A member that returns after TombstoneTTL discards the deleted entries of a map only
// if it finds a replica. So the latest dropped maps leave their Map.Forgotten behind,
// and are kept again when such a member asks for them.

import (
	"cmp"
	"maps"
	"slices"
	"time"

	"github.com/memberlist/memberlist/internal/cluster/format"
	"github.com/memberlist/memberlist/internal/cluster/peers"
)

const (
	// dropDelay is how long a map is empty before it is dropped. The other holders
	// have noticed by then that it is empty: see checkHolders.
	dropDelay = time.Minute
	// maxRetired limits Member.retired to about 1 MB, in memory and on disk.
	maxRetired = 10_000
)

// dropEmptied is called once in each SyncInterval.
func (m *Member) dropEmptied() {
	var emptied []*Space
	for _, sp := range m.opened {
		if sp.Kind != Map || sp.Count() > 0 {
			sp.emptyFor = 0
			continue
		}
		sp.wasEmpty, sp.emptyFor = true, sp.emptyFor+SyncInterval
		if sp.emptyFor > dropDelay && m.mayDrop(sp) {
			m.noteRetired(sp)
			emptied = append(emptied, sp)
		}
	}
	m.remove(emptied...)
	m.trimRetired()
}

// mayDrop reports whether nothing needs a map. While missing members may have it, a
// load needs the empty copy.
func (m *Member) mayDrop(sp *Space) bool {
	isIdle := !sp.isOpen && sp.isBare() && !sp.HasGaps && sp.unsaved == nil && !sp.IsLoading() && !m.awaitsAny(sp)
	return isIdle && len(m.absentHolders(sp.ID, nil)) == 0
}

// checkHolders is called before this member relies on the holders of a map. If the map
// has been empty, they may have dropped it. Unless their announcements show otherwise, a
// handover must find one that has the map or takes it again.
func (sp *Space) checkHolders() {
	isEmpty := sp.Count() == 0
	if sp.wasEmpty && !isEmpty && !sp.handover.AllHoldersAnnounce() {
		sp.handover.DoubtHolders()
	}
	sp.wasEmpty = isEmpty
}

// followDrops is called when a member's announcement has changed. It finds the drops that
// were announced too late for checkHolders.
func (m *Member) followDrops(p *peers.Peer, before Announcement) {
	for id := range before.SpaceIDs {
		if sp := m.spaces[id]; sp != nil && !sp.wasEmpty && sp.handover.HasHolder(p) && !p.Lists(id) {
			m.noteHolding(sp, p, false)
		}
	}
}

// noteRetired records what a map leaves behind.
func (m *Member) noteRetired(sp *Space) {
	if sp.Name == "" || sp.Forgotten() == 0 {
		return
	}
	m.retired[sp.Name] = sp.Forgotten()
	if m.Persistent {
		m.toSave.next.Names = append(m.toSave.next.Names, format.RetiredMark(sp.Name, sp.Forgotten()))
	}
}

// trimRetired forgets the maps beyond maxRetired that were emptied first.
func (m *Member) trimRetired() {
	if excess := len(m.retired) - maxRetired; excess > 0 {
		names := slices.SortedFunc(maps.Keys(m.retired), func(a, b string) int {
			return cmp.Or(cmp.Compare(m.retired[a], m.retired[b]), cmp.Compare(a, b))
		})
		for _, name := range names[:excess] {
			delete(m.retired, name)
		}
	}
}

// revives reports whether another member's digest shows an outdated copy of a dropped map.
func (m *Member) revives(theirs format.Digest) bool {
	return theirs.State == format.Outdated && m.retired[theirs.Space.Name] != 0 && !m.closing
}
