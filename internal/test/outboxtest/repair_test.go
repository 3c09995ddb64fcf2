package outboxtest

import (
	"slices"
	"testing"
	"time"

	"github.com/memberlist/memberlist"
	"github.com/memberlist/memberlist/internal/testutil/longtest"
)

// onlyRepairs is a PushPullInterval without periodic push/pulls. One of 0 would also
// disable the repairs.
const onlyRepairs = 100_000 * time.Hour

// afterDeath is the time in which the members reconnect, and do their repairs.
const afterDeath = 8 * time.Second

// Each outage lasts until m01 is declared dead, but ends before it has given up on all
// others. So it needs no reconnect, which would also exchange the state.
func TestEachDeathIsRepaired(t *testing.T) {
	play(t, func(c *cluster) {
		c.setup = func(_ int, conf *memberlist.Config, _ *store) { conf.PushPullInterval = onlyRepairs }
		c.grow(10)
		for range 5 {
			c.Partition([]string{"m01"})
			time.Sleep(9 * time.Second)
			writes := slices.Concat(c.put(c.stores[0], 1, small), c.put(c.stores[1], 1, small))
			time.Sleep(time.Second)
			c.Heal()
			c.wantWithin(afterDeath, asOfNow(writes), c.stores)
		}
	})
}

// repairedOutages cuts one of ten members off again and again. It returns after how many
// of the outages that member has merged a state.
func repairedOutages(t *testing.T, outages int, length, mergeTime time.Duration) (repaired int) {
	play(t, func(c *cluster) {
		c.setup = func(_ int, conf *memberlist.Config, s *store) {
			conf.PushPullInterval = onlyRepairs
			s.afterMerge = func() { time.Sleep(mergeTime) }
			s.load(1, small)
		}
		c.grow(10)
		time.Sleep(time.Minute)
		for range outages {
			c.Partition([]string{"m01"})
			time.Sleep(length)
			c.Heal()
			before := c.stores[1].merges.Load()
			time.Sleep(afterDeath)
			if c.stores[1].merges.Load() > before {
				repaired++
			}
		}
	})
	return repaired
}

// The Outbox retries for a suspect, so a flapping link needs no further push/pulls.
func TestSuspicionsCauseNoFurtherRepairs(t *testing.T) {
	const outages = 20
	if repaired := repairedOutages(t, outages, 3*time.Second, 0); repaired == 0 || repaired > outages/4 {
		t.Errorf("a push/pull has followed %d of %d short outages", repaired, outages)
	}
}

// Only the merges are slow, not the network. Some outages also end in a reconnect.
func TestSlowMergesLimitRepairs(t *testing.T) {
	longtest.Require(t)
	const outages = 30
	if repaired := repairedOutages(t, outages, 9*time.Second, 5*time.Second); repaired == 0 || repaired > outages*2/3 {
		t.Errorf("a push/pull has followed %d of %d outages, although a merge takes 5 s", repaired, outages)
	}
}
