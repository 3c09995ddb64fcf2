package shards

import (
	"fmt"
	"slices"
	"testing"
	"time"
)

// poison makes a shard crash each process on which it has run for a time. The
// process restarts after another. It returns the times of the crashes.
func (w *world) poison(shard int, delay, restart time.Duration) *[]time.Duration {
	crashes := new([]time.Duration)
	w.onStart = func(m *member, s Start) {
		if s.Shard != shard {
			return
		}
		w.after(delay, func() {
			if !m.gone && m.jobs[shard] == s.Epoch {
				*crashes = append(*crashes, w.now)
				w.crash(m, w.upTo(70*ms))
				w.after(restart, func() { w.start(m.Name, 0) })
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
		restart := []time.Duration{10 * time.Second, time.Second}[w.rand.IntN(2)] // in a second, it takes the shard back first
		crashes := w.poison(bad, delay, restart)
		for range 3000 {
			w.sleep(100 * ms)
			if down := size + len(voters) - len(w.members); down > 3 {
				t.Fatalf("seed %d: %d of %d members are down after the crashes at %v", seed, down, size, *crashes)
			}
		}
		if n := len(*crashes); n < 6 || n > 10 || (*crashes)[n-1]-(*crashes)[n-2] < time.Minute {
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

// The shards of a member that crashes for a reason of its own do not wait ever
// longer.
func TestMemberThatCrashesByItself(t *testing.T) {
	var pauses []time.Duration // the longest of each history
	for seed := range min(seeds(), 60) {
		var voters []string
		if seed%4 == 3 {
			voters = []string{"g0", "g1", "g2"}
		}
		w := newStatefulWorld(seed, 32, 3+int(seed%3), len(voters), voters...)
		w.loss = 0.02
		life, down := time.Second+w.upTo(8*time.Second), 100*ms+w.upTo(5*time.Second)
		for w.now < 5*time.Minute {
			w.crash(w.byName["n0"], w.upTo(70*ms))
			w.sleep(down)
			w.start("n0", 0)
			w.sleep(life)
		}
		w.sleep(maxCrashWait)
		if err := w.checkAlways(); err != nil {
			t.Fatalf("seed %d: n0 lives for %v and is down for %v: %v", seed, life, down, err)
		}
		pauses = append(pauses, slices.Max(w.gaps))
	}
	if slices.Sort(pauses); pauses[len(pauses)*3/4] > time.Minute {
		t.Errorf("in five minutes of crashes, shards pause for up to %v", pauses)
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
