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
	return playSeedsWhile(t, n, func(*summary) bool { return false }, planOf, script)
}

// playSeedsWhile is playSeeds, but adds seeds as longtest.ForEachSeedWhile does.
func playSeedsWhile(t *testing.T, n int, isInDoubt func(*summary) bool, planOf func(seed uint64) plan, script func(*history)) *summary {
	all := newSummary()
	playSeed := func(t *testing.T, seed uint64) { play(t, seed, planOf(seed), script, all) }
	n = cmp.Or(*numHistories, n)
	if *firstHistory == 0 {
		longtest.ForEachSeedWhile(t, n, func() bool { return isInDoubt(all) }, playSeed)
	} else {
		for seed := *firstHistory; seed < *firstHistory+uint64(n); seed++ {
			t.Run(fmt.Sprint("seed ", seed), func(t *testing.T) { playSeed(t, seed) })
		}
	}
	t.Log(all)
	return all
}

func TestRandomRollouts(t *testing.T) {
	if *numHistories == 0 {
		longtest.Require(t)
	}
	t.Parallel()
	for _, test := range []struct {
		name      string
		store     storeKind
		bootstrap bootstrap
		histories int
		excused   float64 // percentage of them that usually need any exception
	}{
		{"delegate", delegateStore, bootstrap{}, longtest.Runs(2, 90), 11},
		{"map", clusterMap, bootstrap{}, longtest.Runs(1, 15), 18},
		{"delegate that may start empty", delegateStore, bootstrap{mayStartEmpty: true}, longtest.Runs(1, 40), 11},
		{"map that may start empty", clusterMap, bootstrap{mayStartEmpty: true}, longtest.Runs(1, 5), 18},
		{"strict delegate", delegateStore, bootstrap{strict: true}, longtest.Runs(2, 80), 3},
		{"strict map", clusterMap, bootstrap{strict: true}, longtest.Runs(1, 15), 4},
	} {
		t.Run(test.name, func(t *testing.T) {
			t.Parallel()
			planOf := func(seed uint64) plan { return drawPlan(seed, test.store, test.bootstrap) }
			usual := longtest.Allowance{Reason: "any exception", Percent: test.excused}
			isInDoubt := func(s *summary) bool { return usual.IsInDoubt(len(s.excused), s.histories) }
			playSeedsWhile(t, test.histories, isInDoubt, planOf, (*history).deployAndChange).checkShares(t, usual)
		})
	}
}
