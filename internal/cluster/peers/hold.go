package peers

import (
	"maps"
	"math"
	"slices"
	"time"
)

const (
	// MaxCatchUp is the longest time that a returning member gets to receive the
	// tombstones that it has missed. It is a dozen rounds of anti-entropy, and
	// enough for a full store of the default size at 2 Mbit/s.
	MaxCatchUp = 2 * time.Minute
	// minCatchUp is that time after a single lost message. The next attempt
	// begins and fails within it.
	minCatchUp = 30 * time.Second
	// WhileAbsent is the end of the hold for an absent member.
	WhileAbsent = time.Duration(math.MaxInt64)
)

// Hold keeps the tombstones that one member may lack from being evicted.
type Hold struct {
	Since time.Duration // the member may have missed the deletions from this time on
	Until time.Duration // by then it has caught up; or WhileAbsent
}

// caughtUpAt returns the end of a hold whose member is reached from now on. A
// longer absence gets more time.
func (h Hold) caughtUpAt(now time.Duration) time.Duration {
	return now + min(max(now-h.Since, minCatchUp), MaxCatchUp)
}

// Holds has the holds by the names of their members.
type Holds map[string]Hold

// Add adds a hold, or widens the one that a member still has.
func (s Holds) Add(name string, h Hold, now time.Duration) {
	if old, ok := s[name]; ok && old.Until > now {
		h = Hold{min(h.Since, old.Since), max(h.Until, old.Until)}
	}
	s[name] = h
}

// Missed records that a listed member has missed a message.
func (s Holds) Missed(name string, now time.Duration) {
	s.Add(name, Hold{now, now + minCatchUp}, now)
	s.Add(name, Hold{now, s[name].caughtUpAt(now)}, now)
}

// EndAbsence limits the hold for an absent member to the time for catching up.
func (s Holds) EndAbsence(name string, now time.Duration) {
	if h := s[name]; h.Until == WhileAbsent {
		s[name] = Hold{h.Since, h.caughtUpAt(now)}
	}
}

// Earliest returns the time from which any member may lack deletions, or now.
func (s Holds) Earliest(now time.Duration) time.Duration {
	earliest := now
	for _, h := range s {
		if h.Until > now {
			earliest = min(earliest, h.Since)
		}
	}
	return earliest
}

// Names forgets the holds that are over, and returns the sorted names of the
// others.
func (s Holds) Names(now time.Duration) []string {
	maps.DeleteFunc(s, func(_ string, h Hold) bool { return h.Until <= now })
	return slices.Sorted(maps.Keys(s))
}
