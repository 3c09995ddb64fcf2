package sim

import (
	"fmt"
	"testing"
	"time"

	"github.com/memberlist/memberlist/internal/testutil/longtest"
)

// joinInChain starts nodes one after another. Each node joins only the previous
// one. joinInChain returns how many nodes do not know all others five seconds
// after the last join.
func joinInChain(t *testing.T, seed uint64, nodes int) (incomplete int) {
	s := New(Options{Seed: seed, Settings: LAN(), Network: lan()})
	last := s.Start("node-0", nil)
	for i := 1; i < nodes; i++ {
		next := s.Start(fmt.Sprint("node-", i), nil)
		next.Join(last, nil)
		must(t, s.RunUntil(s.Now()+20*time.Millisecond))
		last = next
	}
	must(t, s.RunUntil(s.Now()+5*time.Second))
	for _, n := range s.Running() {
		if n.machine.NumAlive() != nodes {
			incomplete++
		}
	}
	return incomplete
}

// TestChainOfJoins starts nodes that each join only the previous one. All nodes
// must know each other soon after the last join. This requires that each
// broadcast is sent often enough. Otherwise some nodes would lack a member
// until their next push/pull.
func TestChainOfJoins(t *testing.T) {
	seeds := longtest.Runs[uint64](50, 1000)
	if longtest.Race() || testing.Short() {
		seeds = 50
	}
	for _, nodes := range []int{3, 9, 30} {
		seeds := seeds * 9 / uint64(max(9, nodes)) // fewer runs of large clusters, which take longer
		incomplete := 0                            // number of clusters
		for seed := uint64(1); seed <= seeds; seed++ {
			if joinInChain(t, seed, nodes) > 0 {
				incomplete++
			}
		}
		if incomplete > 0 {
			t.Errorf("%d of %d clusters of %d are incomplete after 5 s", incomplete, seeds, nodes)
		}
	}
}
