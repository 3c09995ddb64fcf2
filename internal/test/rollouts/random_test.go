package rollouts

import (
	"cmp"
	"flag"
	"fmt"
	"testing"

	"github.com/memberlist/memberlist/internal/testutil/longtest"
)

var (
	numHistories = flag.Int("histories", 0, "number of histories in each test; 0 means its default")
	firstHistory = flag.Uint64("first", 0, "seed of the first history, which the next numbers follow; 0 means those of package longtest")
)

// playSeeds runs a script for the plans of n seeds, unless the flags select
// others, and logs their summary.
func playSeeds(t *testing.T, n int, planOf func(seed uint64) plan, script func(*history)) *summary {
	all := newSummary()
	playSeed := func(t *testing.T, seed uint64) { play(t, seed, planOf(seed), script, all) }
	n = cmp.Or(*numHistories, n)
	if *firstHistory == 0 {
		longtest.ForEachSeed(t, n, playSeed)
	} else {
		for seed := *firstHistory; seed < *firstHistory+uint64(n); seed++ {
			t.Run(fmt.Sprint("seed ", seed), func(t *testing.T) { playSeed(t, seed) })
		}
	}
	t.Log(all)
	return all
}

func TestRandomRollouts(t *testing.T) {
	t.Parallel()
	for _, test := range []struct {
		name      string
		store     storeKind
		strict    bool
		histories int
	}{
		{"delegate", delegateStore, false, longtest.Runs(10, 130)},
		{"map", clusterMap, false, longtest.Runs(3, 20)},
		{"strict delegate", delegateStore, true, longtest.Runs(7, 80)},
		{"strict map", clusterMap, true, longtest.Runs(2, 15)},
	} {
		t.Run(test.name, func(t *testing.T) {
			t.Parallel()
			planOf := func(seed uint64) plan { return drawPlan(seed, test.store, test.strict) }
			playSeeds(t, test.histories, planOf, (*history).deployAndChange).checkShares(t)
		})
	}
}
