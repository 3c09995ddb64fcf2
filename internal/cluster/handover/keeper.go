package handover

// This file finds the other member for a late map. If none has the map, one is
// asked to keep it. Announcements list too few spaces to show who has a late map,
// so each map has a set of its known holders.
//
// Together, the holders give a map all the Protection that the members offer. If no
// single member gives all of it, the map gets two keepers.

import (
	"slices"
	"time"

	"github.com/memberlist/memberlist/internal/cluster/format"
	"github.com/memberlist/memberlist/internal/cluster/peers"
	"github.com/memberlist/memberlist/internal/util/hashing"
)

// maxSilent is the number of silent members after which a goal prefers any holder to a
// better keeper. The other zone may just have been lost.
const maxSilent = 2

// holder is what is known of a member that has a late map.
type holder struct{ isDoubted bool }

// SetLate records that a map needs a second copy, even if no other member opens it.
func (sp *Space) SetLate() {
	if !sp.IsLate() {
		sp.holders = make(map[*peers.Peer]holder)
	}
}

// IsLate reports whether SetLate was called.
func (sp *Space) IsLate() bool { return sp.holders != nil }

// AddHolder records that a living member has a late map.
func (sp *Space) AddHolder(p *peers.Peer) { sp.holders[p] = holder{} }

// RemoveHolder is the reverse of AddHolder. It reports whether p was a holder.
func (sp *Space) RemoveHolder(p *peers.Peer) bool {
	wasHolder := sp.HasHolder(p)
	delete(sp.holders, p)
	return wasHolder
}

// DoubtHolders records that the holders may have dropped the map. Each gives no
// protection until AddHolder is called for it again.
func (sp *Space) DoubtHolders() {
	for p := range sp.holders {
		sp.holders[p] = holder{isDoubted: true}
	}
}

// AllHoldersAnnounce reports whether the announcement of each holder names the map.
func (sp *Space) AllHoldersAnnounce() bool {
	for p := range sp.holders {
		if p.HasMany || !p.Lists(sp.local.ID) {
			return false
		}
	}
	return true
}

// HasHolder reports whether a member is known to have a late map.
func (sp *Space) HasHolder(p *peers.Peer) bool {
	_, ok := sp.holders[p]
	return ok
}

// HasHolders reports whether any member is known to have a late map.
func (sp *Space) HasHolders() bool { return len(sp.holders) > 0 }

// Protection is a set of failures of this member that another member survives.
type Protection uint8

const (
	fromExit     Protection = 1 << iota // the other member stays, and would find the next keeper
	fromZoneLoss                        // it is known to be in another zone
	fromFullStop                        // both have a data directory
)

// protectionBy returns what a member gives a late map that it has.
func (t *Tracker) protectionBy(p *peers.Peer) Protection {
	if !p.IsReplica() {
		return 0
	}
	by := fromExit
	if p.Zone != t.Zone && p.Zone != "" && t.Zone != "" {
		by |= fromZoneLoss
	}
	if p.Stores && t.Stores {
		by |= fromFullStop
	}
	return by
}

// Offered returns the protection that further keepers could give.
func (t *Tracker) Offered() (offered Protection) {
	for _, p := range t.Roster.Sharing {
		if p.TakesMaps() {
			offered |= t.protectionBy(p)
		}
	}
	return offered
}

// Lacking returns the part of a protection that no holder of a late map gives.
func (t *Tracker) Lacking(sp *Space, wanted Protection) Protection {
	for p, h := range sp.holders {
		if h.isDoubted {
			continue
		}
		if wanted &^= t.protectionBy(p); wanted == 0 {
			break
		}
	}
	return wanted
}

// needsKeeper reports whether an attempt belongs to a call of Replicate that the
// present holders cannot satisfy.
func (t *Tracker) needsKeeper(a *attempt) bool {
	return a.goal.isDelivery() && a.asksToKeep() && t.Lacking(a.goal.space, t.Offered()) != 0
}

// Replicate begins to bring all entries of some late maps to another member, and
// returns a ticket for that. The work continues until the ticket is released, so a
// caller that does not wait ignores the ticket.
func (t *Tracker) Replicate(now time.Duration, maps ...*Space) *Ticket {
	return t.Deliver(now, anyMember, maps)
}

// asksToKeep reports whether the receiver of an attempt is asked to keep the map if
// it lacks it. A delivery to a named member is only for the maps that both have.
func (a *attempt) asksToKeep() bool {
	return a.goal.space.IsLate() && (a.receiver == anyMember || a.goal.hasVoters())
}

// mayKeep reports whether a member, which may be nil, has a late map or would
// take it.
func (g *goal) mayKeep(p *peers.Peer) bool {
	return p.IsReplica() && (g.space.HasHolder(p) || p.TakesMaps()) && !slices.Contains(g.without, p.Name)
}

// chooseKeeper is chooseForAttempt for an attempt that asksToKeep.
func (t *Tracker) chooseKeeper(a *attempt, previous string) (best *peers.Peer) {
	g := a.goal
	if a.receiver != anyMember {
		if p := t.Roster.Alive[a.receiver]; g.mayKeep(p) {
			return p
		}
		return nil
	}
	if previous != "" && !slices.Contains(g.silent, previous) {
		g.silent = append(g.silent, previous)
	}
	var lacking Protection
	if len(g.silent) < maxSilent {
		lacking = t.Lacking(g.space, fromZoneLoss|fromFullStop)
	}
	var bestRank uint64
	for _, p := range t.Roster.Sharing {
		if rank := t.rankKeeper(g, p, lacking, previous); g.mayKeep(p) && (best == nil || rank > bestRank) {
			best, bestRank = p, rank
		}
	}
	return best
}

// rankKeeper returns a number that is higher for a better keeper. Its low bits are
// a rendezvous hash, so the maps are spread evenly, and the holders of one map
// choose the same keeper.
func (t *Tracker) rankKeeper(g *goal, p *peers.Peer, lacking Protection, previous string) uint64 {
	rank := hashing.Mix(hashing.FNV(p.Name) + uint64(g.space.local.ID))
	by := t.protectionBy(p)
	leastImportantFirst := [...]bool{
		by&fromZoneLoss != 0, by&fromFullStop != 0, !p.Starting, g.space.HasHolder(p),
		by&lacking&fromZoneLoss != 0, by&lacking&fromFullStop != 0,
		!slices.Contains(g.silent, p.Name), p.Name != previous,
	}
	for _, isPreferred := range leastImportantFirst {
		rank >>= 1
		if isPreferred {
			rank |= 1 << 63
		}
	}
	return rank
}

// Unreached returns the members that could have confirmed a change of a space, and
// are unreachable.
func (t *Tracker) Unreached(sp *Space) []string {
	return t.Departures.Names(func(d *peers.Departure) bool {
		return d.MayRun() && (d.Lists(sp.local.ID) || sp.IsLate() && !d.Visitor)
	})
}

// AsksToKeep reports whether a received message asks this member to keep the maps
// that it lacks.
func AsksToKeep(msg *format.Message) bool {
	return msg.Kind == format.Digests && msg.Flags.Has(format.AreLate) && AsksToConfirm(msg)
}
