package shards

import (
	"slices"

	"github.com/memberlist/memberlist/internal/cluster/majority"
)

// A confirmed write is at a majority of the voters. But a voter that restarts without
// its data forgets what it has confirmed. So a fetch (fetch.go) is complete only if it
// has heard a majority, and one of these holds:
//
//   - The voters with intact memory among them share one with each majority.
//   - It has heard all voters but the removed ones, so no other has anything.
//   - None of them knows of an earlier state. They are the founders of the shards. A
//     majority that has lost its memory at once looks the same.
//
// A voter's memory is intact once it has completed a fetch itself (catchup.go).

// Memory says whether a voter has all that its previous processes have confirmed.
type Memory uint8

// The states of a voter's memory. Members announce these numbers.
const (
	Intact Memory = iota // it has
	Blank                // it may not, and it knows of no voter that has
	Behind               // it may not, and has seen a voter that is Intact or Behind
)

// Testimony is what a fetch has heard of one voter.
type Testimony struct {
	Voter     string
	IsHeard   bool   // its entries have arrived
	Process   uint64 // if it is heard
	Memory    Memory // when it was asked
	IsRemoved bool   // an operator has given up its state
}

// Testimonies has one element for each voter.
type Testimonies []Testimony

// most reports whether a condition holds for a majority of the voters.
func (ts Testimonies) most(holds func(Testimony) bool) bool {
	voters, n := make(majority.Voters, len(ts)), 0
	for i, t := range ts {
		voters[i] = t.Voter
		if holds(t) {
			n++
		}
	}
	return voters.Suffice(n)
}

// Suffice reports whether a fetch is complete.
func (ts Testimonies) Suffice() bool {
	return len(ts) == 0 || ts.HaveMajority() && (ts.areIntact() || len(ts.Awaited()) == 0 || ts.areOfFounders())
}

// HaveMajority reports whether most voters are heard.
func (ts Testimonies) HaveMajority() bool {
	return ts.most(func(t Testimony) bool { return t.IsHeard })
}

func (ts Testimonies) areIntact() bool {
	return !ts.most(func(t Testimony) bool { return !t.IsHeard || t.Memory != Intact })
}

// areOfFounders reports whether all voters that are heard are Blank.
func (ts Testimonies) areOfFounders() bool {
	return !slices.ContainsFunc(ts, func(t Testimony) bool { return t.IsHeard && t.Memory != Blank })
}

// founders returns the processes of the voters that are heard, if all are Blank.
func (ts Testimonies) founders() (processes []uint64) {
	for _, t := range ts {
		if t.IsHeard && ts.areOfFounders() {
			processes = append(processes, t.Process)
		}
	}
	return processes
}

// Awaited returns the voters that are neither heard nor removed.
func (ts Testimonies) Awaited() (names []string) {
	for _, t := range ts {
		if !t.IsHeard && !t.IsRemoved {
			names = append(names, t.Voter)
		}
	}
	return names
}
