package outboxtest

import (
	"slices"
	"testing"
	"time"

	"github.com/memberlist/memberlist"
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

// mergesInOutages returns the calls of MergeRemoteState while one of ten members is
// cut off again and again. A repair causes two.
func mergesInOutages(t *testing.T, outages int, length, mergeTime time.Duration) (merges int) {
	play(t, func(c *cluster) {
		c.setup = func(_ int, conf *memberlist.Config, s *store) {
			conf.PushPullInterval = onlyRepairs
			s.afterMerge = func() { time.Sleep(mergeTime) }
			s.load(1, small)
		}
		c.grow(10)
		time.Sleep(time.Minute)
		before := c.merges()
		for range outages {
			c.Partition([]string{"m01"})
			time.Sleep(length)
			c.Heal()
			time.Sleep(afterDeath)
		}
		merges = int(c.merges() - before)
	})
	return merges
}

// The Outbox retries for a suspect, so a flapping link needs no further push/pulls.
func TestSuspicionsCauseNoFurtherRepairs(t *testing.T) {
	const outages = 20
	merges := mergesInOutages(t, outages, 3*time.Second, 0)
	if merges == 0 || merges > outages {
		t.Errorf("%d short outages have caused %d merges", outages, merges)
	}
}

// The network is quick. A repair for each death would cause twice as many merges as
// there are outages.
func TestSlowMergesLimitRepairs(t *testing.T) {
	const outages = 30
	merges := mergesInOutages(t, outages, 9*time.Second, 5*time.Second)
	if merges == 0 || merges >= 2*outages {
		t.Errorf("%d outages have caused %d merges of 5 s each", outages, merges)
	}
}
