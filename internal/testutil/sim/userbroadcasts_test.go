package sim

import (
	"fmt"
	"testing"
	"time"

	"github.com/memberlist/memberlist/internal/testutil/longtest"
)

// TestUserBroadcastLatency checks how fast a broadcast of an application
// reaches half of the nodes, and all of them.
func TestUserBroadcastLatency(t *testing.T) {
	longtest.Require(t)
	const nodes, rounds = 500, 2
	s := New(Options{Seed: 5, Settings: LAN(), Network: lan()})
	s.Bootstrap(nodes, time.Second)
	must(t, s.RunUntil(10*time.Second))
	var half, all time.Duration // until half of the nodes, and until all, have received a broadcast
	for i := range rounds {
		msg, begin := fmt.Sprint("message ", i), s.Now()
		s.nodes[i].Broadcast([]byte(msg))
		for count := 0; count < nodes; {
			must(t, s.RunUntil(s.Now()+time.Millisecond))
			if s.Now() > begin+time.Second {
				t.Fatalf("%d of %d nodes received a broadcast within a second", count, nodes)
			}
			before := count
			count = 0
			for _, n := range s.nodes {
				if n.Received(msg) {
					count++
				}
			}
			if before < nodes/2 && count >= nodes/2 {
				half += (s.Now() - begin) / rounds
			}
		}
		all += (s.Now() - begin) / rounds
		must(t, s.RunUntil(s.Now()+time.Second)) // the remaining transmissions
	}
	t.Logf("half of the nodes after %v, all after %v", half, all)
	if half > 40*time.Millisecond || all > 200*time.Millisecond {
		t.Errorf("half of %d nodes have a broadcast after %v, want 40 ms; all after %v, want 200 ms", nodes, half, all)
	}
}
