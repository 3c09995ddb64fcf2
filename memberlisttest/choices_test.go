package memberlisttest_test

import (
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/memberlist/memberlist"
	"github.com/memberlist/memberlist/internal/testutil/nodetest"
	"github.com/memberlist/memberlist/internal/testutil/testbed"
	"github.com/memberlist/memberlist/memberlisttest"
)

// firstProbes returns how long after their start the nodes a, b and a restarted
// a probe for the first time, which is a random choice.
func firstProbes(t *testing.T, seed uint64) (delays []time.Duration) {
	synctest.Test(t, func(t *testing.T) {
		bed := testbed.New(t, memberlisttest.WithSeed(seed))
		for _, host := range []string{"a", "b", "a"} {
			probed := make(chan time.Time, 1)
			app := &nodetest.App{Pinged: func(*memberlist.Node, time.Duration, []byte) { probed <- time.Now() }}
			begun := time.Now()
			bed.Create(bed.LANConfig("target"), nodetest.NoTimers)
			bed.Join(bed.Create(bed.LANConfig(host), app.Install), "target")
			delays = append(delays, (<-probed).Sub(begun))
			bed.Stop(host)
			bed.Stop("target")
		}
	})
	return delays
}

func TestSeedRepeatsChoicesOfNodes(t *testing.T) {
	first, again, other := firstProbes(t, 1), firstProbes(t, 1), firstProbes(t, 2)
	if !slices.Equal(first, again) {
		t.Errorf("one seed gives the delays %v and %v", first, again)
	}
	all := slices.Sorted(slices.Values(slices.Concat(first, other)))
	if len(slices.Compact(all)) != len(first)+len(other) {
		t.Errorf("two nodes or two seeds make the same choice: %v and %v", first, other)
	}
}
