package replica

// This file makes sure that a late map has two copies. A map is late if a member
// has opened it after its start. No new process can be expected to open it again,
// so its holders pass it on: whenever one of them is gone, the others bring their
// entries to a further member. If that one lacks the map, it becomes a keeper: it
// replicates the map although its application has not opened it. Package handover
// chooses the member: one in another zone, and with a data directory if this one has one.
//
// The holders of a late map know each other from their digests. They meet in a load
// (load.go), or in a survey after a restart or a partition. Anti-entropy involves
// only them, so idle traffic does not grow with the late maps.
//
// A keeper that has no room for an entry has a copy with gaps. It no longer counts
// as a holder, so the others find another keeper. But its entries may be the last
// ones, so it stores them, offers them to a load, and follows their deletions.

import (
	"slices"
	"time"

	"github.com/memberlist/memberlist/internal/cluster/entries"
	"github.com/memberlist/memberlist/internal/cluster/format"
	"github.com/memberlist/memberlist/internal/cluster/handover"
	"github.com/memberlist/memberlist/internal/cluster/peers"
)

const (
	// copyDelay is how long a new map waits for its second copy. A Sync that follows
	// its first change has made one by then.
	copyDelay = 100 * time.Millisecond
	// gapInterval is how often an idle copy with gaps is checked. It is shorter than the
	// time for which a full store remembers deletions.
	gapInterval = time.Minute
)

// keeping is the state of this file.
type keeping struct {
	checkAt  time.Duration // when tickKeeping is due
	toCopy   []*Space      // those whose copyNeed is not noCopy
	withGaps []*Space      // may contain some that have none any more
	gapsAt   time.Duration // when they are compared next
}

// copyNeed says whether the entries of a late map must be brought to another member.
type copyNeed uint8

const (
	noCopy      copyNeed = iota
	copyIfAlone          // unless its holders give all the protection that members offer
	copyAnyway           // a holder is gone, and the others may lack what it has confirmed
)

// gapCheck holds two digests of the holders' copies. They spare a copy
// with gaps the comparisons in which it would find nothing new.
type gapCheck struct{ begun, finished uint64 }

// IsLate reports whether the space is a late map.
func (sp *Space) IsLate() bool { return sp.handover.IsLate() }

// setLate makes a map late for good, and reports whether that is a change. A
// visitor's copy is never one of the two.
func (m *Member) setLate(sp *Space) bool {
	if sp.Kind != Map || sp.IsLate() || m.Visitor {
		return false
	}
	sp.handover.SetLate()
	m.noteLate(sp)
	for _, p := range m.roster.Sharing {
		if !p.HasMany && p.Lists(sp.ID) {
			sp.handover.AddHolder(p)
		}
	}
	return true
}

// adopt makes a map of this member late without a load, for example because another
// member or the data directory says that it is.
func (m *Member) adopt(sp *Space) {
	if !m.setLate(sp) {
		return
	}
	if !sp.isOpen {
		m.Store.SetKept(&sp.Map, true)
	}
	for _, p := range m.roster.Sharing {
		p.NeedsSurvey = p.HasMany
	}
}

// keep adds a map at the request of a member that may have its only copy. It returns
// nil if this member cannot take the map.
func (m *Member) keep(r entries.Ref) *Space {
	isValid := r.Kind == Map && r.Name != "" && m.spaces[r.ID] == nil && !format.IsReserved(r.ID)
	if !isValid || !m.Store.MayKeepMore() {
		return nil
	}
	sp := m.add(r)
	m.Store.SetKept(&sp.Map, true)
	m.noteName(sp)
	m.setLate(sp)
	m.beginLoad(sp)
	sp.load.askAt = m.now + copyDelay // the entries are on their way
	return sp
}

// noteHolding records whether a member has a space, if that is a late map.
func (m *Member) noteHolding(sp *Space, p *peers.Peer, holds bool) {
	switch {
	case sp == nil || !sp.IsLate() || p == nil:
	case holds:
		sp.handover.AddHolder(p)
	case sp.handover.RemoveHolder(p):
		m.planCopy(sp, copyAnyway)
	}
}

// followPeer is called when the announcement of a living member has been set.
func (m *Member) followPeer(p *peers.Peer, before Announcement) {
	isNew := p.Process != before.Process
	if isNew && before.Process != 0 {
		m.forgetHolder(p)
	}
	m.followDrops(p, before)
	mayHold := p.HasMany
	for id := range p.SpaceIDs {
		sp := m.spaces[id]
		m.noteHolding(sp, p, true)
		mayHold = mayHold || sp != nil && sp.IsLate()
	}
	if isNew {
		m.hurryLoads()
		p.NeedsReport = true
	}
	if isNew && mayHold {
		p.NeedsSurvey, m.keeping.checkAt = true, m.now
	}
	isClosing, isCandidate := p.Closing && !before.Closing, p.TakesMaps() && (isNew || !before.TakesMaps())
	if !isClosing && !isCandidate {
		return
	}
	for _, sp := range m.opened {
		if isCandidate {
			m.planCopy(sp, copyIfAlone)
		} else if sp.handover.HasHolder(p) {
			m.planCopy(sp, copyAnyway)
		}
	}
}

// forgetHolder is called when the process of a member is gone.
func (m *Member) forgetHolder(p *peers.Peer) {
	for _, sp := range m.opened {
		m.noteHolding(sp, p, false)
	}
}

// planCopy records what a space needs, if it is a late map.
func (m *Member) planCopy(sp *Space, need copyNeed) {
	if need <= sp.copyNeed || !sp.IsLate() {
		return
	}
	k := &m.keeping
	if sp.copyNeed == noCopy {
		k.toCopy = append(k.toCopy, sp)
	}
	sp.copyNeed, k.checkAt = need, min(k.checkAt, m.now+copyDelay)
	if need == copyAnyway {
		k.checkAt = m.now
	}
}

// tickKeeping begins the surveys, comparisons and copies that are due.
func (m *Member) tickKeeping() {
	k := &m.keeping
	if m.now < k.checkAt {
		return
	}
	k.checkAt = never
	if m.phase < searched || m.closing { // Searched and Close see to the rest
		return
	}
	m.survey()
	if m.now >= k.gapsAt {
		k.gapsAt = m.now + gapInterval
		m.checkGaps()
		m.fillGaps()
	}
	m.announce() // whether there is room
	m.reportToNewcomers()
	offered := m.handovers.Offered()
	for _, sp := range k.toCopy {
		sp.checkHolders()
		// Tombstones need a copy, too: an earlier keeper may return with the values.
		if sp.Count() > 0 && (sp.copyNeed == copyAnyway || m.handovers.Lacking(sp.handover, offered) != 0) {
			m.handovers.Replicate(m.now, sp.handover)
		}
		sp.copyNeed = noCopy
	}
	k.toCopy = nil
}

// checkKeepers is called once in each SyncInterval. It repeats the search for a keeper
// where that has ended without one.
func (m *Member) checkKeepers() {
	offered := m.handovers.Offered()
	for _, sp := range m.opened {
		if sp.IsLate() && sp.Count() > 0 && !sp.LacksData() && m.handovers.Lacking(sp.handover, offered) != 0 {
			m.planCopy(sp, copyIfAlone)
		}
	}
}

// survey sends the digests of all late maps to the members that need it. Their
// answers show which of the maps they have, and they learn that those are late.
func (m *Member) survey() {
	var list []format.Digest
	for _, p := range m.roster.Sharing {
		if !p.NeedsSurvey {
			continue
		}
		if list == nil {
			list = digestsOf(slices.DeleteFunc(slices.Clone(m.opened), func(sp *Space) bool { return !sp.IsLate() || sp.HasGaps }))
		}
		if len(list) > 0 {
			m.sendDigests(format.Route{To: p.Name, Stream: true}, format.WantsReply|format.AreLate, list)
		}
		p.NeedsSurvey = false
	}
}

// noteGap is called when a kept map had no room for an entry.
func (m *Member) noteGap(sp *Space) {
	if k := &m.keeping; !sp.HasGaps {
		sp.HasGaps, sp.gapCheck = true, gapCheck{}
		k.withGaps, k.gapsAt, k.checkAt = append(k.withGaps, sp), m.now, m.now
	}
}

// checkGaps tells the holders of the maps with gaps not to count on this member.
// Their answers show whether the maps have changed.
func (m *Member) checkGaps() {
	k := &m.keeping
	k.withGaps = slices.DeleteFunc(k.withGaps, func(sp *Space) bool { return !sp.HasGaps })
	for _, p := range m.roster.Sharing {
		held := slices.DeleteFunc(slices.Clone(k.withGaps), func(sp *Space) bool { return !sp.handover.HasHolder(p) })
		if len(held) > 0 {
			m.sendDigests(m.routeRequest(p), format.WantsReply|format.IsRefused, digestsOf(held))
		}
	}
}

// followChange reports whether a holder's copy has changed since it was last compared
// with a copy with gaps. If so, it is probably in use, and is checked again soon.
func (m *Member) followChange(sp *Space, theirs format.Digest) bool {
	if theirs.Sum == sp.gapCheck.finished {
		return false
	}
	sp.gapCheck.begun, m.keeping.gapsAt = theirs.Sum, min(m.keeping.gapsAt, m.now+SyncInterval/2)
	return true
}

// fillGaps loads the copies with gaps anew if there is room again.
func (m *Member) fillGaps() {
	if !m.Store.MayKeepMore() {
		return
	}
	for _, sp := range m.keeping.withGaps {
		if sp.HasGaps {
			m.beginLoad(sp)
		}
	}
}

// mayShare reports whether anti-entropy for a space involves a member.
func (sp *Space) mayShare(p *peers.Peer) bool {
	switch {
	case sp.isDirectory:
		return true
	case sp.HasGaps:
		return false
	case sp.IsLate() && p.Shares() && !p.Visitor:
		return sp.handover.HasHolder(p)
	}
	return p.MayHave(sp.ID)
}

// lateMaps returns the late maps that have entries.
func (m *Member) lateMaps() (list []*handover.Space) {
	for _, sp := range m.opened {
		if sp.IsLate() && sp.Count() > 0 {
			list = append(list, sp.handover)
		}
	}
	return list
}

// Unkept returns a late map in which a ticket that is over is not confirmed, although
// replicas remain. These have no room for it. If there is no such map, it returns nil.
func (m *Member) Unkept(t *Ticket) *Space {
	for space := range t.Unconfirmed {
		if sp := m.spaces[space.ID]; sp.IsLate() && sp.Count() > 0 && m.roster.Replicas() > 0 {
			return sp
		}
	}
	return nil
}
