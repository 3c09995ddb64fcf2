package apitest

import (
	"testing"
	"time"

	"github.com/memberlist/memberlist/internal/testutil/longtest"
)

// No outage and no change of members shows that the others have missed something.
func TestWriteWithoutBroadcastSpreads(t *testing.T) {
	withSets(t, "a b", func(t *testing.T, c *setCluster) {
		c.writeEverywhere()
		if !holdsWithin(time.Minute, c.hasConverged) {
			t.Error("a member lacks a write after two PushPullIntervals")
		}
	})
}

// A switch fails twice between two periodic push/pulls. The first outage uses up the
// repairs. The second ends with reconnects, whose writes the application does not
// pass on.
func TestWritesSpreadAfterSecondOutage(t *testing.T) {
	const limit = 10 * time.Second
	const lateShare = 0.03 // see divergence
	runs, late := 0, 0
	longtest.ForEachSeed(t, 10, func(t *testing.T, _ uint64) {
		withSets(t, "a b c d", func(_ *testing.T, c *setCluster) {
			writeInSecondOutage(c, "a | b | c | d")
			runs++
			if !holdsWithin(limit, c.hasConverged) {
				late++
			}
		}, gossiping, rarePushPulls)
	})
	if usual := (longtest.Allowance{Percent: 100 * lateShare}); usual.IsExceeded(late, runs) {
		t.Errorf("members still lack writes %v after the second outage in %d of %d runs, instead of %.2g %%", limit, late, runs, usual.Percent)
	}
}

func writeInSecondOutage(c *setCluster, sides string) {
	c.split(sides)
	time.Sleep(4 * time.Second)
	c.Heal()
	time.Sleep(10 * time.Second)
	c.split(sides)
	c.writeEverywhere()
	time.Sleep(time.Minute)
	c.Heal()
}
