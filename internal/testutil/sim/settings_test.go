package sim

import (
	"fmt"
	"testing"
	"time"

	"github.com/memberlist/memberlist/internal/core/swim"
	"github.com/memberlist/memberlist/internal/testutil/longtest"
)

// TestLifeguard repeats an experiment of the Lifeguard paper. The messages of
// eight members are delayed for 16 seconds. After 4 ms the next delay begins.
// With Lifeguard, healthy members must be declared dead at most a fifth as
// often as with plain SWIM.
func TestLifeguard(t *testing.T) {
	longtest.Require(t)
	// falsePositives returns how often healthy members are declared dead.
	falsePositives := func(seed uint64, parts Part) (count int) {
		set := LAN()
		set.SuspicionMult = 5 // as in the paper
		set.LimitLifeguard(parts)
		s := New(Options{Seed: seed, Settings: set, Network: lan(), OnEvent: func(_ *Node, x *swim.Event) {
			var i int
			fmt.Sscanf(x.Member.Name, "node-%d", &i)
			if x.Kind == swim.Departed && i >= 8 { // nodes 0 to 7 have the delays
				count++
			}
		}})
		s.Bootstrap(64, time.Second)
		must(t, s.RunUntil(20*time.Second))
		for _, n := range s.nodes[:8] {
			n.StallRepeatedly(16*time.Second, 4*time.Millisecond, false) // false: their timers continue to run
		}
		must(t, s.RunUntil(80*time.Second))
		return count
	}
	swimAlone, all := 0, 0
	for seed := range longtest.Pick[uint64](3, 8) {
		swimAlone += falsePositives(seed, 0)
		all += falsePositives(seed, Lifeguard)
	}
	t.Logf("SWIM: %d, Lifeguard: %d", swimAlone, all)
	if swimAlone == 0 || all > swimAlone/5 {
		t.Errorf("SWIM declares healthy members dead %d times, Lifeguard %d times", swimAlone, all)
	}
}
