package shards

// The histories in this file have one fault at a time. They check what it may
// cost the other members and the state of the shards.

import (
	"fmt"
	"slices"
	"testing"
	"time"
)

// newStatefulWorld returns a running cluster of participants n0, n1, … and
// observers g0, g1, …, whose shards write to maps.
func newStatefulWorld(seed uint64, count, participants, observers int, voters ...string) *world {
	w := newWorld(seed, count)
	w.hasState, w.voters = true, voters
	for i := range observers {
		w.start(fmt.Sprint("g", i), 0, asObserver)
	}
	w.startAll(participants)
	w.sleep(10 * time.Second)
	return w
}

// isolate cuts a member off for a time.
func (w *world) isolate(m *member, d time.Duration) {
	w.partition(func(other *member) bool { return other == m })
	w.sleep(d)
	w.heal()
}

// badDay lets a random participant crash, pause, be cut off or drain, just after
// all members have written. It returns that participant.
func (w *world) badDay() (victim *member, fault string) {
	for victim == nil || victim.Observer {
		victim = w.pick()
	}
	for _, m := range w.members {
		w.sync(m)
	}
	restart := func() { w.after(w.upTo(5*time.Second), func() { w.start(victim.Name, 0) }) }
	switch w.rand.IntN(6) {
	case 0:
		fault = "a crash"
		w.crash(victim, w.upTo(100*ms))
		restart()
	case 1:
		fault = "a crash in a drain"
		w.drain(victim, nil)
		w.sleep(w.upTo(60 * ms))
		w.crash(victim, w.upTo(100*ms))
		restart()
	case 2:
		fault = "a pause"
		w.pause(victim, w.upTo(10*time.Second))
	case 3:
		fault = "a pulled cable"
		w.isolate(victim, w.upTo(30*time.Second))
	case 4:
		fault = "a crash after a move" // the previous owners still hold the shards
		for _, unhealthy := range []bool{true, false} {
			victim.Health.Unhealthy = unhealthy
			w.announce(victim)
			w.sleep(time.Second)
		}
		w.sync(victim)
		w.crash(victim, w.upTo(100*ms))
		restart()
	default:
		fault = "a drain"
		w.drain(victim, restart)
	}
	return victim, fault
}

func TestBadDays(t *testing.T) {
	for seed := range 2 * seeds() {
		var voters []string
		if seed%2 == 1 {
			voters = []string{"n0", "n1", "n2"}
		}
		w := newStatefulWorld(seed, []int{1, 8, 32}[seed%3], 3+int(seed%5), int(seed/2%3), voters...)
		w.loss = 0.02
		for range 6 {
			w.losers, w.storedTwice, w.stale, w.overlaps = nil, nil, 0, 0
			victim, fault := w.badDay()
			w.sleep(40 * time.Second)
			mayRunTwice := voters == nil && fault == "a pulled cable"
			if err := w.check(); err != nil || w.overlaps > 0 && !mayRunTwice {
				t.Fatalf("seed %d, %s of %s: %d shards ran twice: %v", seed, fault, victim.Name, w.overlaps, err)
			}
			if w.stale > 0 && !mayRunTwice {
				t.Fatalf("seed %d, %s of %s: %d shards start without a confirmed change", seed, fault, victim.Name, w.stale)
			}
			if i := slices.IndexFunc(w.losers, func(m *member) bool { return m != victim }); i >= 0 {
				t.Fatalf("seed %d, %s of %s: %s loses shards", seed, fault, victim.Name, w.losers[i].Name)
			}
			if slices.Contains(w.storedTwice, victim) {
				t.Fatalf("seed %d, %s of %s: it stores shards that run elsewhere", seed, fault, victim.Name)
			}
		}
	}
}

// A failover without missing changes takes one round, as if there were no maps.
func TestFetchRunsBesideTheRound(t *testing.T) {
	gaps := make(map[bool]time.Duration)
	for seed := range seeds() {
		for _, hasState := range []bool{false, true} {
			w := newStatefulWorld(seed, 1, 5, 0)
			w.hasState = hasState
			owner := w.byName[w.members[0].machine.Assignment().Owner(0)]
			w.kill(owner)
			for _, m := range w.members {
				w.setFailed(m, owner.Name, true)
			}
			w.sleep(time.Second)
			gaps[hasState] += w.gaps[len(w.gaps)-1]
		}
	}
	if gaps[true] > gaps[false]*11/10 {
		t.Errorf("the failovers take %v with maps, and %v without", gaps[true], gaps[false])
	}
}

// When the sides of a partition meet, the smaller one loses its copies, however
// the members have changed meanwhile.
func TestSmallerSideLoses(t *testing.T) {
	for seed := range seeds() {
		size := 3 + int(seed%6)
		w := newStatefulWorld(seed, 32, size, 0)
		w.loss = 0.02
		minority := slices.Clone(w.members[:1+w.rand.IntN((size-1)/2)])
		w.partition(func(m *member) bool { return slices.Contains(minority, m) })
		w.sleep(15 * time.Second)
		if m := w.members[size-1]; seed%2 == 0 { // so the larger side has newer copies, too
			m.Health.Unhealthy = true
			w.announce(m)
		}
		w.sleep(15 * time.Second)
		w.storedTwice = nil
		w.heal()
		w.sleep(10 * time.Second)
		if err := w.check(); err != nil || len(w.storedTwice) > 0 {
			t.Fatalf("seed %d: %d shards store their state while they run elsewhere: %v", seed, len(w.storedTwice), err)
		}
		if i := slices.IndexFunc(w.losers, func(m *member) bool { return !slices.Contains(minority, m) }); i >= 0 {
			t.Fatalf("seed %d: %s loses shards to %d of %d members", seed, w.losers[i].Name, len(minority), size)
		}
	}
}

func TestWhichCopyStays(t *testing.T) {
	for _, tc := range []struct {
		name         string
		newer, older Side
		total        int
		newerStays   bool
	}{
		{"the newer one was alone", Side{1, 1}, Side{4, 4}, 5, false},
		{"the older one was alone", Side{4, 4}, Side{1, 1}, 5, true},
		{"the older one was alone, and has not noticed", Side{4, 4}, Side{5, 5}, 5, true},
		{"the newer one was alone, and nobody else has noticed", Side{1, 1}, Side{5, 5}, 5, false},
		{"equal sides", Side{1, 1}, Side{1, 1}, 2, false},
		{"equal sides, and the older one has not noticed", Side{1, 1}, Side{2, 2}, 2, false},
		{"the older one was without the observer, and has not noticed", Side{1, 2}, Side{2, 3}, 2, true},
		{"observers break a tie", Side{1, 2}, Side{1, 1}, 2, true},
		{"the older one was paused", Side{1, 1}, Side{}, 2, true},
	} {
		newer, older := instance{"a", 2, tc.newer}, instance{"b", 1, tc.older}
		if newer.outlives(older, tc.total) != tc.newerStays || older.outlives(newer, tc.total) == tc.newerStays {
			t.Errorf("%s: want that the newer copy stays (%v), and that both members agree", tc.name, tc.newerStays)
		}
	}
}

func TestPauseKeepsShardsThatNobodyElseCanHaveRun(t *testing.T) {
	for _, tc := range []struct {
		name                    string
		participants, observers int
		voters                  []string
		pause                   time.Duration
		joins, keeps            bool
	}{
		{"the only member", 1, 0, nil, time.Hour, false, true},
		{"the only participant", 1, 2, nil, time.Minute, false, true},
		{"the only voter", 1, 1, []string{"n0"}, time.Minute, false, true},
		{"within the lease", 3, 0, []string{"n0", "n1", "n2"}, 3500 * ms, false, true},
		{"beyond the lease", 3, 0, []string{"n0", "n1", "n2"}, 6 * time.Second, false, false},
		{"a participant joins meanwhile", 1, 1, nil, time.Minute, true, false},
	} {
		t.Run(tc.name, func(t *testing.T) {
			w := newStatefulWorld(1, 8, tc.participants, tc.observers, tc.voters...)
			m := w.byName["n0"]
			w.pause(m, tc.pause)
			if tc.joins { // through the observer, so m hears of it late
				observer := w.byName["g0"]
				w.setFailed(observer, "n0", true)
				w.start("new", 0, func(m *member) { m.failed["n0"] = true })
				m.failed["new"] = true
				w.after(tc.pause+time.Second, w.heal)
			}
			w.sleep(tc.pause + 500*ms)
			admits := !m.machine.InDoubt() && !slices.Contains(w.losers, m)
			w.sleep(15 * time.Second)
			if keeps := !slices.Contains(w.losers, m); keeps != tc.keeps || admits != tc.keeps {
				t.Errorf("it admits requests: %v; it keeps its shards: %v", admits, keeps)
			}
			if err := w.check(); err != nil {
				t.Error(err)
			}
		})
	}
}

// A failover concerns a later Drain only until the shards have moved again.
func TestTakeoverIsForgotten(t *testing.T) {
	taken := func(w *world) (shards Set) {
		for _, m := range w.members {
			shards = shards.Union(m.machine.TakenFrom("n0"))
		}
		return shards
	}
	for name, returns := range map[string]func(*world){
		"it is back":       (*world).heal,
		"it has restarted": func(w *world) { w.kill(w.byName["n0"]); w.heal(); w.start("n0", 0) },
	} {
		w := newStatefulWorld(1, 8, 3, 0)
		own := w.byName["n0"].machine.own
		w.partition(func(m *member) bool { return m.Name == "n0" })
		w.sleep(30 * time.Second)
		if got := taken(w); !slices.Equal(got, own) {
			t.Errorf("%s: the others have taken %v, want %v", name, got, own)
		}
		returns(w)
		w.sleep(30 * time.Second)
		if got := taken(w); !got.Empty() {
			t.Errorf("%s: %v still count as taken", name, got)
		}
	}
}
