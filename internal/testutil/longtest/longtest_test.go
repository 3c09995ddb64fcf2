package longtest_test

import (
	"slices"
	"testing"

	"github.com/memberlist/memberlist/internal/testutil/longtest"
)

func TestPickLongTests(t *testing.T) {
	for value, want := range map[string]int{"": 1, "1": 2} {
		t.Setenv(longtest.Env, value)
		if got := longtest.Pick(1, 2); got != want {
			t.Errorf("Pick(1, 2) with %s=%q is %d, want %d", longtest.Env, value, got, want)
		}
	}
}

func TestOnlyExploringHasAllRuns(t *testing.T) {
	for _, c := range []struct {
		long, explore    string
		brief, all, want int
	}{
		{"", "", 2, 100, 2},
		{"", "monday", 2, 100, 2},
		{"1", "", 2, 100, 5},
		{"1", "", 30, 100, 30},
		{"1", "", 0, 1, 1},
		{"1", "monday", 2, 100, 100},
	} {
		t.Setenv(longtest.Env, c.long)
		t.Setenv(longtest.ExploreEnv, c.explore)
		if got := longtest.Runs(c.brief, c.all); got != c.want {
			t.Errorf("%+v: got %d", c, got)
		}
	}
}

func TestPrintedSeedRepeats(t *testing.T) {
	seeds := func() (list []uint64) {
		longtest.ForEachSeed(t, 3, func(t *testing.T, seed uint64) {
			list = append(list, seed)
			if got := longtest.Seed(t); got != seed {
				t.Errorf("a part of the test gets another seed, %d", got)
			}
		})
		return list
	}
	t.Setenv(longtest.SeedEnv, "")
	if got := seeds(); len(slices.Compact(got)) != 3 {
		t.Errorf("got %v, want three different seeds", got)
	}
	t.Setenv(longtest.SeedEnv, "7")
	if got := seeds(); !slices.Equal(got, []uint64{7}) {
		t.Errorf("got %v, want only the seed 7", got)
	}
	if first, second := longtest.Rand(t).Uint64(), longtest.Rand(t).Uint64(); first != second {
		t.Errorf("one seed gives the numbers %d and %d", first, second)
	}
}
