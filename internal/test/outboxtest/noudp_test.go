package outboxtest

import (
	"slices"
	"testing"
	"time"

	"github.com/memberlist/memberlist"
)

// docs/deploy.md says that an Outbox needs no UDP.
func TestWritesArriveWithoutUDP(t *testing.T) {
	play(t, func(c *cluster) {
		c.setup = func(_ int, conf *memberlist.Config, _ *store) { conf.ProbeByStream = true }
		c.grow(8)
		onlyTCP := lan
		onlyTCP.NoUDP = true
		c.SetAll(onlyTCP)
		time.Sleep(time.Minute)
		for _, s := range c.stores {
			c.wantWithin(aboutASecond, c.put(s, 1, small), c.stores)
			c.wantWithin(aboutASecond, slices.Concat(c.put(s, 200, small), c.put(s, 1, large)), c.stores)
		}
	})
}
