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
	longtest.Require(t)
	late := longtest.Allowance{Reason: "members lack writes until a periodic push/pull", Percent: 3} // see divergence
	late.ForEachSeed(t, 10, func(t *testing.T) (isLate bool) {
		withSets(t, "a b c d", func(_ *testing.T, c *setCluster) {
			writeInSecondOutage(c, "a | b | c | d")
			isLate = c.awaitConvergence() > repairTime
		}, gossiping, latePushPulls)
		return isLate
	})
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
