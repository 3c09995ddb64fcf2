package rollouts

import (
	"cmp"
	"flag"
	"testing"
	"time"

	"github.com/memberlist/memberlist/internal/testutil/longtest"
)

var numMembers = flag.Int("members", 0, "size of the cluster in TestSeedsAtSecondAddresses; 0 means its default")

// TestSeedsAtSecondAddresses compares rollouts whose seeds have addresses that no
// member advertises with the same rollout at the advertised ones.
func TestSeedsAtSecondAddresses(t *testing.T) {
	t.Parallel()
	for _, seeds := range []seedKind{fromDNS, twoHosts} {
		t.Run(string(seeds), func(t *testing.T) {
			t.Parallel()
			p := ordinary()
			p.size, p.strict, p.Pause = cmp.Or(*numMembers, longtest.Pick(4, 10)), true, 5*time.Second
			p.seeding, p.newAddress = seeding{seeds: seeds, TTL: 5 * time.Second}, seeds == fromDNS
			plain := copiesWith(t, p, naming{byName: true})
			for _, n := range []naming{{byName: true, ipv6: routed}, {byName: true, nat: true}} {
				if copies := copiesWith(t, p, n); copies > 2*plain {
					t.Errorf("with %+v, the state is copied %d times instead of %d", n, copies, plain)
				}
			}
		})
	}
}

// copiesWith returns the copies of the state in a rollout.
func copiesWith(t *testing.T, p plan, n naming) int {
	p.naming = n
	all := playSeeds(t, 1, func(uint64) plan { return p }, (*history).deployAndChange)
	if len(all.exceptions) > 0 {
		t.Errorf("with %+v, the plan needs exceptions: %v", n, all.exceptions)
	}
	return all.costs[roll].copies
}
