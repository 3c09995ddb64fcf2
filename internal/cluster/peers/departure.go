package peers

import (
	"cmp"
	"maps"
	"slices"
	"time"

	"github.com/memberlist/memberlist/internal/cluster/format"
)

const (
	// UnreachableTimeout is how long a member that has failed counts as running,
	// and how long the others get to copy its late maps. It outlasts a job or a
	// reboot, but lets a cluster that has lost a host work again without an operator.
	UnreachableTimeout = 5 * time.Minute
	// maxDepartures limits the memory for members that never return. It is
	// higher than the size of the largest cluster that is supported.
	maxDepartures = 8192
	// recalledProcess is Departure.Process after Recall. Real processes have odd numbers.
	recalledProcess = 2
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
	// IsOverdue is true if it has been gone for too long to count as running.
	IsOverdue bool
	// CopiedAt is when the other holders of its late maps have had enough time to
	// copy them, unless they were missing, too.
	CopiedAt time.Duration
	Pending  Fate // what the directory does not show yet; Failed if nothing
	// HasStarted is true if this process has seen it after the end of its start.
	HasStarted bool

	reachedAt time.Duration // a time at which it was certainly on this member's side
	survivors int           // the replicas that remained without it, including this member
}

// MayRun reports whether the member counts as running on the other side of a
// partition.
func (d *Departure) MayRun() bool { return d.IsAwaited && d.Unreachable && !d.IsOverdue }

// MayReturn reports whether the member counts as having its data, in memory or in
// a data directory.
func (d *Departure) MayReturn() bool { return d.IsAwaited && (d.Unreachable || d.Stores) }

// Departures holds a departure until the member announces itself again.
type Departures struct {
	ByName map[string]*Departure

	detectionTime time.Duration
}

// Add records that a peer is gone. survivors is the number of the remaining
// replicas, including this member.
func (s *Departures) Add(p *Peer, now time.Duration, survivors int) {
	s.ByName[p.Name] = &Departure{
		Announcement: p.Announcement, At: now, CopiedAt: now + UnreachableTimeout,
		Unreachable: !p.HasExited, IsAwaited: true, HasStarted: !p.Starting,
		// After a cut in one direction, its messages arrive until it notices that.
		reachedAt: max(p.JoinedAt, p.AnsweredAt-s.detectionTime), survivors: survivors,
	}
}

// Recall records a member that was running or awaited when the previous process of
// this member ended, and returns its departure. It may have any space.
func (s *Departures) Recall(name string, now time.Duration) *Departure {
	if s.ByName[name] == nil {
		s.ByName[name] = &Departure{Process: recalledProcess, HasMany: true, At: now, CopiedAt: now + UnreachableTimeout, IsAwaited: true}
	}
	return s.ByName[name]
}

// Return removes the departure of a member that is back. The late maps that it
// shares with members that are still missing can only be copied now.
func (s *Departures) Return(name string, now time.Duration) {
	returned := s.ByName[name]
	if returned == nil {
		return
	}
	delete(s.ByName, name)
	for _, d := range s.ByName {
		if d.mayShareLastCopies(returned) {
			d.CopiedAt = now + UnreachableTimeout
		}
	}
}

// IsRecalled reports whether d, which may be nil, is the result of Recall.
func (d *Departure) IsRecalled() bool { return d != nil && d.Process == recalledProcess }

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

// NewDepartures returns an empty set of departures. detectionTime is the longest
// usual time from a failure to its departure.
func NewDepartures(detectionTime time.Duration) Departures {
	return Departures{ByName: make(map[string]*Departure), detectionTime: detectionTime}
}
