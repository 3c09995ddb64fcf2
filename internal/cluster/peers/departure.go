package peers

import (
	"cmp"
	"maps"
	"slices"
	"time"

	"github.com/memberlist/memberlist/internal/cluster/format"
)

const (
	// UnreachableTimeout is how long a member that has failed still counts as a
	// holder of its spaces. It outlasts a job, but lets the last survivor of a
	// cluster work again without an operator.
	UnreachableTimeout = 5 * time.Minute
	// maxDepartures limits the memory for members that never return. It is
	// higher than the size of the largest cluster that is supported.
	maxDepartures = 8192
)

// Departure describes a member that has shared data, and is gone.
type Departure struct {
	format.Announcement               // its latest one
	At                  time.Duration // when it left or was declared dead
	// Unreachable is true if it may still run: it has not left, is not
	// dismissed, and its process is not known to have ended.
	Unreachable bool
	Pending     Fate // what the directory does not show yet; Failed if nothing
}

// Departures holds a departure until the member announces itself again.
type Departures struct {
	ByName map[string]*Departure
	latest time.Duration // the highest departure.at
}

// Add records that a peer is gone.
func (s *Departures) Add(p *Peer, now time.Duration) {
	d := &Departure{Announcement: p.Announcement, At: now, Unreachable: !p.HasExited}
	s.ByName[p.Name], s.latest = d, now
}

// Trim forgets the oldest departures beyond maxDepartures.
func (s *Departures) Trim() {
	excess := len(s.ByName) - maxDepartures
	if excess <= 0 {
		return
	}
	names := slices.SortedFunc(maps.Keys(s.ByName), func(a, b string) int {
		return cmp.Or(cmp.Compare(s.ByName[a].At, s.ByName[b].At), cmp.Compare(a, b))
	})
	for _, name := range names[:excess] {
		delete(s.ByName, name)
	}
}

// UnreachableHolders returns the sorted names of the members that may have a
// space, and have become unreachable within UnreachableTimeout.
func (s *Departures) UnreachableHolders(space uint32, now time.Duration) (names []string) {
	if now-s.latest >= UnreachableTimeout {
		return nil
	}
	for name, d := range s.ByName {
		if d.Unreachable && now-d.At < UnreachableTimeout && d.Lists(space) {
			names = append(names, name)
		}
	}
	slices.Sort(names)
	return names
}

// NewDepartures returns an empty set of departures.
func NewDepartures() Departures { return Departures{ByName: make(map[string]*Departure)} }
