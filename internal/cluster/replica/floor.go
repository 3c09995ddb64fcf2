package replica

// This file evicts the tombstones of a map with voters although members are absent.
// Package eviction cannot: an absent member may have written any key. But here a majority
// has each confirmed write, so the absent copy is never needed.
//
// A voter that has received all entries of a majority has each value that counts. It
// raises its entries.Floor to its old tombstones, and evicts them. The invariants:
//
//   - A copy has each confirmed value in the range of its floor, unless that was replaced
//     or has expired. So the floor deletes no live value.
//   - A copy gives up a tombstone only for a floor that includes it, and a handover passes
//     the floor on (handover/exchange.go, adopt.go). So each majority still has the
//     deletion, and a voter has lost its deleted values when it has fetched the map.
//
// No write may be confirmed after a floor has passed its version. So the floor stays
// minutes behind, and the voter also needs the entries of all other listed voters. An
// absent one has lost its lease by then, and writes a value again before it reveals it.

import (
	"slices"
	"time"

	"github.com/memberlist/memberlist/internal/cluster/entries"
	"github.com/memberlist/memberlist/internal/cluster/handover"
	"github.com/memberlist/memberlist/internal/cluster/majority"
	"github.com/memberlist/memberlist/internal/cluster/peers"
)

// Voting describes the voters of a map, beyond their names.
type Voting struct {
	// Lease is that of the owners. They may write for twice as long.
	Lease time.Duration
	// IsIntact reports whether the voter with a profile has all that its previous
	// processes have confirmed. It must not call the Member.
	IsIntact func(profile string) bool
}

// SetVoting lets a majority of the voters of Space.SetOwned evict tombstones. It has no
// effect if there are none.
func (m *Member) SetVoting(sp *Space, v Voting) {
	if len(sp.voters) > 0 {
		sp.floor.Voting = v
		m.Store.SetHasVoters(&sp.Map)
	}
}

// floors is a member's state of this file.
type floors struct {
	busy []*Space // those with tickets, or with a floor to pass on
	// hasLeftOut is true while only a floor keeps a voter's deleted values from returning.
	hasLeftOut bool
}

// spaceFloor is the state of one map.
type spaceFloor struct {
	Voting
	raise    *raise                      // nil if none is in progress
	isNew    bool                        // the other members have not been sent the raised floor
	passing  map[string]*handover.Ticket // by member: the deliveries that pass the floor on
	adoption adoption

	progress uint64 // of all tickets, at the latest check
	stalls   int    // the number of checks in a row that have found no progress
}

// maxStalls ends the tickets for a member that is listed, but takes no entries. They
// would retry for good, even if it has got the floor from another member.
const maxStalls = 3

// raise is an attempt to raise a floor.
type raise struct {
	floor  entries.Floor
	voters []askedVoter // all other listed ones
}

// askedVoter is a voter whose entries a raise waits for.
type askedVoter struct {
	name     string
	process  uint64
	isIntact bool
	ticket   *handover.Ticket
}

// checkFloors is called in each SyncInterval. Floors rise only if absent members hold
// tombstones that take more than the remaining room: that is halfway to a full store.
func (m *Member) checkFloors() {
	if m.floors.hasLeftOut && m.phase == running && !slices.ContainsFunc(m.opened, m.leavesOutVoter) {
		m.floors.hasLeftOut, m.toSave.needsOrigin = false, true
	}
	for _, sp := range m.floors.busy {
		m.checkStall(sp)
	}
	if m.Store.TombstoneBytes() == 0 {
		return
	}
	u := m.Usage()
	if held := m.eviction.OldEnough(m.now) - u.Evictable; held <= max(0, m.MaxBytes-u.Needed()) {
		return
	}
	for _, sp := range m.opened {
		if sp.floor.raise == nil && m.mayRaise(sp) {
			m.beginRaise(sp)
		}
	}
}

// checkStall releases the tickets of a map if none makes progress.
func (m *Member) checkStall(sp *Space) {
	f, progress := &sp.floor, uint64(0)
	for _, ticket := range f.passing {
		progress += ticket.Progress()
	}
	if f.raise != nil {
		for _, v := range f.raise.voters {
			progress += v.ticket.Progress()
		}
	}
	f.stalls++
	if progress != f.progress {
		f.progress, f.stalls = progress, 0
	}
	if f.stalls >= maxStalls {
		f.stalls = 0
		m.endRaise(sp)
		m.releasePassing(sp, func(*Ticket) bool { return true })
	}
}

// leavesOutVoter reports whether a map has a floor, and another voter may lack deletions.
func (m *Member) leavesOutVoter(sp *Space) bool {
	isOtherVoter := func(name string) bool { return name != m.Self && slices.Contains(sp.voters, name) }
	return sp.Floor() != entries.Floor{} && slices.ContainsFunc(m.eviction.Holders(m.now), isOtherVoter)
}

// mayRaise reports whether this member may raise the floor of a map. A replica that knows
// no floors would keep the tombstones, and never have the same digest again.
func (m *Member) mayRaise(sp *Space) bool {
	keepsTombstones := func(p *peers.Peer) bool { return sp.mayShare(p) && !p.KnowsFloors }
	return sp.floor.IsIntact != nil && slices.Contains(sp.voters, m.Self) && !sp.LacksData() && !sp.HasDoubts() &&
		!m.closing && m.canEvict() && !slices.ContainsFunc(m.roster.Sharing, keepsTombstones)
}

// beginRaise chooses the next floor, and exchanges entries with the other voters.
func (m *Member) beginRaise(sp *Space) {
	r := new(raise)
	for _, name := range sp.voters {
		if p := m.roster.Alive[name]; p.MayHave(sp.ID) {
			r.voters = append(r.voters, askedVoter{name: name, process: p.Process, isIntact: sp.floor.IsIntact(p.Profile)})
		}
	}
	if !m.hasIntactMajority(sp, r) {
		return
	}
	r.floor = entries.Floor{From: sp.Began, UpTo: m.Store.NextFloor(&sp.Map, m.eviction.MinAge()+2*sp.floor.Lease)}
	if r.floor.UpTo == 0 {
		return
	}
	sp.floor.raise = r
	sp.handover.SetTwoWay(true)
	for i := range r.voters {
		r.voters[i].ticket = m.handovers.Deliver(m.now, r.voters[i].name, []*handover.Space{sp.handover})
	}
	m.setBusy(sp)
}

// hasIntactMajority reports whether the voters of a raise, with this member, have each
// confirmed write.
func (m *Member) hasIntactMajority(sp *Space, r *raise) bool {
	intact := 0
	if sp.floor.IsIntact(m.directory.profile) {
		intact++
	}
	for _, v := range r.voters {
		if v.isIntact {
			intact++
		}
	}
	return majority.Voters(sp.voters).Suffice(intact)
}

func (m *Member) setBusy(sp *Space) {
	if !slices.Contains(m.floors.busy, sp) {
		m.floors.busy = append(m.floors.busy, sp)
	}
}

// tickFloors takes the steps that follow the end of a ticket or of an eviction.
func (m *Member) tickFloors() {
	for _, sp := range m.floors.busy {
		f := &sp.floor
		if f.raise != nil && !slices.ContainsFunc(f.raise.voters, askedVoter.isAwaited) {
			m.finishRaise(sp)
		}
		m.releasePassing(sp, func(t *Ticket) bool { return t.Waiting() == nil })
		if f.isNew && !m.Store.IsEvicting() { // before that, most buckets would differ
			f.isNew = false
			for _, p := range m.roster.Sharing {
				if sp.mayShare(p) {
					m.passFloor(sp, p.Name)
				}
			}
		}
	}
	m.floors.busy = slices.DeleteFunc(m.floors.busy, func(sp *Space) bool {
		return sp.floor.raise == nil && !sp.floor.isNew && len(sp.floor.passing) == 0
	})
}

func (v askedVoter) isAwaited() bool { return v.ticket.Waiting() != nil }

// finishRaise raises the floor if the processes that were asked have all answered.
func (m *Member) finishRaise(sp *Space) {
	r := sp.floor.raise
	hasFailed := slices.ContainsFunc(r.voters, func(v askedVoter) bool {
		p := m.roster.Alive[v.name]
		return !v.ticket.IsConfirmed() || !p.Shares() || p.Process != v.process
	})
	m.endRaise(sp)
	if !hasFailed && m.mayRaise(sp) {
		m.raiseFloor(sp, r.floor)
		sp.floor.isNew = true
	}
}

// endRaise ends the raise of a map, if it has one.
func (m *Member) endRaise(sp *Space) {
	if r := sp.floor.raise; r != nil {
		for _, v := range r.voters {
			m.handovers.Release(v.ticket)
		}
		sp.floor.raise = nil
		sp.handover.SetTwoWay(false)
	}
}

// raiseFloor is called when a copy has all confirmed values in a range.
func (m *Member) raiseFloor(sp *Space, f entries.Floor) {
	m.Store.RaiseFloor(&sp.Map, f)
	m.floors.hasLeftOut = m.floors.hasLeftOut || m.leavesOutVoter(sp)
	m.handleEvents()
}

// dropFloor is called before a copy may lose values. That happens only after
// TombstoneTTL, when the tombstones below the floor would have ended.
func (m *Member) dropFloor(sp *Space) {
	m.endRaise(sp)
	sp.SetFloor(entries.Floor{})
	sp.floor.adoption = adoption{}
}

// passFloor makes sure that a member gets the floor of a map.
func (m *Member) passFloor(sp *Space, to string) {
	f := &sp.floor
	if f.passing[to] != nil {
		return
	}
	if f.passing == nil {
		f.passing = make(map[string]*handover.Ticket)
	}
	f.passing[to] = m.handovers.Deliver(m.now, to, []*handover.Space{sp.handover})
	m.setBusy(sp)
}

// releasePassing releases some of the tickets of passFloor.
func (m *Member) releasePassing(sp *Space, isOver func(*Ticket) bool) {
	for name, ticket := range sp.floor.passing {
		if isOver(ticket) {
			m.handovers.Release(ticket)
			delete(sp.floor.passing, name)
		}
	}
}

// summarizeFor is summarize for a comparison with one member. Copies with equal entries
// differ if one lacks the other's floor.
func (m *Member) summarizeFor(name string, spaces []*Space) uint64 {
	sum := m.summarize(spaces)
	if p := m.roster.Alive[name]; p.Shares() && p.KnowsFloors {
		for _, sp := range spaces {
			sum += sp.Floor().From + sp.Floor().UpTo
		}
	}
	return sum
}
