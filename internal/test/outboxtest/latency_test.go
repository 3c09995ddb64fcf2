package outboxtest

import (
	"fmt"
	"testing"
	"time"

	"github.com/memberlist/memberlist"
	"github.com/memberlist/memberlist/memberlisttest"
)

// inZones deals the members out to three zones.
func inZones(i int, conf *memberlist.Config, _ *store) { conf.Zone = fmt.Sprint("zone", i%3) }

// There are 200 writes per second, which gossip would collect for 20 ms at each hop.
func TestWritesWaitForNoPause(t *testing.T) {
	for name, test := range map[string]struct {
		members, size int
		setup         func(int, *memberlist.Config, *store)
		loss          float64
		hops          time.Duration
	}{
		"large writes":    {members: 5, size: large, hops: 2},
		"too many copies": {members: 16, size: 1200, hops: 6},
		"packet loss":     {members: 5, size: small, loss: 0.1, hops: 2},
		"small zones":     {members: 9, size: small, setup: inZones, hops: 1},
		"large zones":     {members: 18, size: small, setup: inZones, hops: 12},
	} {
		t.Run(name, func(t *testing.T) {
			play(t, func(c *cluster) {
				c.setup = test.setup
				c.grow(test.members)
				if test.loss > 0 {
					c.SetAll(memberlisttest.Conditions{Latency: lan.Latency, Loss: test.loss})
					time.Sleep(time.Minute) // until each member has lost a probe's packet
				}
				c.trickle(1, large, time.Second) // opens the streams
				c.wantWithin(test.hops*lan.Latency, c.trickle(40, test.size, 5*time.Millisecond), c.stores)
			})
		})
	}
}

func TestLargeHotKeySharesBundles(t *testing.T) {
	play(t, func(c *cluster) {
		c.grow(2)
		var last write
		for i := range 500 {
			last = write{fmt.Sprint("version", i), time.Now()}
			if err := c.stores[0].outbox.Put("hot", encode(last.key, 2000)); err != nil {
				t.Fatal(err)
			}
			time.Sleep(time.Millisecond)
		}
		c.wantWithin(25*time.Millisecond, []write{last}, c.stores[1:])
		if calls := c.stores[1].calls.Load(); calls > 30 {
			t.Errorf("500 writes of one key within half a second have caused %d calls of NotifyMsg", calls)
		}
	})
}

// All members but the writer are stateless, so it sends each of them its own bundles.
func TestManyGatewaysShareBundles(t *testing.T) {
	const gateways = 17
	play(t, func(c *cluster) {
		c.setup = func(i int, conf *memberlist.Config, s *store) { conf.Stateless, s.isGateway = i > 0, i > 0 }
		c.grow(1 + gateways)
		c.trickle(1, large, time.Second)                           // the writer learns who forwards
		for size, most := range map[int]int64{1200: 3, 2000: 15} { // gossiped, and too large for that
			before := c.bundles.Load()
			c.stream(c.stores[0], 40, size, 5*time.Millisecond)
			time.Sleep(time.Second)
			if each := (c.bundles.Load() - before) / gateways; each == 0 || each > most {
				t.Errorf("40 writes of %d bytes have taken %d bundles for each member", size, each)
			}
		}
	})
}
