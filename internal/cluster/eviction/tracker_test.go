package eviction

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"github.com/memberlist/memberlist/internal/cluster/format"
)

const (
	maxBytes  = 3600
	interval  = 10 * time.Second
	detection = 15 * time.Second
	// minAge is the age below which no tombstone is evicted.
	minAge = deliveryTime + detection
)

// steadyStore has tombstones of one byte, which were written at a steady rate
// from oldest until now.
type steadyStore struct {
	live        int
	every       time.Duration
	oldest, now time.Duration
}

func (s *steadyStore) Used() int           { return s.live + s.TombstoneBytes() }
func (s *steadyStore) TombstoneBytes() int { return s.Evictable(s.now) }

func (s *steadyStore) Evictable(limit time.Duration) int {
	return int(max(0, min(limit, s.now)-s.oldest) / s.every)
}

func (s *steadyStore) DeleteRate(_, _ time.Duration) float64 { return 1 / s.every.Seconds() }

func (s *steadyStore) HorizonFor(bytes int, limit time.Duration) (time.Duration, bool) {
	return min(s.oldest+time.Duration(bytes)*s.every, limit), s.Evictable(limit) > 0
}

// fullStore returns a store that has just filled up with an hour of tombstones.
func fullStore() *steadyStore { return &steadyStore{every: time.Second, now: time.Hour} }

func newTracker(s Store) *Tracker {
	return NewTracker(Options{
		Store: s, MaxBytes: maxBytes, TombstoneTTL: 24 * time.Hour,
		DetectionTime: detection, DepartureError: time.Minute, Interval: interval,
	})
}

func absentSince(since time.Duration) Listing { return Listing{Presence: Absent, Since: since} }

// wantSafeUntil checks the latest horizon that a tracker would choose.
func wantSafeUntil(t *testing.T, tracker *Tracker, now, since time.Duration) {
	t.Helper()
	if got := tracker.limit(now) + minAge; got != since {
		t.Errorf("at %v, all members count as having the deletions until %v, want %v", now, got, since)
	}
}

func TestHorizonFor(t *testing.T) {
	s := fullStore()
	tracker := newTracker(s)
	if got, ok := tracker.HorizonFor(10, s.now); !ok || s.Evictable(got) != 10+maxBytes/parts {
		t.Errorf("for 10 bytes, %d are evicted", s.Evictable(got))
	}
	if got, _ := tracker.HorizonFor(maxBytes, s.now); got != s.now-minAge {
		t.Errorf("tombstones are evicted at an age of %v", s.now-got)
	}
	if _, ok := tracker.HorizonFor(maxBytes+1, s.now); ok {
		t.Error("tombstones are evicted for a value that cannot fit")
	}
	tracker.Update("a", absentSince(minAge), s.now)
	if _, ok := tracker.HorizonFor(10, s.now); ok {
		t.Error("tombstones are evicted that an absent member may lack")
	}
}

func TestHorizonPastAHoldIsNotFollowed(t *testing.T) {
	const departure, now = 30 * time.Minute, time.Hour
	tracker := newTracker(fullStore())
	tracker.Update("a", absentSince(departure), now)
	if !tracker.MayFollow(departure+tracker.DepartureError-minAge, now) {
		t.Error("the horizon of a member that has learned of the departure later is refused")
	}
	if tracker.MayFollow(departure, now) {
		t.Error("a horizon is followed that evicts what the absent member may lack")
	}
}

func TestEndOfAnAbsence(t *testing.T) {
	const departure = time.Hour
	for name, test := range map[string]struct {
		absence time.Duration
		then    Presence
		lasts   time.Duration
	}{
		"restart":                  {time.Second, Present, minCatchUp},
		"short partition":          {time.Minute, Present, time.Minute},
		"long partition":           {time.Hour, Present, maxCatchUp},
		"exit, with copies around": {time.Hour, Gone, maxCatchUp},
		"removal":                  {time.Hour, Removed, 0},
	} {
		t.Run(name, func(t *testing.T) {
			tracker, now := newTracker(fullStore()), departure+test.absence
			tracker.Update("a", absentSince(departure), departure)
			wantSafeUntil(t, tracker, now, departure)
			tracker.Update("a", Listing{Presence: test.then}, now)
			end := now + test.lasts
			if test.lasts > 0 {
				wantSafeUntil(t, tracker, end-1, departure)
			}
			wantSafeUntil(t, tracker, end, end)
		})
	}
}

// Only the witness fails to reach a member, for far longer than one note lasts.
func TestNoteIsRenewedWhileTheHoldLasts(t *testing.T) {
	const first, last = time.Hour, time.Hour + 20*time.Minute
	witness, listing, notes := newTracker(fullStore()), Listing{Presence: Present}, 0
	for now := first; now <= last; now += interval {
		witness.Missed("a", now)
		if note, ok := witness.NoteFor("a", listing, now); ok {
			listing.Note = note
			notes++
		}
		if now > first+noteTolerance {
			other := newTracker(fullStore())
			other.Update("a", listing, now)
			wantSafeUntil(t, other, now+interval, first) // the next note may come only then
		}
	}
	if most := int((last-first)/noteTolerance) + 2; notes > most {
		t.Errorf("%d notes were published, want at most %d", notes, most)
	}
	wantSafeUntil(t, witness, last+maxCatchUp, last+maxCatchUp)
}

func TestNeedlessNotes(t *testing.T) {
	const departure, now = 30 * time.Minute, time.Hour
	s := fullStore()
	tracker := newTracker(s)
	tracker.Update("a", absentSince(departure), now)
	if _, ok := tracker.NoteFor("a", absentSince(departure), now); ok {
		t.Error("a note repeats the directory")
	}
	if _, ok := tracker.NoteFor("a", absentSince(now), now); !ok {
		t.Error("no note tells of an earlier departure than the directory's")
	}
	s.oldest = departure
	if _, ok := tracker.NoteFor("a", absentSince(now), now); ok {
		t.Error("a store with room publishes a note")
	}
}

// restart returns the tracker of the next process, whose clock begins at 0.
func restart(old *Tracker, stopped time.Duration, storing ...string) *Tracker {
	saved, next := old.Save(storing), newTracker(old.Store)
	next.Restore(&saved, stopped, 0)
	for _, h := range saved.Holders {
		since, _ := next.Recalled(h.Name)
		next.Update(h.Name, absentSince(since), 0)
	}
	return next
}

func TestRestart(t *testing.T) {
	const stopped = time.Hour
	old := newTracker(fullStore())
	old.Evicted(stopped - 30*time.Minute)
	old.Update("absent", absentSince(stopped-10*time.Minute), stopped)
	old.Missed("diskless", stopped)

	next := restart(old, stopped, "listed")
	if got := next.Holders(0); !slices.Equal(got, []string{"absent", "listed"}) || next.Retention(0) != 30*time.Minute {
		t.Errorf("the holders are %q, and the retention is %v", got, next.Retention(0))
	}
	wantSafeUntil(t, next, 0, -10*time.Minute)
	if _, ok := next.NoteFor("listed", Listing{}, time.Minute); ok {
		t.Error("a hold is published for a member that may never have been absent")
	}
	next.Update("listed", Listing{Presence: Present}, 0)
	next.Update("absent", Listing{Presence: Present}, 0)
	if got := next.Holders(0); !slices.Equal(got, []string{"absent"}) {
		t.Errorf("%q get time to catch up, want only the one that was absent", got)
	}

	outdated := restart(old, stopped, "listed")
	want := []format.Holder{{Name: "absent", Since: -10 * time.Minute, IsAbsent: true}, {Name: "listed"}}
	if got := outdated.ForgetRecalled(); !slices.Equal(got, want) || len(outdated.Holders(0)) > 0 {
		t.Errorf("%v were forgotten, and %q remain", got, outdated.Holders(0))
	}
}

// TestInvariant checks over random events that no horizon passes the time from
// which a member lacks deletions, until it has been reached for a while.
func TestInvariant(t *testing.T) {
	type member struct {
		lacksSince, caughtUpAt time.Duration
		isAbsent               bool
	}
	for seed := range uint64(100) {
		random, s := rand.New(rand.NewPCG(seed, 0)), fullStore()
		tracker, members := newTracker(s), make([]member, 3)
		for range 200 {
			s.now += time.Duration(random.IntN(60)) * time.Second
			i := random.IntN(len(members))
			m, name := &members[i], fmt.Sprint(i)
			if !m.isAbsent && m.caughtUpAt <= s.now {
				m.lacksSince = s.now
			}
			switch {
			case m.isAbsent:
				m.isAbsent = false
				tracker.Update(name, Listing{Presence: Present}, s.now)
			case random.IntN(2) == 0:
				m.isAbsent = true
				tracker.Update(name, absentSince(s.now), s.now)
			default:
				tracker.Missed(name, s.now)
			}
			m.caughtUpAt = s.now + minCatchUp
			horizon, _ := tracker.HorizonFor(maxBytes, s.now)
			for i, m := range members {
				if (m.isAbsent || m.caughtUpAt > s.now) && horizon > m.lacksSince-minAge {
					t.Fatalf("seed %d: at %v, the horizon is %v, and member %d is %+v", seed, s.now, horizon, i, m)
				}
			}
		}
	}
}

func TestObstacles(t *testing.T) {
	s := fullStore()
	tracker := newTracker(s)
	tracker.Update("lost", absentSince(s.now-10*time.Minute), s.now)
	tracker.Update("back", absentSince(s.now-10*time.Minute), s.now)
	tracker.Update("back", Listing{Presence: Present}, s.now)
	tracker.Update("restarting", absentSince(s.now), s.now)
	if absent, behind := tracker.Obstacles(s.now); fmt.Sprint(absent, behind) != "[lost] [back]" {
		t.Errorf("got %q and %q", absent, behind)
	}
}

func TestForecast(t *testing.T) {
	const departure = 48 * time.Hour
	for name, test := range map[string]struct {
		fillTime, absence time.Duration // of an empty store
		live              int
		returns           bool
		want              time.Duration // 0: no forecast
	}{
		"lost host":             {fillTime: time.Hour, absence: ordinaryAbsence, want: time.Hour - ordinaryAbsence - minAge},
		"with live entries":     {fillTime: time.Hour, absence: ordinaryAbsence, live: maxBytes / 2, want: time.Hour/2 - ordinaryAbsence - minAge},
		"restart":               {fillTime: time.Hour, absence: ordinaryAbsence - time.Second},
		"it has returned":       {fillTime: time.Hour, absence: ordinaryAbsence, returns: true},
		"few deletes":           {fillTime: 25 * time.Hour, absence: 23 * time.Hour},
		"just too many deletes": {fillTime: 20 * time.Hour, absence: time.Hour - minAge, want: 19 * time.Hour},
		"very many deletes":     {fillTime: 6 * time.Minute, absence: 2 * time.Minute, want: 4*time.Minute - minAge},
	} {
		t.Run(name, func(t *testing.T) {
			s := &steadyStore{live: test.live, every: test.fillTime / maxBytes, now: departure + test.absence}
			s.oldest = departure - minAge - 100*s.every
			tracker := newTracker(s)
			tracker.Update("a", absentSince(departure), departure)
			if test.returns {
				tracker.Update("a", Listing{Presence: Present}, s.now)
			}
			if left, ok := tracker.Forecast(s.now); ok != (test.want > 0) || ok && (left-test.want).Abs() > time.Second {
				t.Errorf("got %v, %v, want %v", left, ok, test.want)
			}
		})
	}
}
