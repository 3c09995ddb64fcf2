package sim

import (
	"cmp"
	"flag"
	"runtime"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/memberlist/memberlist/internal/testutil/longtest"
)

var (
	onlySeed  = flag.Uint64("seed", 0, "run only this seed")
	numSeeds  = flag.Int("seeds", 0, "number of random runs; 0 is the default of the test")
	firstSeed = flag.Uint64("first", 3, "first seed") // TestRandomRuns takes longer for seed 2 than for the next 20
)

// seeds returns the number of random runs of a test: the value of -seeds, or else
// that of longtest.Runs.
func seeds(brief, all int) int { return cmp.Or(*numSeeds, longtest.Runs(brief, all)) }

// TestRandomRuns runs random clusters with faults, and checks the invariants.
// See RandomRun.
func TestRandomRuns(t *testing.T) {
	if *onlySeed != 0 {
		out, err := RandomRun(*onlySeed)
		t.Logf("%+v\nfaults: %v", out, &out.Faults)
		must(t, err)
		return
	}
	runs := seeds(5, 200)
	if longtest.Race() { // the race detector makes runs slow, and finds nothing in them
		runs = min(runs, 16)
	}
	begun := time.Now()
	var sum struct {
		sync.Mutex
		steps, processes int
		faults           Counts
		virtual          time.Duration
		worst            float64 // longest time until all nodes agreed or detected a crash, as a fraction of its limit
	}
	forEachSeed(*firstSeed, runs, func(seed uint64) {
		out, err := RandomRun(seed)
		if err != nil {
			t.Error(err)
		}
		sum.Lock()
		defer sum.Unlock()
		sum.steps += out.Steps
		sum.processes += out.Processes
		sum.virtual += out.Virtual
		if err == nil { // a failed run may have ended before Bound was set
			sum.worst = max(sum.worst, float64(out.Agreed)/float64(out.Bound), float64(out.Found)/float64(out.Bound))
		}
		for f, n := range out.Faults {
			sum.faults[f] += n
		}
	})
	t.Logf("%d seeds, %d processes, %d steps in %v of virtual time; %v", runs, sum.processes, sum.steps, sum.virtual, time.Since(begun))
	t.Logf("the slowest run took %.0f %% of its limit; faults: %v", 100*sum.worst, &sum.faults)
}

// TestProbeDuringVerification repeats runs in which the invariant checker once
// reported a violation by mistake. A node had pinged the same member twice: in
// a regular probe, and to verify the suspicion of another node. The checker
// confused the two results.
func TestProbeDuringVerification(t *testing.T) {
	for _, seed := range []uint64{30944, 31372, 31457, 31567, 202934}[:longtest.Pick(1, 5)] {
		if _, err := RandomRun(seed); err != nil {
			t.Error(err)
		}
	}
}

// TestSameSeedInParallel checks that simulations that run in parallel do not
// affect each other: each seed must give the same run as when it runs alone.
func TestSameSeedInParallel(t *testing.T) {
	alone := make([]Outcome, longtest.Pick(1, 8))
	previous := runtime.GOMAXPROCS(1)
	for i := range alone {
		alone[i], _ = RandomRun(*firstSeed + uint64(i))
	}
	runtime.GOMAXPROCS(8)
	defer runtime.GOMAXPROCS(previous)
	forEachSeed(*firstSeed, len(alone), func(seed uint64) {
		if out, _ := RandomRun(seed); out != alone[seed-*firstSeed] {
			t.Errorf("seed %d gave %+v, and before %+v", seed, out, alone[seed-*firstSeed])
		}
	})
}

// TestCheckerDoesNotChangeRun checks that a run is the same with and without
// the checker.
func TestCheckerDoesNotChangeRun(t *testing.T) {
	var hashes [2]uint64
	for i := range hashes {
		net := lan()
		net.Loss, net.Break = 0.2, 0.2
		s := New(Options{Seed: 9, Settings: LAN(), Network: net, CheckInvariants: i == 1})
		s.Bootstrap(20, time.Second)
		must(t, s.RunUntil(time.Minute))
		hashes[i] = s.Hash()
	}
	if hashes[0] != hashes[1] {
		t.Errorf("without the checker %x, with it %x", hashes[0], hashes[1])
	}
}

// forEachSeed calls f for n consecutive seeds, beginning with firstSeed. The
// calls run in parallel on all processors.
func forEachSeed(firstSeed uint64, n int, f func(seed uint64)) {
	var next atomic.Uint64
	var all sync.WaitGroup
	for range runtime.GOMAXPROCS(0) {
		all.Go(func() {
			for i := next.Add(1); i <= uint64(n); i = next.Add(1) {
				f(firstSeed + i - 1)
			}
		})
	}
	all.Wait()
}
