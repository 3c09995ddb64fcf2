package handover

// This file extends the attempts of a map with a floor (entries.Floor). The floor stands
// for tombstones, which the other member must get like all other entries:
//
//	                           ←    the Hashes in the buckets that differ
//	Want: what only it has     →
//	                           ←    Requested; the floor answers deleted values with tombstones
//	Requested: what it lacks   →
//	                           ←    a Receipt for each message
//	Floor, if it has a lower   →
//	                           ←    Receipt
//
// All steps but the last also work with a member that knows no floors.

import (
	"maps"
	"slices"
	"time"

	"github.com/memberlist/memberlist/internal/cluster/entries"
	"github.com/memberlist/memberlist/internal/cluster/format"
	"github.com/memberlist/memberlist/internal/cluster/repair"
)

// exchange is the part of a comparison that only this file needs.
type exchange struct {
	isTwoWay bool          // this member first gets the entries of the other one
	floor    entries.Floor // still to be passed on; zero if the other member does not need it
	back     format.Route  // to the process that has sent the hashes
	batches  int           // number of the messages with entries that were sent

	hashes   *format.Message     // not nil while entries are wanted
	wanted   map[uint64]struct{} // the hashes of their keys
	wantedAt time.Duration
}

// SetTwoWay says whether the attempts that begin from now on also get the entries of the
// other member. In a map with a floor they always do.
func (sp *Space) SetTwoWay(isTwoWay bool) { sp.isTwoWay = isTwoWay }

// LacksFloor reports whether a member with some floor needs that of a copy.
func (t *Tracker) LacksFloor(name string, theirs entries.Floor, local *repair.Copy) bool {
	p := t.Roster.Alive[name]
	return p.Shares() && p.KnowsFloors && !theirs.Covers(local.Floor())
}

// newExchange is called when the buckets are sent. The floor may rise later, but the
// other member gets only the entries that this one has now.
func (t *Tracker) newExchange(sp *Space, with string, theirs entries.Floor) exchange {
	x := exchange{isTwoWay: sp.isTwoWay || sp.local.Floor() != entries.Floor{}}
	if t.LacksFloor(with, theirs, sp.local) {
		x.floor = sp.local.Floor()
	}
	return x
}

// beginWant returns the request for the entries that this member lacks, if it needs any.
func (a *attempt) beginWant(now time.Duration, msg *format.Message) []format.Message {
	if !a.isTwoWay {
		return nil
	}
	a.wanted = make(map[uint64]struct{})
	for _, h := range msg.Hashes {
		if !a.goal.space.local.Has(h) {
			a.wanted[h.Key] = struct{}{}
		}
	}
	if len(a.wanted) == 0 {
		return nil
	}
	a.hashes, a.wantedAt = new(*msg), now
	return a.want()
}

// want returns the request for the wanted entries. It has no token, or the answer would
// ask this member to confirm them.
func (a *attempt) want() []format.Message {
	return []format.Message{{
		Kind: format.Want, Route: format.Route{To: a.to.To, Stream: true},
		Space: a.goal.space.local.Ref, Keys: slices.Sorted(maps.Keys(a.wanted)),
	}}
}

// ReceiveWanted is called when requested entries of a space have been merged. keys leaves
// out the refused ones.
func (t *Tracker) ReceiveWanted(c *repair.Comparer, sp *Space, msg *format.Message, keys []string) (msgs []format.Message) {
	for a := range sp.attempts {
		if a.hashes == nil || a.to.To != msg.From || a.to.Token == 0 || !a.arrive(keys) {
			continue
		}
		t.answeredAt[msg.From] = c.Now
		t.progress++
		a.goal.progress++
		switch {
		case len(a.wanted) == 0:
			hashes := a.hashes
			a.hashes = nil
			if c.Now-a.wantedAt > entries.RefutationTTL/2 { // the first tombstones may end on their way
				hashes.Flags |= format.IsPartial
			}
			msgs = append(msgs, t.sendLacking(c, a, hashes)...)
		case msg.Flags.Has(format.IsPartial):
			msgs = append(msgs, a.want()...)
		}
	}
	return msgs
}

// arrive reports whether any of some keys was wanted.
func (a *attempt) arrive(keys []string) bool {
	before := len(a.wanted)
	for _, key := range keys {
		delete(a.wanted, entries.KeyHash(key))
	}
	return len(a.wanted) < before
}

// sendFloor is the last step.
func (t *Tracker) sendFloor(a *attempt) []format.Message {
	msg := format.Message{Kind: format.Floor, Route: a.back, Space: a.goal.space.local.Ref, Floor: a.floor, Batches: uint64(a.batches)}
	a.floor, a.receipts = entries.Floor{}, 1
	t.sending[a.to.Token] = a
	return []format.Message{msg}
}
