package cluster

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/memberlist/memberlist/internal/cluster/replica"
	"github.com/memberlist/memberlist/memberlisttest"
)

// inZones starts nine members in three zones, and calls f with their maps.
func inZones(t *testing.T, hop time.Duration, f func(*testing.T, *testCluster, []*Map[string])) {
	run(t, 0, func(t *testing.T, c *testCluster) {
		var maps []*Map[string]
		for i := range 9 {
			c.zone = fmt.Sprint("zone", i%3)
			maps = append(maps, OpenMap[string](c.start(fmt.Sprint("n", i)), "m"))
		}
		c.net.SetAll(memberlisttest.Conditions{Latency: hop})
		time.Sleep(5 * time.Second)
		f(t, c, maps)
	})
}

// wantWithin puts values into the first map, at least 10 ms apart, and checks that all
// maps have each of them after a limit.
func wantWithin(t *testing.T, limit time.Duration, size int, maps []*Map[string]) {
	t.Helper()
	for i := range 10 {
		key := fmt.Sprint(size, "-", i)
		if err := maps[0].Put(key, strings.Repeat("v", size)); err != nil {
			t.Fatal(err)
		}
		time.Sleep(limit)
		for _, m := range maps {
			if _, ok := m.Get(key); !ok {
				t.Fatalf("%s lacks value %d of %d bytes after %v", m.node.conf.Name, i, size, limit)
			}
		}
		time.Sleep(10*time.Millisecond - limit)
	}
}

func TestChangesOfAnySizeArePrompt(t *testing.T) {
	t.Parallel()
	const hop = 300 * time.Microsecond
	inZones(t, hop, func(t *testing.T, _ *testCluster, maps []*Map[string]) {
		for _, size := range []int{10, 700, 2000, 50_000} {
			wantWithin(t, 10*hop, size, maps) // two hops of the tree, with their handshakes
		}
	})
}

// The writer n3 sends to n1 and n2, which supply their zones.
func TestFaultsDelayNoSmallChange(t *testing.T) {
	t.Parallel()
	const hop = 300 * time.Microsecond
	inZones(t, hop, func(t *testing.T, c *testCluster, maps []*Map[string]) {
		const limit = replica.HedgeDelay + 15*hop
		for _, from := range []string{"n0", "n3", "n6"} {
			for _, to := range []string{"n2", "n5", "n8"} {
				c.net.Link(from, to).Set(memberlisttest.Conditions{Cut: true})
			}
		}
		t.Log("two zones are cut off from each other")
		wantWithin(t, limit, 100, maps[3:])

		t.Log("the hosts of n1 and n2 have vanished")
		c.net.SetAll(memberlisttest.Conditions{Latency: hop})
		c.net.Partition([]string{"n1", "n2"})
		wantWithin(t, limit, 101, maps[3:])
	})
}

// A change waits for the round trip of its stream's previous batch, and then for its own.
// Together they exceed HedgeDelay.
func TestQueuingMessagesAreNotHedged(t *testing.T) {
	t.Parallel()
	inZones(t, 0, func(t *testing.T, c *testCluster, maps []*Map[string]) {
		traffic := func(hop time.Duration) (sent int64) {
			c.net.Link("n0", "n1").Set(memberlisttest.Conditions{Latency: hop})
			c.net.Link("n0", "n2").Set(memberlisttest.Conditions{Latency: hop})
			for _, n := range c.nodes {
				sent -= n.link.Sent()
			}
			for i := range 200 {
				if err := maps[0].Put(fmt.Sprint(hop, i), strings.Repeat("v", 300)); err != nil {
					t.Fatal(err)
				}
				time.Sleep(10 * time.Millisecond)
			}
			for _, n := range c.nodes {
				sent += n.link.Sent()
			}
			return sent
		}
		if near, far := traffic(time.Millisecond), traffic(16*time.Millisecond); far > near*5/4 {
			t.Errorf("the changes cost %d bytes with a round trip of 16 ms, and %d with 1 ms", far, near)
		}
	})
}

func TestProbesShowOtherRegions(t *testing.T) {
	t.Parallel()
	run(t, 2, func(t *testing.T, c *testCluster) {
		for _, latency := range []time.Duration{2 * time.Millisecond, 40 * time.Millisecond} {
			c.net.SetAll(memberlisttest.Conditions{Latency: latency})
			time.Sleep(5 * time.Second)
			if got := c.nodes[0].link.IsFar(); got != (latency > 10*time.Millisecond) {
				t.Errorf("with a latency of %v, IsFar is %t", latency, got)
			}
		}
	})
}
