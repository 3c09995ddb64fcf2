package longtest_test

import (
	"testing"

	"github.com/memberlist/memberlist/internal/testutil/longtest"
)

func TestAllowanceLeavesRoomForChance(t *testing.T) {
	for _, c := range []struct {
		percent    float64
		runs, most int
	}{
		{0.5, 10, 2},
		{1, 200, 9},
		{50, 14, 13},
		{50, 10_000, 5186},
	} {
		a := longtest.Allowance{Percent: c.percent}
		if a.IsExceeded(c.most, c.runs) || !a.IsExceeded(c.most+1, c.runs) {
			t.Errorf("%g %% of %d runs must allow %d, and no more", c.percent, c.runs, c.most)
		}
	}
}

// Two runs alone could exceed none of these allowances.
func TestFewRunsGoOnWhileInDoubt(t *testing.T) {
	for _, c := range []struct {
		percent float64
		every   int // one of so many runs needs the allowance, first the first
		fails   bool
	}{
		{50, 1, true},
		{50, 2, false},
		{8, 2, true},
		{8, 12, false},
		{3, 4, true},
		{3, 33, false},
	} {
		a, count, runs := longtest.Allowance{Percent: c.percent}, 0, 0
		t.Setenv(longtest.SeedEnv, "")
		longtest.ForEachSeedWhile(t, 2, func() bool { return a.IsInDoubt(count, runs) }, func(*testing.T, uint64) {
			if runs%c.every == 0 {
				count++
			}
			runs++
		})
		if a.IsExceeded(count, runs) != c.fails || a.IsInDoubt(count, runs) {
			t.Errorf("with %g %%, the test ends at %d of %d runs; want it to fail: %v", c.percent, count, runs, c.fails)
		}
	}
}
