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
	// holder of its spaces. It outlasts a job or a reboot, but lets a cluster that
	// has lost a host work again without an operator.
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
	// IsAwaited is true until it is dismissed, removed or given up.
	IsAwaited bool
	Pending   Fate // what the directory does not show yet; Failed if nothing
	// HasStarted is true if this process has seen it after the end of its start.
	HasStarted bool
}

// MayRun reports whether the member counts as running on the other side of a
// partition.
func (d *Departure) MayRun() bool { return d.IsAwaited && d.Unreachable }

// MayReturn reports whether the member counts as having its data, in memory or in
// a data directory.
func (d *Departure) MayReturn() bool { return d.IsAwaited && (d.Unreachable || d.Stores) }

// Departures holds a departure until the member announces itself again.
type Departures struct {
	ByName map[string]*Departure
}

// Add records that a peer is gone.
func (s *Departures) Add(p *Peer, now time.Duration) {
	s.ByName[p.Name] = &Departure{Announcement: p.Announcement, At: now, Unreachable: !p.HasExited, IsAwaited: true, HasStarted: !p.Starting}
}

// Recall records a member with a data directory that was running or awaited when the
// previous process of this member ended. It may have any space.
func (s *Departures) Recall(name string, now time.Duration, unreachable bool) {
	s.ByName[name] = &Departure{Stores: true, HasMany: true, At: now, Unreachable: unreachable, IsAwaited: true}
}

// IsRecalled reports whether d, which may be nil, is the result of Recall.
func (d *Departure) IsRecalled() bool { return d != nil && d.Process == 0 }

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

// GiveUp stops waiting for the members that have been gone for UnreachableTimeout.
// replicas is the number of living ones, including this member. If it is alone or
// outnumbered, it may be the one that is cut off or has returned first, and keeps
// waiting.
func (s *Departures) GiveUp(now time.Duration, replicas int) {
	missing := s.Names(func(d *Departure) bool { return d.MayRun() || d.IsAwaited && d.IsRecalled() })
	if replicas < max(2, len(missing)) {
		return
	}
	for _, d := range s.ByName {
		d.IsAwaited = d.IsAwaited && now-d.At < UnreachableTimeout
	}
}

// Names returns the sorted names of the members whose departures match.
func (s *Departures) Names(match func(*Departure) bool) (names []string) {
	for name, d := range s.ByName {
		if match(d) {
			names = append(names, name)
		}
	}
	slices.Sort(names)
	return names
}

// NewDepartures returns an empty set of departures.
func NewDepartures() Departures { return Departures{ByName: make(map[string]*Departure)} }
