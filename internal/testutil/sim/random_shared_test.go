package sim

import (
	"sync"
	"testing"
	"time"

	"github.com/memberlist/memberlist/internal/testutil/longtest"
)

// TestSwarm runs random clusters with shared data, and checks the invariants.
// See SharedDataRun.
func TestSwarm(t *testing.T) {
	if *onlySeed != 0 {
		out, err := SharedDataRun(*onlySeed)
		t.Logf("%+v\nfaults: %v", out, &out.Faults)
		must(t, err)
		return
	}
	runs := seeds(4, 500)
	if longtest.Race() { // the race detector makes runs slow, and finds nothing in them
		runs = min(runs, 8)
	}
	var mu sync.Mutex
	var faults Counts
	begun := time.Now()
	forEachSeed(*firstSeed, runs, func(seed uint64) {
		out, err := SharedDataRun(seed)
		if err != nil {
			t.Error(err)
		}
		mu.Lock()
		defer mu.Unlock()
		for f, n := range out.Faults {
			faults[f] += n
		}
	})
	t.Logf("%d seeds in %v; faults: %v", runs, time.Since(begun), &faults)
}

// TestSharedRunIsReproducible checks that the same seed gives the same run.
func TestSharedRunIsReproducible(t *testing.T) {
	for seed := firstSharedSeed; seed < firstSharedSeed+longtest.Pick[uint64](1, 5); seed++ {
		first, _ := SharedDataRun(seed)
		if again, _ := SharedDataRun(seed); again != first {
			t.Errorf("seed %d gave %+v, and then %+v", seed, first, again)
		}
	}
}
