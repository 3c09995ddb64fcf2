package apitest

import (
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/memberlist/memberlist"
	"github.com/memberlist/memberlist/internal/testutil/longtest"
	"github.com/memberlist/memberlist/internal/testutil/testbed"
	"github.com/memberlist/memberlist/memberlisttest"
)

// throughBridges keeps gossip within a zone, except between the bridges a and b.
// The first letter of a name is the zone.
func throughBridges(c *memberlist.Config) {
	isBridge := func(name string) bool { return len(name) == 1 }
	c.NodeSelection = selectFunc(func(all []*memberlist.NodeState) (selected []*memberlist.NodeState, preferred *memberlist.NodeState) {
		for _, n := range all {
			if n.Name[0] == c.Name[0] {
				selected = append(selected, n)
			} else if isBridge(n.Name) && isBridge(c.Name) {
				preferred = n
			}
		}
		return selected, preferred
	})
}

// gossipOnly leaves no push/pulls and few pings that could bring a lost change.
func gossipOnly(c *memberlist.Config) {
	c.PushPullInterval, c.ProbeInterval, c.DisableTcpPings = 0, time.Minute, true
}

// b1 knows only its seed, which gossips to no member of zone b but the bridge. So
// b1 hears of later joins only from nodes that it does not know yet, and must not
// take those for another cluster.
func TestFirstMemberOfZoneHearsOfLaterJoins(t *testing.T) {
	longtest.ForEachSeed(t, longtest.Runs(20, 200), func(t *testing.T, seed uint64) {
		synctest.Test(t, func(t *testing.T) {
			s := &virtualCluster{testbed.New(t, memberlisttest.WithSeed(seed)), t}
			s.SetAll(memberlisttest.Conditions{Latency: time.Millisecond})
			names := strings.Fields("a b1 b2 a1 a2 b")
			for _, name := range names {
				s.start(name, lan, throughBridges, gossipOnly)
			}
			time.Sleep(2 * time.Second)
			for _, name := range names {
				if n := s.Nodes[name].NumMembers(); n != len(names) {
					t.Errorf("%s lists %d of %d members", name, n, len(names))
				}
			}
		})
	})
}
