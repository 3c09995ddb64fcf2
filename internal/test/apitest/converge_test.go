package apitest

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/memberlist/memberlist"
	"github.com/memberlist/memberlist/internal/testutil/longtest"
	"github.com/memberlist/memberlist/internal/testutil/nodetest"
	"github.com/memberlist/memberlist/memberlisttest"
)

// A divergence is a partition during which each member writes.
type divergence struct {
	hosts, sides string
	lasts        time.Duration
	options      []setOption
	afterward    func(*setCluster) // may be nil

	// Partners are partly random, so this share of the runs needs a periodic
	// push/pull.
	latePercent float64
	cause       string // the likely one, if more runs do
}

var divergences = map[string]divergence{
	"halves with local traffic": {
		hosts: "a b c d", sides: "c d", lasts: 3 * time.Second, options: []setOption{gossiping},
		afterward:   pingWithinHalves,
		latePercent: 3, cause: "the repairs stay on their own side, which lacks the same writes",
	},
	"zones joined by NodeSelection": {
		hosts: "a b c d", sides: "b d", lasts: 4 * time.Second, options: []setOption{gossiping, bridged},
		latePercent: 8, cause: "no repair crosses the bridge between the zones",
	},
	"return beside lost hosts": {
		hosts: "a b c d", sides: "b", lasts: 2 * time.Second, options: []setOption{gossiping},
		afterward:   func(c *setCluster) { c.lose("c d") },
		latePercent: 1.5, cause: "the repair goes to a host that has failed unnoticed",
	},
	"halves across zones": {
		hosts: "a b c d e f", sides: "a b c", lasts: 6 * time.Second, options: []setOption{gossiping, inThreeZones},
		latePercent: 2, cause: "the repairs, or the gossip of their changes, do not reach all zones",
	},
	// Each side suspects most of one zone, which looks like the loss of that zone.
	"halves with most of a zone": {
		hosts: "a b c d e f g h i", sides: "a b c d", lasts: 6 * time.Second, options: []setOption{gossiping, inThreeZones},
		latePercent: 2, cause: "the repairs choose their partners by zone, and so stay on their own side",
	},
	"a switch is down": {
		hosts: "a b c d e f", sides: "a | b | c | d | e", lasts: time.Minute,
		latePercent: 3, cause: "too few push/pulls after a reconnect carry the state",
	},
}

// TestDelegates in dev/compare checks the same guarantee with many kinds of Delegate.
func TestDataConvergesSoonAfterPartition(t *testing.T) {
	for name, d := range divergences {
		t.Run(name, func(t *testing.T) {
			late := longtest.Allowance{Reason: "members lack writes until a periodic push/pull; if often, " + d.cause, Percent: d.latePercent}
			late.ForEachSeed(t, longtest.Runs(2, 40), d.convergesLate)
		})
	}
}

func (d divergence) convergesLate(t *testing.T) (isLate bool) {
	withSets(t, d.hosts, func(_ *testing.T, c *setCluster) {
		c.split(d.sides)
		c.writeEverywhere()
		time.Sleep(d.lasts)
		c.Heal()
		if d.afterward != nil {
			d.afterward(c)
		}
		isLate = c.awaitConvergence() > repairTime
	}, append(d.options, latePushPulls)...)
	return isLate
}

const (
	// repairTime is ample for the push/pulls that follow an outage, and for gossip.
	repairTime = 10 * time.Second
	// lateInterval is longer than each outage here together with its repairTime.
	lateInterval = 2 * time.Minute
)

// latePushPulls keeps periodic push/pulls from hiding that a repair is missing: a
// member's first one comes after a whole interval.
func latePushPulls(_ *keySet, c *memberlist.Config) { c.PushPullInterval = lateInterval }

// awaitConvergence returns the time until hasConverged. The test fails if not
// even the periodic push/pulls achieve that.
func (c *setCluster) awaitConvergence() time.Duration {
	const limit = 10 * lateInterval // their partners are random, too
	begun := time.Now()
	if !holdsWithin(limit, c.hasConverged) {
		c.t.Errorf("the data does not converge: members still lack writes after %v", limit)
	}
	return time.Since(begun)
}

// pingWithinHalves lets each member hear mostly from its own half.
func pingWithinHalves(c *setCluster) {
	for from, to := range map[string]string{"a": "b", "b": "a", "c": "d", "d": "c"} {
		m := c.Nodes[from]
		c.repeat(100*time.Millisecond, func() { _, _ = m.Ping(to, nodetest.Addr(c.Addr(to))) })
	}
}

// bridged keeps gossip within the zones "a c" and "b d", except between a and b.
func bridged(_ *keySet, c *memberlist.Config) {
	both := func(group, other string) bool {
		return strings.Contains(group, c.Name) && strings.Contains(group, other)
	}
	c.NodeSelection = selectFunc(func(all []*memberlist.NodeState) (selected []*memberlist.NodeState, preferred *memberlist.NodeState) {
		for _, n := range all {
			if both("a c", n.Name) || both("b d", n.Name) {
				selected = append(selected, n)
			} else if both("a b", n.Name) {
				preferred = n
			}
		}
		return selected, preferred
	})
}

func inThreeZones(_ *keySet, c *memberlist.Config) { c.Zone = fmt.Sprint("zone", c.Name[0]%3) }

// The lines are too slow for the state when the partition ends. If the members
// came back without it, no reconnect would follow, and these programs have no other
// push/pull that carries it.
func TestJammedPartitionHealsWithTheData(t *testing.T) {
	for name, program := range map[string]setOption{
		"state only in joins":    func(s *keySet, _ *memberlist.Config) { s.onlyJoins = true },
		"no periodic push/pulls": func(_ *keySet, c *memberlist.Config) { c.PushPullInterval = 0 },
	} {
		t.Run(name, func(t *testing.T) {
			withSets(t, "a b", func(t *testing.T, c *setCluster) {
				c.split("b")
				time.Sleep(2 * time.Minute)
				c.writeEverywhere()
				c.pad(500_000)
				c.limitLines("a b", 256*memberlisttest.Kbit)
				c.Heal()
				time.Sleep(30 * time.Second)
				c.limitLines("a b", 0)
				c.WantComplete(time.Minute)
				if !holdsWithin(time.Minute, c.hasConverged) {
					t.Error("the partition has healed without the data: the members list each other, but lack each other's writes")
				}
			}, program)
		})
	}
}

// The seed has left, so only the pings to failed members can end the partition.
func TestCutOffMemberIsFoundAmongManyFailed(t *testing.T) {
	longtest.Require(t)
	withSets(t, "a b c d", func(t *testing.T, c *setCluster) {
		_ = c.Nodes["a"].Leave(5 * time.Second)
		c.Stop("a")
		for batch := range 20 {
			c.runJobs(batch)
		}
		time.Sleep(15 * time.Minute)
		c.split("d")
		time.Sleep(10 * time.Minute)
		c.Heal()
		if !holdsWithin(30*time.Second, c.IsComplete) {
			t.Error("the cluster stays split after the partition: members that failed long ago crowd out the one that is back")
		}
	})
}

// runJobs lets six members join b, and end without Leave.
func (c *setCluster) runJobs(batch int) {
	var jobs []string
	for i := range 6 {
		jobs = append(jobs, fmt.Sprintf("job%d-%d", batch, i))
		c.Join(c.create(jobs[i]), "b")
	}
	time.Sleep(3 * time.Second)
	for _, job := range jobs {
		c.Stop(job)
	}
	time.Sleep(20 * time.Second)
}

// The member can open streams, but nothing reaches its address. So it is accused
// again and again, and each time that looks like an outage.
func TestUnreachableMemberCausesFewCopies(t *testing.T) {
	withSets(t, "a b c", func(t *testing.T, c *setCluster) {
		healthy := c.copiesDuring(5 * time.Minute)
		_ = c.Nodes["c"].Leave(5 * time.Second)
		c.Stop("c")
		c.dropDials("a b", "deaf")
		for _, from := range []string{"a", "b"} {
			c.Link(from, "deaf").Set(memberlisttest.Conditions{NoUDP: true})
		}
		c.discover(c.create("deaf"), "a")
		got := c.copiesDuring(5 * time.Minute)
		if got > 2*healthy {
			t.Errorf("one unreachable member makes the cluster copy its state %d times instead of %d", got, healthy)
		}
	})
}
