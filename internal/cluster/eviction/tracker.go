package eviction

import (
	"time"

	"github.com/memberlist/memberlist/internal/cluster/entries"
	"github.com/memberlist/memberlist/internal/cluster/format"
)

const (
	// deliveryTime is how long a tombstone may take to reach a listed member: a
	// dozen rounds of anti-entropy. With it, a store of the default size
	// sustains about 2,400 deletions of UUIDs per second.
	deliveryTime = 2 * time.Minute
	// parts is the part of MaxBytes that one eviction frees. Each visits all
	// tombstones and costs a broadcast, but a large one forgets too much.
	parts = 16
)

// Store is the part of an entries.Store that a Tracker reads.
type Store interface {
	// Used returns the memory that counts against MaxBytes.
	Used() int
	// TombstoneBytes returns the part of Used that the tombstones of maps take.
	TombstoneBytes() int
	// Evictable returns how many bytes a horizon up to limit can free.
	Evictable(limit time.Duration) int
	// DeleteRate returns the bytes of tombstones per second, from the first one
	// after a time until now, without maps with voters and the busiest span.
	DeleteRate(after, span time.Duration) float64
	// HorizonFor returns the earliest horizon up to limit that frees so many
	// bytes, or as many as possible. ok is false if it would free none.
	HorizonFor(bytes int, limit time.Duration) (horizon time.Duration, ok bool)
}

// Options are the settings of a Tracker.
type Options struct {
	Store          Store
	MaxBytes       int
	TombstoneTTL   time.Duration
	DetectionTime  time.Duration // how long a member that has failed can still be listed
	DepartureError time.Duration // by how much two members can differ about the time of a departure
	Interval       time.Duration // between two calls of NoteFor
}

// Tracker is one member's state of eviction.
type Tracker struct {
	Options
	// horizon is the time before which tombstones were evicted, or
	// entries.Never if none were.
	horizon time.Duration
	// holds has the holds by member. Those that are over have no effect.
	holds map[string]Hold
	// recalled has the members that the previous process has saved, until
	// TakeRecalled.
	recalled map[string]format.Holder
}

// NewTracker returns a tracker without holds.
func NewTracker(o Options) *Tracker {
	return &Tracker{Options: o, horizon: entries.Never, holds: make(map[string]Hold)}
}

// limitOf returns the latest horizon that is safe for a member that may lack
// the deletions since a time.
func (t *Tracker) limitOf(since time.Duration) time.Duration { return since - t.MinAge() }

// MinAge returns how long each tombstone is kept.
func (t *Tracker) MinAge() time.Duration { return deliveryTime + t.DetectionTime }

// limit returns the latest horizon that is safe for all members.
func (t *Tracker) limit(now time.Duration) time.Duration {
	earliest := now
	for _, h := range t.holds {
		if h.Until > now {
			earliest = min(earliest, h.Since)
		}
	}
	return t.limitOf(earliest)
}

// live returns the memory of all but the tombstones.
func (t *Tracker) live() int { return t.Store.Used() - t.Store.TombstoneBytes() }

// HorizonFor returns the horizon that makes room for so many bytes, or for as
// many as is safe. ok is false if it would free none, or if the bytes do not
// even fit beside the live entries.
func (t *Tracker) HorizonFor(bytes int, now time.Duration) (horizon time.Duration, ok bool) {
	if t.live()+bytes > t.MaxBytes {
		return 0, false
	}
	excess := t.Store.Used() + bytes - t.MaxBytes
	return t.Store.HorizonFor(excess+t.MaxBytes/parts, t.limit(now))
}

// MayFollow reports whether the horizon of another member is safe. That member
// may not know of a hold that this one has.
func (t *Tracker) MayFollow(horizon, now time.Duration) bool {
	return horizon <= t.limit(now)+t.DepartureError
}

// Evicted records that the tombstones before a horizon were evicted.
func (t *Tracker) Evicted(horizon time.Duration) { t.horizon = horizon }

// Retention returns the age up to which deletions are remembered.
func (t *Tracker) Retention(now time.Duration) time.Duration {
	if t.horizon == entries.Never {
		return t.TombstoneTTL
	}
	return min(now-t.horizon, t.TombstoneTTL)
}

// MayEvictSoon reports whether holds are worth any traffic.
func (t *Tracker) MayEvictSoon() bool {
	return t.Store.Used() > t.MaxBytes/2 && t.Store.TombstoneBytes() > 0
}
