package rollouts

import (
	"fmt"
	"testing"
	"time"

	"github.com/memberlist/memberlist/internal/testutil/longtest"
)

// TestColdStart starts all members of a new cluster at once, with two seeds.
// Each lacks the state, and must not wait long for that of the others.
func TestColdStart(t *testing.T) {
	t.Parallel()
	for _, store := range []storeKind{delegateStore, clusterMap} {
		for _, strict := range []bool{false, true} {
			for _, size := range []int{1, 3, 9, 60} {
				t.Run(fmt.Sprintf("%s, strict %v, %d members", store, strict, size), func(t *testing.T) {
					t.Parallel()
					p := ordinary()
					p.store, p.strict, p.size = store, strict, size
					testColdStart(t, p)
				})
			}
		}
	}
}

func testColdStart(t *testing.T, p plan) {
	histories := longtest.Runs(1, 5)
	if p.size > 9 {
		longtest.Require(t)
		histories = 1
	}
	// A member that has found no seed retries twice in 5 seconds, and an old cluster
	// gets 10 seconds to find the new members.
	const limit = 15 * time.Second
	all := playSeeds(t, histories, func(uint64) plan { return p }, (*history).deploy)
	all.wantNoExceptions(t) // the summary would lack the waits of such a history
	if worst := all.costs[deploy].wait(100); worst > limit {
		t.Errorf("the last member is ready after %v, want at most %v", worst, limit)
	}
}
