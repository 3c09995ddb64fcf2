package apitest

import (
	"fmt"
	"math"
	"strings"
	"testing"
	"time"

	"github.com/memberlist/memberlist"
	"github.com/memberlist/memberlist/internal/testutil/longtest"
	"github.com/memberlist/memberlist/internal/testutil/nodetest"
)

// A divergence is a partition during which each member writes.
type divergence struct {
	hosts, sides string
	lasts        time.Duration
	options      []setOption
	afterward    func(*setCluster) // may be nil

	// Partners are partly random, so up to this share of the runs needs a
	// periodic push/pull.
	lateShare float64
	cause     string // the likely one, if more runs do
}

var divergences = map[string]divergence{
	"halves with local traffic": {
		hosts: "a b c d", sides: "c d", lasts: 3 * time.Second, options: []setOption{gossiping},
		afterward: pingWithinHalves,
		lateShare: 0.03, cause: "the repairs stay on their own side, which lacks the same writes",
	},
	"zones joined by NodeSelection": {
		hosts: "a b c d", sides: "b d", lasts: 4 * time.Second, options: []setOption{gossiping, bridged},
		lateShare: 0.08, cause: "no repair crosses the bridge between the zones",
	},
	"return beside lost hosts": {
		hosts: "a b c d", sides: "b", lasts: 2 * time.Second, options: []setOption{gossiping},
		afterward: func(c *setCluster) { c.lose("c d") },
		lateShare: 0.015, cause: "the repair goes to a host that has failed unnoticed",
	},
	"halves across zones": {
		hosts: "a b c d e f", sides: "a b c", lasts: 6 * time.Second, options: []setOption{gossiping, inThreeZones},
		lateShare: 0.02, cause: "the repairs, or the gossip of their changes, do not reach all zones",
	},
	"a switch is down": {
		hosts: "a b c d e f", sides: "a | b | c | d | e", lasts: time.Minute,
		lateShare: 0.03, cause: "too few push/pulls after a reconnect carry the state",
	},
}

func TestDataConvergesSoonAfterPartition(t *testing.T) {
	const limit = 10 * time.Second
	for name, d := range divergences {
		t.Run(name, func(t *testing.T) {
			runs, late := 0, 0
			longtest.ForEachSeed(t, longtest.Pick(8, 60), func(t *testing.T, _ uint64) {
				runs++
				if !d.convergesWithin(t, limit) {
					late++
				}
			})
			t.Logf("%d of %d runs are late", late, runs)
			if most := mostByChance(runs, d.lateShare); late > most {
				t.Errorf("members still lack writes %v after the partition in %d of %d runs, want at most %d: %s", limit, late, runs, most, d.cause)
			}
		})
	}
}

func (d divergence) convergesWithin(t *testing.T, limit time.Duration) (ok bool) {
	withSets(t, d.hosts, func(_ *testing.T, c *setCluster) {
		c.split(d.sides)
		c.writeEverywhere()
		time.Sleep(d.lasts)
		c.Heal()
		if d.afterward != nil {
			d.afterward(c)
		}
		ok = holdsWithin(limit, c.hasConverged)
	}, append(d.options, rarePushPulls)...)
	return ok
}

// mostByChance returns the 99.999th percentile of the binomial distribution.
func mostByChance(trials int, p float64) (k int) {
	term := math.Pow(1-p, float64(trials))
	for sum := term; sum < 0.99999; sum += term {
		term *= float64(trials-k) / float64(k+1) * p / (1 - p)
		k++
	}
	return k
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
