package peers

import "time"

// Fate is what is known about a member that is gone. It only grows, until the
// member returns.
type Fate uint8

// The fates:
//
//	           key rotation waits   may have data   blocks eviction
//	Failed     yes                  yes             yes
//	Exited     yes                  no              no
//	Dismissed  no                   yes             yes
//	Removed    no                   yes             no
//	Closed     no                   no              no
const (
	Failed    Fate = iota // it may still run, or restart from its data directory
	Exited                // its process has ended, and had no data directory
	Dismissed             // it is not expected back, but may have a data directory
	Removed               // the application has given up its data
	Closed                // it has exited, and is not expected back
)

// IsExpected reports whether the member may restart with old encryption keys.
func (f Fate) IsExpected() bool { return f < Dismissed }

// MayHaveData reports whether the member's replica may still exist.
func (f Fate) MayHaveData() bool { return f != Exited && f != Closed }

// And returns the fate of a member of which both f and other are known.
func (f Fate) And(other Fate) Fate {
	if min(f, other) == Exited && !max(f, other).IsExpected() {
		return Closed
	}
	return max(f, other)
}

// marks are added to the lifetime of a member's tombstone in the directory,
// which is otherwise a whole number of seconds. A tombstone has no other field
// for them. The fraction is 1 ms for the fates after which no member is expected.
var marks = [...]time.Duration{
	Failed:    0,
	Exited:    2 * time.Millisecond,
	Dismissed: time.Millisecond,
	Removed:   time.Millisecond - time.Second,
	Closed:    time.Millisecond - 2*time.Second,
}

// Mark returns a lifetime of about ttl that encodes f.
func (f Fate) Mark(ttl time.Duration) time.Duration { return ttl.Truncate(time.Second) + marks[f] }

// MarkedFate is the reverse of Mark. If the writer had another ttl, only the
// fraction counts, which errs toward keeping tombstones.
func MarkedFate(marked, ttl time.Duration) Fate {
	for f := range Fate(len(marks)) {
		if f.Mark(ttl) == marked {
			return f
		}
	}
	if marked%time.Second == marks[Dismissed] {
		return Dismissed
	}
	return Failed
}
