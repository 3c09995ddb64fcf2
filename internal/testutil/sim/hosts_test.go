package sim

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/memberlist/memberlist/internal/core/swim"
	"github.com/memberlist/memberlist/internal/testutil/longtest"
)

const hostTimeout = time.Second

// death is the event that one node has declared a member dead.
type death struct {
	at             time.Duration
	observer, name string
	silent         bool // because of HostTimeout
}

func (d death) String() string {
	return fmt.Sprintf("%.3fs %s: %s;", d.at.Seconds(), d.observer, d.name)
}

// hostCluster is a cluster whose members watch each other.
type hostCluster struct {
	*Sim
	members []*Node // in a random order
	deaths  []death
}

// newHostCluster returns a converged cluster, at a random moment between two
// probes. timeout is its HostTimeout.
func newHostCluster(t *testing.T, seed uint64, size int, timeout time.Duration) *hostCluster {
	t.Helper()
	c, settings, network := new(hostCluster), LAN(), lan()
	settings.HostTimeout, network.SYNTimeout = timeout, time.Second
	c.Sim = New(Options{Seed: seed, Settings: settings, Network: network, OnEvent: c.record})
	c.Bootstrap(size, time.Second)
	c.run(t, 10*time.Second+time.Duration(c.userRand.Int64N(int64(time.Second))))
	if d := c.FirstDisagreement(); d != nil || len(c.deaths) > 0 {
		t.Fatalf("seed %d: after the start: %v; deaths: %v", seed, d, c.deaths)
	}
	c.members = c.Running()
	c.userRand.Shuffle(size, func(i, j int) { c.members[i], c.members[j] = c.members[j], c.members[i] })
	return c
}

func (c *hostCluster) record(n *Node, e *swim.Event) {
	if e.Kind == swim.Departed && e.Member.State == swim.Dead {
		c.deaths = append(c.deaths, death{c.Now(), n.Name, e.Member.Name, e.Silent})
	}
}

func (c *hostCluster) run(t *testing.T, d time.Duration) {
	t.Helper()
	must(t, c.RunUntil(c.Now()+d))
}

// deathsAmong returns the deaths in which both nodes belong to a group.
func (c *hostCluster) deathsAmong(group []*Node) []death {
	has := func(name string) bool {
		return slices.ContainsFunc(group, func(n *Node) bool { return n.Name == name })
	}
	return slices.DeleteFunc(slices.Clone(c.deaths), func(d death) bool { return !has(d.observer) || !has(d.name) })
}

// failure is a row of the tests of how soon all members know.
type failure struct {
	size, victims int
	median        time.Duration // the limit
	long          bool
}

// checkTimesToKnow ends the victims at once, in several runs.
func checkTimesToKnow(t *testing.T, timeout time.Duration, end func(*Node), failures []failure) {
	for _, f := range failures {
		t.Run(fmt.Sprintf("%d of %d", f.victims, f.size), func(t *testing.T) {
			if f.long {
				longtest.Require(t)
			}
			var times []time.Duration
			for seed := range uint64(max(1, min(seeds(5, 21), longtest.Pick(300, 1000)/f.size))) {
				c := newHostCluster(t, seed, f.size, timeout)
				for _, n := range c.members[:f.victims] {
					end(n)
				}
				_, err := c.Await(2*time.Minute, 250*time.Millisecond)
				must(t, err)
				if wrong := c.deathsAmong(c.members[f.victims:]); len(wrong) > 0 {
					t.Errorf("seed %d: survivors were declared dead: %v", seed, wrong)
				}
				times = append(times, c.deaths[len(c.deaths)-1].at-c.members[0].checked.ended)
			}
			slices.Sort(times)
			t.Logf("all know after %v", times)
			if median := times[len(times)/2]; median > f.median {
				t.Errorf("the median is %v, want at most %v", median, f.median)
			}
		})
	}
}

func TestVanishedHostsAreKnownSoon(t *testing.T) {
	longtest.Require(t)
	checkTimesToKnow(t, hostTimeout, (*Node).Crash, []failure{
		{size: 2, victims: 1, median: hostTimeout * 13 / 10},
		{size: 3, victims: 1, median: hostTimeout * 13 / 10},
		{size: 10, victims: 1, median: hostTimeout * 13 / 10},
		{size: 50, victims: 1, median: hostTimeout * 13 / 10},
		{size: 1000, victims: 1, median: hostTimeout * 15 / 10, long: true},
		{size: 10, victims: 4, median: 3 * hostTimeout},
		{size: 100, victims: 33, median: 3 * hostTimeout},
	})
}

func TestManyCrashesAreKnownSoon(t *testing.T) {
	checkTimesToKnow(t, 0, (*Node).Kill, []failure{
		{size: 10, victims: 7, median: time.Second},
		{size: 50, victims: 35, median: time.Second},
		{size: 5, victims: 4, median: 5 * time.Second},
		{size: 10, victims: 9, median: 5 * time.Second},
	})
}

// during does something now, and undoes it after a while.
func (c *hostCluster) during(d time.Duration, do, undo func()) {
	do()
	c.After(d, undo)
}

func (c *hostCluster) pause(d time.Duration, nodes ...*Node) {
	for _, n := range nodes {
		c.during(d, n.Pause, n.Resume)
	}
}

// unplug pulls the cable of each node for a while.
func (c *hostCluster) unplug(d time.Duration, nodes ...*Node) {
	for i, n := range nodes {
		c.during(d, func() { n.Partition(i + 1) }, func() { n.Partition(0) })
	}
}

// troubles are no reason to take a host for vanished.
var troubles = map[string]func(c *hostCluster){
	"stopped process":       func(c *hostCluster) { c.pause(4*time.Second, c.members[0]) },
	"all but one stop":      func(c *hostCluster) { c.pause(3*time.Second, c.members[1:]...) },
	"all stop":              func(c *hostCluster) { c.pause(10*time.Second, c.members...) },
	"starved process":       func(c *hostCluster) { c.members[0].StallRepeatedly(1500*time.Millisecond, 5*time.Millisecond, true) },
	"outage of one":         func(c *hostCluster) { c.unplug(hostTimeout/2, c.members[0]) },
	"outage of all":         func(c *hostCluster) { c.unplug(hostTimeout/2, c.members...) },
	"loss":                  func(c *hostCluster) { c.Network().Loss = 0.1 },
	"round trips of 200 ms": func(c *hostCluster) { c.Network().Latency = Uniform(90*time.Millisecond, 110*time.Millisecond) },
	"round trips of 200 ms with loss": func(c *hostCluster) {
		c.Network().Latency, c.Network().Loss = Uniform(90*time.Millisecond, 110*time.Millisecond), 0.1
	},
	"stop with loss": func(c *hostCluster) {
		c.Network().Loss = 0.1
		c.pause(3*time.Second, c.members[0])
	},
	"watcher stops in an outage": func(c *hostCluster) {
		c.unplug(hostTimeout/2, c.members[0])
		c.After(hostTimeout*4/10, func() { c.pause(2*time.Second, c.members[1:]...) })
	},
	"broken link": func(c *hostCluster) {
		if a := c.members[0]; len(c.members) > 2 {
			b := a.watchers[0].watcher
			c.Cut(a, b)
			c.Cut(b, a)
		}
	},
	"host without UDP": func(c *hostCluster) {
		c.Network().LosslessStreams = true
		*c.members[0].Links() = Links{LossIn: 1, LossOut: 1}
	},
	"firewall rejects for a second": func(c *hostCluster) {
		c.Network().Reject = true
		c.unplug(time.Second, c.members[0])
	},
	"restart with Shutdown": func(c *hostCluster) {
		c.during(1500*time.Millisecond, c.members[0].Shutdown, func() { c.Restart(c.members[0], nil).Join(c.members[1], nil) })
	},
}

func TestHostTimeoutKillsNoSurvivor(t *testing.T) {
	for name, trouble := range troubles {
		t.Run(name, func(t *testing.T) {
			deathsWith := func(seed uint64, size int, timeout time.Duration) []death {
				c := newHostCluster(t, seed, size, timeout)
				trouble(c)
				c.run(t, 20*time.Second)
				return c.deaths
			}
			for _, size := range []int{2, 3, 10} {
				for seed := range uint64(seeds(3, 30)) {
					// Some troubles are fatal without the setting, too.
					if deaths := deathsWith(seed, size, hostTimeout); len(deaths) > 0 && len(deathsWith(seed, size, 0)) == 0 {
						t.Errorf("%d members, seed %d: %v", size, seed, deaths)
					}
				}
			}
		})
	}
}

// Idle streams outlast a firewall that is reloaded, so nothing looks like a crash.
func TestFirewallsThatRejectKillNobody(t *testing.T) {
	for _, hosts := range []struct{ rejecting, of int }{{1, 2}, {2, 3}, {3, 10}, {7, 10}, {10, 10}} {
		for _, timeout := range []time.Duration{0, hostTimeout / 4, hostTimeout} {
			for seed := range uint64(seeds(2, 20)) {
				c := newHostCluster(t, seed, hosts.of, timeout)
				c.Network().Reject = true
				c.unplug(time.Second, c.members[:hosts.rejecting]...)
				if c.run(t, 15*time.Second); len(c.deaths) > 0 {
					t.Errorf("%+v, HostTimeout %v, seed %d: %v", hosts, timeout, seed, c.deaths)
				}
			}
		}
	}
}

// Checks must not fill the backlog of a stalled process, also when its watchers
// vanish. Its host would then be silent, too.
func TestLongStallKeepsItsSuspicion(t *testing.T) {
	for seed := range uint64(seeds(2, 20)) {
		c := newHostCluster(t, seed, 20, hostTimeout)
		stalled := c.members[0]
		c.pause(time.Minute, stalled)
		c.run(t, time.Duration(1+seed%3)*time.Second)
		for _, w := range slices.Clone(stalled.watchers) {
			w.watcher.Crash()
		}
		c.run(t, 30*time.Second)
		first := slices.IndexFunc(c.deaths, func(d death) bool { return d.name == stalled.Name })
		if first < 0 || c.deaths[first].silent {
			t.Errorf("seed %d: %v is not dead after a suspicion: %v", seed, stalled, c.deaths)
		}
	}
}

// The members of a rack reach each other while it is cut off.
func TestCutOffRackHarmsNobody(t *testing.T) {
	for _, rack := range []struct{ size, of int }{{1, 3}, {1, 10}, {2, 5}, {3, 10}, {10, 30}} {
		for _, cut := range []time.Duration{1100 * time.Millisecond, 3 * time.Second, 10 * time.Second, 40 * time.Second} {
			for seed := range uint64(seeds(1, 10)) {
				c := newHostCluster(t, seed, rack.of, hostTimeout)
				inside, outside := c.members[:rack.size], c.members[rack.size:]
				for _, n := range inside {
					n.Partition(1)
				}
				c.run(t, cut)
				wrong := c.deathsAmong(inside) // later, the verdicts of the others arrive
				c.Heal()
				c.run(t, 15*time.Second)
				wrong = append(wrong, c.deathsAmong(outside)...)
				if d := c.FirstDisagreement(); len(wrong) > 0 || d != nil {
					t.Errorf("%v of %d cut off for %v, seed %d: in the end: %v; deaths on one side: %v", inside, rack.of, cut, seed, d, wrong)
				}
			}
		}
	}
}

// idleTraffic returns how many packets and streams the busiest and the average
// member begin in a second.
func idleTraffic(t *testing.T, size int, timeout time.Duration) (mean, most float64) {
	const period = 20 * time.Second
	c := newHostCluster(t, 1, size, timeout)
	before := make([]Traffic, size)
	for i, n := range c.members {
		before[i] = n.Traffic()
	}
	c.run(t, period)
	for i, n := range c.members {
		x := n.Traffic()
		rate := float64(x.PacketsOut-before[i].PacketsOut+x.Streams-before[i].Streams) / period.Seconds()
		mean, most = mean+rate/float64(size), max(most, rate)
	}
	return mean, most
}

func TestIdleTrafficDoesNotGrow(t *testing.T) {
	large := longtest.Pick(60, 300)
	if mean, _ := idleTraffic(t, large, 0); mean > 2.1 {
		t.Errorf("without HostTimeout, a member sends %.2f times a second, want a ping and an ack", mean)
	}
	small, _ := idleTraffic(t, 5, hostTimeout)
	if _, most := idleTraffic(t, large, hostTimeout); most > 1.2*small {
		t.Errorf("a member sends %.1f times a second among 5, and up to %.1f times among %d", small, most, large)
	}
}
