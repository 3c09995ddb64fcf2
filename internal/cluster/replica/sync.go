package replica

// This file has the calls that make changes safe on another member. Package
// handover runs their pushes and attempts.

import (
	"slices"

	"github.com/memberlist/memberlist/internal/cluster/format"
	"github.com/memberlist/memberlist/internal/cluster/handover"
	"github.com/memberlist/memberlist/internal/cluster/repair"
)

// A Ticket stands for changes that another member shall have.
type Ticket = handover.Ticket

// Confirm begins to hand over the changes that this member has made so far. The
// caller must Release the ticket.
func (m *Member) Confirm(t Time) *Ticket {
	m.begin(t)
	defer m.tickHandovers()
	return m.handovers.Confirm(m.now, Map, MemberMap, Topic)
}

// AddVoters prepares for ConfirmBy: see handover.Tracker.AddVoters.
func (m *Member) AddVoters(voters []string) { m.handovers.AddVoters(voters) }

// ConfirmBy is like Confirm, but a majority of some voters must confirm the maps
// that they open: see handover.Tracker.ConfirmBy.
func (m *Member) ConfirmBy(t Time, voters []string) (byVoters, rest *Ticket) {
	m.begin(t)
	defer m.tickHandovers()
	return m.handovers.ConfirmBy(m.now, voters)
}

// ConfirmMapBy is like ConfirmBy for one map, but no other member can stand in for the
// voters.
func (m *Member) ConfirmMapBy(t Time, sp *Space, voters []string) *Ticket {
	m.begin(t)
	defer m.tickHandovers()
	return m.handovers.ConfirmMapBy(m.now, sp.handover, voters)
}

// ConfirmMapByOthers is like ConfirmMapBy, but the majority must not include this
// member. It returns nil if the other voters are too few for that.
func (m *Member) ConfirmMapByOthers(t Time, sp *Space, voters []string) *Ticket {
	m.begin(t)
	defer m.tickHandovers()
	return m.handovers.ConfirmMapByOthers(m.now, sp.handover, voters)
}

// AdoptMaps is called when this member continues the work of one that has failed,
// and so may have the last copy of its changes. Whoever confirms the next change
// of a map gets these, too.
func (m *Member) AdoptMaps() {
	for _, sp := range m.opened {
		if sp.Kind == Map && sp.Count() > 0 {
			sp.handover.Adopt()
		}
	}
}

// ConfirmMaps is like Confirm, but only for maps.
func (m *Member) ConfirmMaps(t Time) *Ticket {
	m.begin(t)
	defer m.tickHandovers()
	return m.handovers.Confirm(m.now, Map)
}

// Deliver begins to make sure that a member has all entries that this one has
// now in the maps that both have. The ticket stops waiting when they are
// confirmed, or when that member is gone or closing. The caller must Release
// it.
func (m *Member) Deliver(t Time, to string) *Ticket {
	m.begin(t)
	defer m.tickHandovers()
	var maps []*handover.Space
	for _, sp := range m.mapsSharedWith(to) {
		maps = append(maps, sp.handover)
	}
	return m.handovers.Deliver(m.now, to, maps)
}

// MapsDigest returns a digest of the maps that another member may have as well.
// If that one returns the same for this member, neither needs Deliver.
func (m *Member) MapsDigest(with string) uint64 { return m.summarizeFor(with, m.mapsSharedWith(with)) }

// SharesMaps reports whether another member may have a map of this one.
func (m *Member) SharesMaps(with string) bool { return len(m.mapsSharedWith(with)) > 0 }

func (m *Member) mapsSharedWith(name string) []*Space {
	return slices.DeleteFunc(m.sharedWith(name), func(sp *Space) bool { return sp.Kind != Map })
}

// Close announces that this member is about to leave, and begins three handovers:
// own for its changes in maps and topics, late for all entries of late maps, and all
// also for those of its other maps, of which it may have the only copy.
func (m *Member) Close(t Time) (own, late, all *Ticket) {
	m.begin(t)
	m.closing, m.toSave.storingAtClose = true, m.storing()
	m.announce()
	m.TellAll() // a voter that leaves unannounced seems cut off
	m.concludeAll()
	defer m.tickHandovers()
	own = m.handovers.Confirm(m.now, Map, Topic)
	for _, sp := range m.opened {
		if sp.Kind == Map && sp.Count() > 0 && !sp.LacksData() && !sp.IsLate() {
			sp.handover.NoteAll()
		}
	}
	return own, m.handovers.Replicate(m.now, m.lateMaps()...), m.handovers.Confirm(m.now, Map, MemberMap, Topic)
}

// Unreached returns the members that could have confirmed the remaining changes
// of a ticket, and are unreachable. The first one could have confirmed those in the
// space sp, which is nil if there are none. seedsAreSilent says that this member has
// started without an answer of its seeds: see former.go.
func (m *Member) Unreached(t *Ticket, seedsAreSilent bool) (sp *Space, holders []string) {
	for space := range t.Unconfirmed {
		local := m.spaces[space.ID]
		for _, name := range append(m.handovers.Unreached(local.handover), m.unmetHolders(local, seedsAreSilent)...) {
			if sp == nil {
				sp = local
			}
			if !slices.Contains(holders, name) {
				holders = append(holders, name)
			}
		}
	}
	return sp, holders
}

// CouldConfirm reports whether a member with this announcement could confirm some of
// the remaining changes of a ticket.
func (m *Member) CouldConfirm(a Announcement, t *Ticket) bool {
	for space := range t.Unconfirmed {
		if !a.Visitor && (a.Lists(space.ID) || m.spaces[space.ID].IsLate()) {
			return true
		}
	}
	return false
}

// Awaited returns the members that are listed as alive, and could confirm the
// remaining changes of a ticket.
func (m *Member) Awaited(t *Ticket) (names []string) {
	for _, p := range m.roster.Sharing {
		for space := range t.Unconfirmed {
			if p.IsReplica() && (p.MayHave(space.ID) || m.spaces[space.ID].IsLate()) {
				names = append(names, p.Name)
				break
			}
		}
	}
	return names
}

// Release is called when nobody waits for a ticket any more.
func (m *Member) Release(t *Ticket) { m.handovers.Release(t) }

// Progress returns a number that grows whenever a handover comes closer to its
// end.
func (m *Member) Progress() uint64 { return m.handovers.Progress() }

// tickHandovers begins the pushes and attempts that are due.
func (m *Member) tickHandovers() {
	if m.now < m.handovers.Next() {
		return
	}
	situation := handover.Situation{
		MoreMembers:   m.awaitsAnyAnnouncement(),
		MayBeOutdated: m.absence.suspended || m.absence.isCutOff(m.now),
	}
	for _, msg := range m.handovers.Tick(m.now, situation) {
		if msg.Push && !msg.Stream {
			msg.Stream = m.routeTo(m.roster.Alive[msg.To]).Stream
		}
		m.send(msg)
	}
}

// awaitsAnyAnnouncement reports whether a member may be about to announce
// itself.
func (m *Member) awaitsAnyAnnouncement() bool {
	for _, p := range m.roster.Unannounced {
		if m.awaitsAnnouncement(p, m.hasDirectory()) {
			return true
		}
	}
	return false
}

// receiveHandoverHashes sends the entries that the other member of an attempt
// lacks. These include changes that have expired here, and whose older values
// it has.
func (m *Member) receiveHandoverHashes(sp *Space, msg *format.Message) {
	if !m.comparer().MayWork() {
		m.apply(sp, repair.Result{Overloaded: true})
		return
	}
	m.Store.Revive(&sp.Map, msg.Hashes)
	m.handleEvents()
	m.sendAll(m.handovers.ReceiveHashes(m.comparer(), sp.handover, msg))
}

// overtakesGossip reports whether a message is a push of entries that are
// probably gossiped, too. This member must pass them on now, because they are no
// longer new when their broadcast arrives.
func (m *Member) overtakesGossip(sp *Space, msg *format.Message) bool {
	return msg.Push && !sp.HasOwners && msg.Entries.Len() <= m.MaxBroadcast && !sp.Burst.Lasts(m.now)
}

// admitHandover returns false if a message asks this member to confirm changes
// although it is about to leave. It then sends its announcement, which says so.
func (m *Member) admitHandover(msg *format.Message) bool {
	if !handover.AsksToConfirm(msg) {
		return true
	}
	if m.closing || m.Visitor {
		m.sendAnnouncement(msg.Back())
		return false
	}
	m.wasAsked = true
	return true
}

// HasDrafts reports whether any change waits for the data of other members.
func (m *Member) HasDrafts() bool { return slices.ContainsFunc(m.missing.spaces, (*Space).HasDrafts) }

// MayHaveConfirmed returns false if no member relies on this one for a change.
func (m *Member) MayHaveConfirmed() bool {
	return !m.Visitor && (m.phase == running || m.wasAsked || m.Store.Restored)
}

// SetStarting records whether a member is starting, as its profile says.
func (m *Member) SetStarting(name string, starting bool) {
	if p := m.roster.Alive[name]; p != nil {
		p.Starting = starting
		if p.NeedsReport && !starting && len(m.departures.ByName) > 0 {
			m.keeping.checkAt = m.now
		}
	}
}
