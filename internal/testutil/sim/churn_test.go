package sim

import (
	"cmp"
	"slices"
	"sync"
	"testing"

	"github.com/memberlist/memberlist/internal/testutil/churn"
	"github.com/memberlist/memberlist/internal/testutil/longtest"
)

// TestChurn checks that after random histories each member lists exactly the
// living members that it can reach. See ChurnRun. To run 20,000 histories:
//
//	go test ./internal/testutil/sim -run TestChurn -seeds 20000 -timeout 2h
func TestChurn(t *testing.T) {
	if *onlySeed != 0 {
		out, err := ChurnRun(*onlySeed)
		t.Logf("%v\nsettled after %v, the limit is %v", out.History, out.Settled, out.Bound)
		must(t, err)
		return
	}
	runs := seeds(30, 3000)
	var mutex sync.Mutex
	var outcomes []ChurnOutcome
	failed := 0
	forEachSeed(*firstSeed, runs, func(seed uint64) {
		out, err := ChurnRun(seed)
		mutex.Lock()
		defer mutex.Unlock()
		if err != nil {
			failed++
			t.Error(err)
			return
		}
		outcomes = append(outcomes, out)
	})
	slices.SortFunc(outcomes, func(a, b ChurnOutcome) int {
		return cmp.Compare(float64(a.Settled)/float64(a.Bound), float64(b.Settled)/float64(b.Bound))
	})
	t.Logf("seeds %d to %d: %d failed", *firstSeed, *firstSeed+uint64(runs)-1, failed)
	for _, o := range outcomes[max(0, len(outcomes)-10):] {
		t.Logf("seed %d: %.1f s of %v: %v", o.Seed, o.Settled.Seconds(), o.Bound, o.History)
	}
}

// Many members leave at the same time, and their processes end when Leave
// returns. The others must not have to detect this as a failure.
func TestSimultaneousLeaves(t *testing.T) {
	for _, size := range longtest.Pick([]int{2, 5, 11, churn.MaxSize}, []int{2, 5, 11, 31, churn.MaxSize}) {
		for _, stay := range []int{1, 2, 3, size / 2} {
			if stay < 1 || stay >= size {
				continue
			}
			for seed := range uint64(seeds(1, 50)) {
				took, err := AgreementTime(seed, churn.Leave, size, size-stay)
				must(t, err)
				if most := 5 * LAN().GossipInterval; took > most {
					t.Errorf("seed %d: %d of %d stay, and agree after %v, want %v at most", seed, stay, size, took, most)
				}
			}
		}
	}
}
