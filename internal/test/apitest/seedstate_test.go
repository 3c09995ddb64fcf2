package apitest

import (
	"testing"
	"time"

	"github.com/memberlist/memberlist"
	"github.com/memberlist/memberlist/internal/testutil/longtest"
	"github.com/memberlist/memberlist/internal/testutil/nodetest"
	"github.com/memberlist/memberlist/memberlisttest"
)

// Both seeds restart together, and find only each other. The other members must
// bring the state before the seeds start an empty cluster.
func TestRestartedSeedsGetTheState(t *testing.T) {
	for name, test := range map[string]struct {
		fault   func(*setCluster)
		options []setOption
		limit   time.Duration
	}{
		"quick network":         {limit: 5 * time.Second},
		"a copy takes 2 s":      {limit: 10 * time.Second, fault: func(c *setCluster) { c.limitLines("a b c d e", memberlisttest.Mbit) }},
		"the seeds cannot dial": {limit: 10 * time.Second, fault: func(c *setCluster) { c.dropDials("a b", "c d e") }},
		"slow delegates":        {limit: 10 * time.Second, options: []setOption{slowDelegates}},
	} {
		t.Run(name, func(t *testing.T) {
			fastest := time.Hour // now and then, a seed needs a second join
			longtest.ForEachSeed(t, 3, func(t *testing.T, _ uint64) {
				withSets(t, "a b c d e", func(_ *testing.T, c *setCluster) {
					c.pad(250_000)
					if test.fault != nil {
						test.fault(c)
					}
					c.restartSeeds()
					fastest = min(fastest, c.timeUntilSeedsServe())
				}, test.options...)
			})
			if !t.Failed() && fastest > test.limit {
				t.Errorf("restarted seeds serve after %v at best, want at most %v", fastest, test.limit)
			}
		})
	}
}

func (c *setCluster) timeUntilSeedsServe() time.Duration {
	begun := time.Now()
	bothServe := func() bool {
		a, b := c.isReady("a"), c.isReady("b") // each call also checks the state
		return a && b
	}
	if !holdsWithin(time.Minute, bothServe) {
		c.t.Errorf("the restarted seeds do not serve: %v; %v", c.Nodes["a"].CheckReady(), c.Nodes["b"].CheckReady())
	}
	return time.Since(begun)
}

// restartSeeds lets a and b crash, and starts them again as strict seeds.
func (c *setCluster) restartSeeds() {
	for _, host := range []string{"a", "b"} {
		c.Crash(host)
		c.Stop(host)
	}
	time.Sleep(3 * time.Second)
	c.options = append(c.options, func(_ *keySet, conf *memberlist.Config) { conf.StrictBootstrap = true })
	a, b := c.create("a"), c.create("b")
	c.discover(a, "a b")
	c.discover(b, "a b")
}

// slowDelegates make one join take about 7 s.
func slowDelegates(s *keySet, c *memberlist.Config) {
	s.coding = 2 * time.Second
	c.Merge = &nodetest.App{Merge: func([]*memberlist.Node) error {
		time.Sleep(1500 * time.Millisecond)
		return nil
	}}
}

// The seed restarts unnoticed, and joins nobody.
func TestRestartedSeedSharesItsStoredData(t *testing.T) {
	withSets(t, "a b c", func(t *testing.T, c *setCluster) {
		c.Stop("a")
		time.Sleep(50 * time.Millisecond)
		c.options = append(c.options, func(s *keySet, _ *memberlist.Config) { s.add("stored") })
		c.create("a")
		if !holdsWithin(5*time.Second, func() bool { return c.sets["b"].has("stored") || c.sets["c"].has("stored") }) {
			t.Error("a key from the seed's disk has no second replica 5 s after the restart")
		}
	}, rarePushPulls)
}
