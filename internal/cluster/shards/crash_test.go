package shards

import (
	"cmp"
	"fmt"
	"slices"
	"testing"
	"time"
)

// poison makes a shard crash each process on which it has run for a time. The
// process restarts after another. It returns the times of the crashes.
func (w *world) poison(shard int, delay, restart time.Duration) *[]time.Duration {
	return w.poisonWith(shard, delay, func(int) time.Duration { return restart })
}

// poisonWith is like poison, with a pause that depends on how often the member
// has restarted before.
func (w *world) poisonWith(shard int, delay time.Duration, pause func(restarts int) time.Duration) *[]time.Duration {
	restarts := make(map[string]int)
	crashes := new([]time.Duration)
	others := w.onStart
	w.onStart = func(m *member, s Start) {
		if s.Shard != shard {
			if others != nil {
				others(m, s)
			}
			return
		}
		w.after(delay, func() {
			if !m.gone && m.jobs[shard] == s.Epoch {
				*crashes = append(*crashes, w.now)
				w.crash(m, w.upTo(70*ms))
				w.after(pause(restarts[m.Name]), func() { w.start(m.Name, 0) })
				restarts[m.Name]++
			}
		})
	}
	owner := w.byName[w.members[0].machine.Assignment().Owner(shard)]
	w.onStart(owner, Start{shard, owner.jobs[shard]})
	return crashes
}

func TestShardThatCrashesItsProcessWaits(t *testing.T) {
	for seed := range seeds() {
		size := 5 + int(seed%6)
		var voters []string
		if seed%4 == 3 {
			voters = []string{"g0", "g1", "g2"}
		}
		w := newStatefulWorld(seed, 64, size, len(voters), voters...)
		w.loss = 0.02
		bad := w.rand.IntN(64)
		delay := []time.Duration{ms, 100 * ms, 2 * time.Second}[seed%3]
		restart := []time.Duration{10 * time.Second, delay + time.Second}[w.rand.IntN(2)] // the next owner fails before
		if voters != nil {
			restart += 11 * time.Second // it starts the shard two leases later
		}
		crashes := w.poison(bad, delay, restart)
		for range 3000 {
			w.sleep(100 * ms)
			if down := size + len(voters) - len(w.members); down > 3 {
				t.Fatalf("seed %d: %d of %d members are down after the crashes at %v", seed, down, size, *crashes)
			}
		}
		if n := len(*crashes); n < 6 || n > 14 || (*crashes)[n-1]-(*crashes)[n-2] < time.Minute {
			t.Fatalf("seed %d: crashes at %v, want ever longer waits", seed, *crashes)
		}
		w.onStart = nil
		isExact := delay < time.Second && voters == nil // otherwise a shard that has started with the bad one may still be suspect
		w.sleep(25 * time.Second)
		for shard, n := range w.running {
			if n != 1 && shard != bad && isExact {
				t.Fatalf("seed %d: the harmless shard %d still waits after %d crashes", seed, shard, len(*crashes))
			}
		}
		w.sleep(maxCrashWait * 3 / 2)
		if err := w.checkAlways(); err != nil {
			t.Fatalf("seed %d: after the repair: %v", seed, err)
		}
	}
}

// However young the members are and however fast they restart, a shard does not
// crash them all.
func TestPoisonShardLeavesMembers(t *testing.T) {
	for seed := range seeds() / 2 {
		old, young := 1+int(seed%4), 3+int(seed%3)
		w := newStatefulWorld(seed, 16, old, 0)
		for i := range young {
			w.start(fmt.Sprint("young", i), 0)
		}
		w.sleep(3*time.Second + w.upTo(10*time.Second))
		delay, restart := w.upTo(time.Second), w.upTo(3*time.Second)
		crashes := w.poison(w.rand.IntN(16), delay, restart)
		for range 6000 {
			if w.sleep(10 * ms); len(w.members) == 0 {
				t.Fatalf("seed %d: all of %d old and %d young members are down after the crashes at %v", seed, old, young, *crashes)
			}
		}
	}
}

// The first failed owner must be back within minCrashWait.
func TestPoisonShardLeavesOneOfThree(t *testing.T) {
	for supervisor, pause := range map[string]func(restarts int) time.Duration{
		"systemd": func(int) time.Duration { return 3 * time.Second },
		"Kubernetes": func(restarts int) time.Duration {
			if restarts == 0 {
				return time.Second
			}
			return time.Second + 5*time.Second<<restarts
		},
	} {
		t.Run(supervisor, func(t *testing.T) {
			for seed := range seeds() {
				w := newStatefulWorld(seed, 16, 3, 0)
				w.sleep(establishedUptime)
				delay := []time.Duration{ms, 300 * ms, 2 * time.Second, 5 * time.Second}[seed%4]
				crashes := w.poisonWith(w.rand.IntN(16), delay, pause)
				for range 3000 {
					if w.sleep(100 * ms); len(w.members) == 0 {
						t.Fatalf("seed %d: all members are down after the crashes at %v", seed, *crashes)
					}
				}
			}
		})
	}
}

// Two members that are killed in a row look like the owners of a poison shard.
func TestLastMemberRunsSuspectShardsInTheEnd(t *testing.T) {
	w := newStatefulWorld(1, 32, 3, 0)
	w.crash(w.byName["n0"], 0)
	w.sleep(time.Second)
	w.crash(w.byName["n1"], 0)
	w.sleep(minCrashWait*3/2 + 1100*ms)
	if err := w.checkAlways(); err != nil {
		t.Error(err)
	}
}

// A shard whose owner is back before the next one fails looks like a bad
// release. It costs no other member.
func TestPoisonShardReturnsToItsOwner(t *testing.T) {
	w := newStatefulWorld(1, 16, 4, 0)
	before := slices.Clone(w.members)
	w.poison(7, 2*time.Second, time.Second)
	w.sleep(time.Minute)
	if left := slices.DeleteFunc(before, func(m *member) bool { return m.gone }); len(left) != 3 {
		t.Errorf("%d of 4 members have never crashed, want 3", len(left))
	}
}

// crashLoop starts a member that crashes after about life, again and again.
func (w *world) crashLoop(name func() string, life, down time.Duration) {
	m := w.start(name(), 0)
	w.after(life+w.upTo(time.Second), func() {
		w.crash(m, w.upTo(70*ms))
		w.after(down, func() { w.crashLoop(name, life, down) })
	})
}

// names returns the names of a pod's processes.
func (w *world) names(pod string, areNew bool) func() string {
	return func() string {
		if areNew {
			return fmt.Sprint(pod, "-", w.serial)
		}
		return pod
	}
}

// delayedFor sleeps for d, and returns for how much of it some shard has waited.
func (w *world) delayedFor(d time.Duration) (delayed time.Duration) {
	const step = 100 * ms
	for range d / step {
		w.sleep(step)
		if slices.ContainsFunc(w.members, func(m *member) bool { return !m.machine.Delayed().Empty() }) {
			delayed += step
		}
	}
	return delayed
}

// eachDeployment runs f on clusters with and without voters, whose pods keep or
// change their names.
func eachDeployment(t *testing.T, f func(w *world, newNames bool) error) {
	for _, voters := range [][]string{nil, {"g0", "g1", "g2"}} {
		for _, newNames := range []bool{false, true} {
			t.Run(fmt.Sprintf("voters=%d,newNames=%v", len(voters), newNames), func(t *testing.T) {
				for seed := range seeds() / 10 {
					w := newStatefulWorld(seed, 32, 2+int(seed%4), len(voters), voters...)
					w.loss = 0.02
					if err := f(w, newNames); err != nil || w.overlaps+w.stale+w.regress > 0 {
						t.Errorf("seed %d: %v", seed, cmp.Or(err, w.checkAlways()))
					}
				}
			})
		}
	}
}

func TestBadReleaseDelaysNoShard(t *testing.T) {
	eachDeployment(t, func(w *world, newNames bool) error {
		pods, life, down := 1+w.rand.IntN(4), w.upTo(15*time.Second), 100*ms+w.upTo(8*time.Second)
		for i := range pods {
			w.after(w.upTo(5*time.Second), func() { w.crashLoop(w.names(fmt.Sprint("bad", i), newNames), life, down) })
		}
		if d := w.delayedFor(90 * time.Second); d > 0 {
			return fmt.Errorf("%d pods live for %v and are down for %v: shards wait for %v", pods, life, down, d)
		}
		return nil
	})
}

func TestRolloutByKillDelaysNoShard(t *testing.T) {
	eachDeployment(t, func(w *world, newNames bool) error {
		var delayed time.Duration
		down, pause := 200*ms+w.upTo(3*time.Second), time.Second+w.upTo(5*time.Second)
		for _, m := range view(w.members[0].alive).participants() {
			w.crash(w.byName[m.Name], w.upTo(70*ms))
			delayed += w.delayedFor(down)
			w.start(w.names(m.Name, newNames)(), 0)
			delayed += w.delayedFor(pause)
		}
		if delayed > 0 {
			return fmt.Errorf("pods are down for %v, and the next follows %v later: shards wait for %v", down, pause, delayed)
		}
		w.sleep(15 * time.Second)
		return w.check()
	})
}

// Two members are killed in a row, so some shards are suspect. The bad release
// that replaces them must not keep them so. Under new names, it does for as long
// as it happens to own such a shard whenever the wait ends.
func TestWrongSuspicionEnds(t *testing.T) {
	var histories, unlucky int // with new names
	eachDeployment(t, func(w *world, newNames bool) error {
		w.start("x", 0)
		w.start("y", 0)
		w.sleep(establishedUptime)
		for _, name := range []string{"x", "y"} {
			w.crash(w.byName[name], 0)
			w.sleep(time.Second)
		}
		life, down := time.Second+w.upTo(5*time.Second), 100*ms+w.upTo(3*time.Second)
		w.crashLoop(w.names("y", newNames), life, down)
		w.sleep(2 * time.Minute)
		stillWaits := w.delayedFor(30*time.Second) > 0
		if stillWaits && !newNames {
			return fmt.Errorf("the pod lives for %v and is down for %v: shards still wait", life, down)
		}
		if newNames {
			histories++
		}
		if stillWaits {
			unlucky++
		}
		for minutes := 0; stillWaits; minutes++ {
			if minutes == 30 {
				return fmt.Errorf("the pod lives for %v and is down for %v: shards wait for good", life, down)
			}
			stillWaits = w.delayedFor(time.Minute) > 0
		}
		return nil
	})
	if unlucky > 1+histories/10 {
		t.Errorf("with new names, shards still wait in %d of %d histories", unlucky, histories)
	}
}

// Only a shard that was started after a failure, and just before the next one,
// waits.
func TestOtherFailoversAreImmediate(t *testing.T) {
	for name, before := range map[string]func(w *world){
		"the first failure, soon after a planned move": func(w *world) {
			w.drain(w.byName["n0"], nil)
			w.sleep(time.Second)
		},
		"the second failure, after a while": func(w *world) {
			w.crash(w.byName["n0"], 0)
			w.sleep(crashWindow + time.Second)
		},
		"the second failure, after the first member is back": func(w *world) {
			w.crash(w.byName["n0"], 0)
			w.sleep(time.Second)
			w.start("n0", 0)
			w.sleep(time.Second)
		},
		"a member that is declared dead again and again": func(w *world) {
			for _, failed := range slices.Repeat([]bool{true, false}, 5) {
				for _, m := range w.members[1:] {
					w.setFailed(m, "n0", failed)
				}
				w.sleep(2 * time.Second)
			}
			w.sleep(crashWindow)
			w.overlaps = 0
		},
		"two failures at once": func(w *world) { w.crash(w.byName["n0"], 50*ms) },
		"a member that fails again and again": func(w *world) {
			for range 3 {
				w.crash(w.byName["n1"], 0)
				w.sleep(crashWindow + time.Second)
				w.start("n1", 0)
				w.sleep(2 * time.Second)
			}
		},
	} {
		for seed := range seeds() {
			w := newStatefulWorld(seed, 32, 4, 0)
			before(w)
			w.crash(w.byName["n1"], 0)
			w.sleep(500 * ms)
			if err := w.checkAlways(); err != nil {
				t.Fatalf("%s, seed %d: %v", name, seed, err)
			}
		}
	}
}

// checkInvariants checks what the fields of crashes state. The world calls it in
// all histories.
func (c *crashes) checkInvariants() error {
	var counted Set
	firstFailures := 0
	for _, e := range c.list {
		if e.Count == 1 {
			firstFailures++
		}
		if e.Shards.Empty() || e.Shards.Overlaps(counted) || e.Count < 1 || e.Count > maxCrashCount || firstFailures > 1 {
			return fmt.Errorf("the count %+v breaks an invariant of %+v", e, c.list)
		}
		counted = counted.Union(e.Shards)
	}
	if len(c.list) > maxCrashes || len(c.recentlyFailed) > maxCrashes {
		return fmt.Errorf("%d counts and %d failed members are kept", len(c.list), len(c.recentlyFailed))
	}
	for i, t := range c.tries {
		repeats := func(earlier try) bool { return earlier.by == t.by && earlier.shards.Overlaps(t.shards) }
		if t.shards.Empty() || slices.ContainsFunc(c.tries[:i], repeats) {
			return fmt.Errorf("the try %+v breaks an invariant of %+v", t, c.tries)
		}
	}
	return nil
}

// A restarted member is listed as its old process until its announcement arrives.
// That must not count as a return, nor its end as a further failure.
func TestOldAnnouncementEndsNoBackoff(t *testing.T) {
	old := Member{Name: "b", Process: 7, Count: 1, Willing: true}
	self := Member{Name: "a", Process: 1, Count: 1, Willing: true}
	for listedFor, wantBackoff := range map[time.Duration]bool{5 * ms: true, time.Second: false} {
		m := New(Time{}, Options{
			Name: "jobs", Self: "a", Process: 1, Count: 1, ProbeInterval: time.Second, MapsDigest: func(string) uint64 { return 0 },
		})
		m.SetMembers(Time{}, []Member{self})
		var shard Set
		shard.add(0)
		m.crashes.add(Crash{Shards: shard, Count: 2, Member: old.Name, Process: old.Process})
		m.SetMembers(Time{Now: 100 * ms}, []Member{self, old})
		m.SetMembers(Time{Now: 100*ms + listedFor}, []Member{self, {Name: "b", Process: 8, Count: 1, Willing: true}})
		if waits := m.Delayed().Has(0); waits != wantBackoff {
			t.Errorf("the old process is listed for %v, and the shard waits: %v", listedFor, waits)
		}
	}
}

func TestOldAnnouncementCountsNoFailure(t *testing.T) {
	const count = 8
	old := Member{Name: "b", Process: 7, Count: count, Willing: true}
	self := Member{Name: "a", Process: 1, Count: count, Willing: true}
	m := New(Time{}, Options{
		Name: "jobs", Self: "a", Process: 1, Count: count, ProbeInterval: time.Second, MapsDigest: func(string) uint64 { return 0 },
	})
	m.SetMembers(Time{}, []Member{self, old})
	tried := m.assignment.shardsOf(old.Name)
	m.crashes.noteFailure(0, process{"c", 3}, tried)
	m.crashes.noteTry(try{by: process{old.Name, old.Process}, shards: tried})
	m.SetMembers(Time{Now: 500 * ms}, []Member{self})
	m.SetMembers(Time{Now: 1500 * ms}, []Member{self, old})
	m.SetMembers(Time{Now: 1505 * ms}, []Member{self, {Name: "b", Process: 8, Count: count, Willing: true}})
	if tried.Empty() {
		t.Fatal("b has had no shard")
	}
	for shard := range tried.All {
		if got := m.CrashCount(shard); got != 2 {
			t.Errorf("two owners of shard %d have failed, and its count is %d", shard, got)
		}
	}
}
