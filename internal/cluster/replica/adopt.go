package replica

// This file decides when a copy adopts the floor of another one (floor.go). It must have
// all entries of that copy, or it would take live values for deleted. And it must have no
// value that the floor shows to be deleted, or it would reveal that as an owner. Both hold
// if the digests are equal, and at the end of an attempt that no third member has
// disturbed.

import (
	"math"
	"slices"

	"github.com/memberlist/memberlist/internal/cluster/entries"
	"github.com/memberlist/memberlist/internal/cluster/format"
	"github.com/memberlist/memberlist/internal/cluster/handover"
)

// maxIncoming limits the attempts that an adoption follows. It allows for three of each
// of five voters. One that is forgotten is retried.
const maxIncoming = 16

// adoption is the state of one map.
type adoption struct {
	offered  map[string]entries.Floor // by member: the higher floor in its latest attempt
	incoming []*incoming              // oldest first
}

// incoming is an attempt of another member that may end with its floor.
type incoming struct {
	from    string
	token   uint64
	batches map[string]struct{} // the last key of each stored message; a stream may repeat one
	// unchecked is the lowest timestamp of the values that others have sent since the
	// attempt's hashes.
	unchecked uint64
}

// find returns the attempt to which a message belongs, or nil.
func (a *adoption) find(msg *format.Message) *incoming {
	for _, in := range a.incoming {
		if in.from == msg.From && in.token == msg.Token {
			return in
		}
	}
	return nil
}

// noteStored is called for each received entry that is new. from is "" if its sender is
// not known.
func (a *adoption) noteStored(from string, e *entries.Entry) {
	for _, in := range a.incoming {
		if in.from != from && !e.Deleted {
			in.unchecked = min(in.unchecked, e.Timestamp())
		}
	}
}

// noteBatch is called when all entries of a message are stored.
func (a *adoption) noteBatch(msg *format.Message, lastKey string) {
	if in := a.find(msg); in != nil {
		in.batches[lastKey] = struct{}{}
	}
}

// compareFloors is called for the digest of another member, after an equal one has been
// adopted.
func (m *Member) compareFloors(sp *Space, msg *format.Message, theirs format.Digest) {
	a := &sp.floor.adoption
	switch {
	case !handover.AsksToConfirm(msg):
	case sp.Floor().Covers(theirs.Floor):
		delete(a.offered, msg.From)
	case m.isPresent(msg.From):
		if a.offered == nil {
			a.offered = make(map[string]entries.Floor)
		}
		a.offered[msg.From] = theirs.Floor
	}
	// An empty copy is about to request all entries, and needs no second delivery.
	mayAdopt := theirs.State == format.Complete || theirs.State == format.Fetching && theirs.Sum != 0
	if mayAdopt && msg.Token == 0 && !msg.Flags.Has(format.IsRefused) && m.handovers.LacksFloor(msg.From, theirs.Floor, &sp.Copy) {
		m.passFloor(sp, msg.From)
	}
}

// expectFloor is called for the buckets of an attempt. It adds the tombstones that the
// sender has evicted to them, or nearly all would differ.
func (m *Member) expectFloor(sp *Space, msg *format.Message) {
	a := &sp.floor.adoption
	offered, ok := a.offered[msg.From]
	if !ok || msg.Token == 0 || a.find(msg) != nil || !m.comparer().MayWork() {
		return
	}
	delete(a.offered, msg.From)
	in := &incoming{from: msg.From, token: msg.Token, batches: make(map[string]struct{}), unchecked: math.MaxUint64}
	a.incoming = append(a.incoming[max(0, len(a.incoming)+1-maxIncoming):], in)
	for e := range m.Store.ReplacedBy(&sp.Map, offered) {
		msg.Buckets[entries.BucketOf(entries.KeyHash(e.Key), msg.BucketBits())] += e.Hash
	}
}

// receiveFloor answers the last step of an attempt.
func (m *Member) receiveFloor(msg *format.Message) {
	receipt := format.Message{Kind: format.Receipt, Route: msg.Back(), Flags: format.IsRefused}
	if sp := m.resolve(msg.Space); sp != nil {
		a := &sp.floor.adoption
		in := a.find(msg)
		if in != nil && uint64(len(in.batches)) == msg.Batches && in.unchecked > msg.Floor.UpTo && m.adoptFloor(sp, msg.Floor) {
			receipt.Flags = 0
		}
		a.incoming = slices.DeleteFunc(a.incoming, func(other *incoming) bool { return other == in })
	}
	m.send(receipt)
}

// adoptFloor reports whether a copy has a floor afterwards.
func (m *Member) adoptFloor(sp *Space, f entries.Floor) bool {
	switch {
	case sp.Floor().Covers(f):
	case sp.Kind != Map || sp.State == format.Outdated || f.UpTo > m.wall+entries.MaxAhead:
		return false
	default:
		m.raiseFloor(sp, f)
	}
	return true
}
