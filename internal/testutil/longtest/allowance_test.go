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
