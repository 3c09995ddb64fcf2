package outboxtest

import (
	"testing"
	"time"

	"github.com/memberlist/memberlist"
	"github.com/memberlist/memberlist/internal/testutil/longtest"
)

// What the members that keep the state use.
const withOutbox, withQueue, withReference = "Outbox", "queue", "reference"

// growWithGateways starts five members, which do periodic push/pulls. The gateways m00
// and m01 keep no state, and m00 is the seed.
func (c *cluster) growWithGateways(stateful string) {
	c.t.Helper()
	c.setup = func(i int, conf *memberlist.Config, s *store) {
		conf.PushPullInterval = 30 * time.Second
		conf.Stateless, s.isGateway, s.usesQueue = i < 2, i < 2, i >= 2 && stateful != withOutbox
		if i >= 2 && stateful == withReference {
			c.isPlain.Store(s.name, true)
		}
	}
	c.grow(5)
}

// writeInOutage lets m00 write once per second while some gateways are cut off.
func (c *cluster) writeInOutage(gateways []string, length time.Duration) (writes []write) {
	c.Partition(gateways)
	for range length / time.Second {
		writes = append(writes, c.put(c.stores[0], 1, small)...)
		time.Sleep(time.Second)
	}
	c.Heal()
	return writes
}

// The other gateway acknowledges each write, while all others are dead.
func TestGatewayWriteOutlastsOutage(t *testing.T) {
	for _, stateful := range []string{withOutbox, withQueue} {
		t.Run(stateful, func(t *testing.T) {
			play(t, func(c *cluster) {
				c.growWithGateways(stateful)
				writes := c.writeInOutage([]string{"m00", "m01"}, 14*time.Second)
				c.wantWithin(afterDeath, asOfNow(writes), c.stores[2:])
				time.Sleep(2 * time.Minute)
				if c.leave(c.stores[0]); c.stores[0].hasWarned() {
					t.Errorf("the writer logs:\n%s", c.stores[0].log.String())
				}
			})
		})
	}
}

// Several push/pulls follow each loss.
func TestGatewayWarnsOfLostWrite(t *testing.T) {
	longtest.Require(t)
	for name, test := range map[string]struct {
		stateful string
		write    func(*cluster) []write
	}{
		"expired":                 {withOutbox, func(c *cluster) []write { return c.writeInOutage([]string{"m00"}, time.Minute) }},
		"expired beside gateways": {withOutbox, func(c *cluster) []write { return c.writeInOutage([]string{"m00", "m01"}, time.Minute)[30:] }},
		"too large for gossip":    {withReference, func(c *cluster) []write { return c.put(c.stores[0], 1, large) }},
		"gossiped in an outage": {withReference, func(c *cluster) []write {
			c.wantWithin(aboutASecond, c.put(c.stores[0], 1, small), c.stores[2:])
			return c.writeInOutage([]string{"m00"}, 4*time.Second)
		}},
	} {
		t.Run(name, func(t *testing.T) {
			play(t, func(c *cluster) {
				c.growWithGateways(test.stateful)
				key := test.write(c)[0].key
				time.Sleep(2 * time.Minute)
				c.leaveLosing(c.stores[0], true)
				if _, has := c.stores[2].get(key); has || !c.stores[0].hasWarned() {
					t.Errorf("the write has arrived: %t; the writer logs:\n%s", has, c.stores[0].log.String())
				}
			})
		})
	}
}

// A later write to the key has made the lost one obsolete.
func TestGatewayDoesNotWarnOfReplacedWrite(t *testing.T) {
	play(t, func(c *cluster) {
		c.growWithGateways(withOutbox)
		writer := c.stores[0]
		c.Partition([]string{"m00"})
		lost := c.put(writer, 1, small)
		time.Sleep(time.Minute)
		c.Heal()
		time.Sleep(2 * time.Minute)
		if err := writer.put(lost[0].key, small+1); err != nil {
			t.Fatal(err)
		}
		c.wantWithin(aboutASecond, asOfNow(lost), c.stores[2:])
		if c.leave(writer); writer.hasWarned() {
			t.Errorf("the writer logs:\n%s", writer.log.String())
		}
	})
}

// A member has failed, but the gateway still reaches all others.
func TestGatewayBesideFailedMemberIsQuiet(t *testing.T) {
	longtest.Require(t)
	for name, grow := range map[string]func(*cluster){
		withOutbox:    func(c *cluster) { c.growWithGateways(withOutbox) },
		withQueue:     func(c *cluster) { c.growWithGateways(withQueue) },
		withReference: func(c *cluster) { c.growWithGateways(withReference) },
		"seed with a queue, no push/pulls": func(c *cluster) {
			c.setup = func(i int, conf *memberlist.Config, s *store) {
				conf.Stateless, s.isGateway, s.usesQueue = i == 3, i == 3, i != 3
			}
			c.grow(5)
			c.stores[0], c.stores[3] = c.stores[3], c.stores[0] // the gateway writes
		},
		"only gateways": func(c *cluster) {
			c.setup = func(_ int, conf *memberlist.Config, _ *store) { conf.Stateless = true }
			c.grow(5)
		},
	} {
		t.Run(name, func(t *testing.T) {
			play(t, func(c *cluster) {
				grow(c)
				c.Partition([]string{"m04"})
				time.Sleep(15 * time.Second) // until it is dead
				writer := c.stores[0]
				c.wantWithin(aboutASecond, c.put(writer, 1, small), c.stores[2:4])
				time.Sleep(time.Minute)
				problem := backlogOf(writer)
				if c.leave(writer); problem != "" || writer.hasWarned() {
					t.Errorf("the problem is %q, and the writer logs:\n%s", problem, writer.log.String())
				}
			})
		})
	}
}
