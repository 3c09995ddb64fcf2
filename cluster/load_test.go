package cluster

import (
	"fmt"
	"testing"
	"time"

	"github.com/memberlist/memberlist/internal/testutil/longtest"
	"github.com/memberlist/memberlist/memberlisttest"
)

// TestManyChanges writes 200 values per second on a network that loses 2 % of
// the packets. All members must have the same data within 10 seconds after the
// last write.
func TestManyChanges(t *testing.T) {
	longtest.Require(t)
	t.Parallel()
	run(t, longtest.Pick(12, 40), func(t *testing.T, c *testCluster) {
		maps := openMaps(c.nodes)
		c.net.SetAll(memberlisttest.Conditions{Latency: 250 * time.Microsecond, Loss: 0.02})
		time.Sleep(10 * time.Second)
		for i := range longtest.Pick(400, 2000) { // 2000 only if the long tests are enabled
			c.put(maps[i%len(maps)], fmt.Sprint("key", i%500), i)
			time.Sleep(5 * time.Millisecond)
		}
		took := c.eventually(10*time.Second, "all members agree", func() bool { return sameData(maps) })
		t.Logf("all members agree %v after the last change", took)
	})
}

// TestIdleTraffic checks that each member sends at most 6 bytes of shared data
// per second while no data changes. One member does not use this package.
func TestIdleTraffic(t *testing.T) {
	longtest.Require(t)
	t.Parallel()
	run(t, 5, func(t *testing.T, c *testCluster) {
		maps := openMaps(c.nodes)
		for i := range 1000 {
			c.put(maps[0], fmt.Sprint("key", i), i)
		}
		if _, err := c.startOld("old", nil).list.Join([]string{c.net.Addr("n0")}); err != nil {
			t.Fatal(err)
		}
		time.Sleep(time.Minute) // until the changes have reached all members
		before := make([]int64, len(c.nodes))
		for i, n := range c.nodes {
			before[i] = n.link.Sent()
		}
		const seconds = 600
		time.Sleep(seconds * time.Second)
		total := int64(0)
		for i, n := range c.nodes {
			total += n.link.Sent() - before[i]
		}
		perSecond := float64(total) / float64(len(c.nodes)) / seconds
		t.Logf("%.1f bytes per member and second", perSecond)
		if perSecond > 6 || perSecond == 0 {
			t.Errorf("%.1f bytes per member and second, want at most 6", perSecond)
		}
	})
}
