package manualtest

import (
	"fmt"
	"io"
	"maps"
	"math/rand/v2"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/memberlist/memberlist"
	"github.com/memberlist/memberlist/discover"
	"github.com/memberlist/memberlist/internal/testutil/longtest"
	"github.com/memberlist/memberlist/internal/testutil/testbed"
	"github.com/memberlist/memberlist/memberlisttest"
)

// A fleet runs the registry of docs/delegates.md on 20 hosts. Periodic push/pulls
// would hide mistakes, so they come too late.
type fleet struct {
	t         *testing.T
	network   *memberlisttest.Network
	processes [20]*registry
	want      map[string]string // the values of all running processes, by ID
}

func withFleet(t *testing.T, f func(*fleet)) {
	synctest.Test(t, func(t *testing.T) {
		testbed.SleepToPresent()
		c := &fleet{t: t, network: testbed.Network(t), want: make(map[string]string)}
		c.network.SetAll(memberlisttest.Conditions{Latency: time.Millisecond})
		for i := range c.processes {
			c.start(i, hostName(i))
		}
		c.wantAgreement("a start of all at once", 10*time.Second)
		f(c)
	})
}

func hostName(i int) string { return fmt.Sprint("n", i) }

// start starts a process on a host, which registers before it joins. No other
// process uses its second key.
func (c *fleet) start(host int, name string) {
	conf := memberlist.DefaultLANConfig()
	conf.Name, conf.Transport = name, c.network.Transport(hostName(host))
	conf.LogOutput, conf.PushPullInterval = io.Discard, time.Hour
	g, err := newRegistry(conf)
	check(c.t, err)
	c.t.Cleanup(func() { g.list.Load().Shutdown() })
	c.processes[host] = g
	c.register(host, "service", 3000)
	c.register(host, "job-"+g.started, 30)
	go discover.Run(c.t.Context(), g.list.Load(), discover.Static(c.network.Addr("n0"), c.network.Addr("n1")))
}

// register writes a new value of the given size, or withdraws it if that is 0.
func (c *fleet) register(host int, key string, size int) {
	var value []byte
	if size > 0 {
		value = fmt.Appendf(nil, "%0*d", size, time.Now().UnixNano())
	}
	g := c.processes[host]
	check(c.t, g.register(key, value))
	c.want[record{Member: g.name, Started: g.started, Key: key}.id()] = string(value)
}

func (c *fleet) stop(host int, leaves bool) {
	g := c.processes[host]
	if leaves {
		check(c.t, g.list.Load().Leave(5*time.Second))
	}
	check(c.t, g.list.Load().Shutdown())
	for _, r := range g.records {
		if r.Member == g.name && r.Started == g.started {
			delete(c.want, r.id())
		}
	}
}

// wantAgreement checks that after a time, each process shows exactly the records
// of the running ones.
func (c *fleet) wantAgreement(event string, after time.Duration) {
	c.t.Helper()
	time.Sleep(after)
	for _, g := range c.processes {
		got := make(map[string]string)
		for _, r := range g.visible() {
			got[r.id()] = string(r.Value)
		}
		if !maps.Equal(got, c.want) {
			c.t.Fatalf("%v after %s, %s has other records or values:\n got %q\nwant %q",
				after, event, g.name, slices.Sorted(maps.Keys(got)), slices.Sorted(maps.Keys(c.want)))
		}
	}
}

func TestRegistryPassesTestDelegate(t *testing.T) {
	longtest.Require(t)
	memberlisttest.TestDelegate(t, func(t *testing.T, conf *memberlist.Config) memberlisttest.Replica {
		g, err := newRegistry(conf)
		check(t, err)
		write := func(r *rand.Rand) error {
			values := [][]byte{nil, []byte("a"), []byte("b")}
			return g.register(fmt.Sprint(r.IntN(10)), values[r.IntN(len(values))])
		}
		read := func() string {
			values := make(map[string]string)
			for _, r := range g.visible() {
				if r.Value != nil {
					values[r.id()] = string(r.Value)
				}
			}
			return fmt.Sprint(values)
		}
		return memberlisttest.Replica{List: g.list.Load(), Write: write, Read: read}
	}, memberlisttest.WithSeed(longtest.Seed(t)))
}

// A member that joins meanwhile loads no records of the absent ones.
func TestRegistryLeavesNoGapAfterAbsence(t *testing.T) {
	cutOff := func(hosts ...string) func(*fleet) func() {
		return func(c *fleet) func() {
			c.network.Partition(hosts)
			return c.network.Heal
		}
	}
	for name, begin := range map[string]func(*fleet) (end func()){
		"one is cut off":    cutOff("n19"),
		"three are cut off": cutOff("n3", "n4", "n11"),
		"one leaves and joins again": func(c *fleet) func() {
			list := c.processes[19].list.Load()
			check(c.t, list.Leave(5*time.Second))
			return func() {
				_, err := list.Join([]string{c.network.Addr("n0")})
				check(c.t, err)
			}
		},
	} {
		t.Run(name, func(t *testing.T) {
			longtest.Require(t)
			withFleet(t, func(c *fleet) {
				end := begin(c)
				time.Sleep(time.Minute)
				c.stop(5, true)
				c.start(5, "new")
				time.Sleep(5 * time.Second)
				end()
				c.awaitMembers()
				c.wantAgreement("all list each other", 5*time.Second)
			})
		})
	}
}

func (c *fleet) awaitMembers() {
	lacksOne := func(g *registry) bool { return g.list.Load().NumMembers() != len(c.processes) }
	for begun := time.Now(); slices.ContainsFunc(c.processes[:], lacksOne); time.Sleep(100 * time.Millisecond) {
		if time.Since(begun) > 2*time.Minute {
			c.t.Fatal("the members do not list each other")
		}
	}
}

// In the longer outage, the members declare each other dead.
func TestRegistryAgreesAfterOutage(t *testing.T) {
	longtest.Require(t)
	withFleet(t, func(c *fleet) {
		for _, test := range []struct{ outage, limit time.Duration }{
			{200 * time.Millisecond, time.Second},
			{time.Minute, time.Minute},
		} {
			c.network.Partition([]string{"n3", "n4", "n11"})
			for host, g := range c.processes {
				c.register(host, "service", 3000)
				c.register(host, "job-"+g.started, 30*(host%2))
			}
			time.Sleep(test.outage)
			c.network.Heal()
			c.wantAgreement(fmt.Sprint("an outage of ", test.outage), test.limit)
		}
	})
}

func TestRegistryHidesReplacedMembers(t *testing.T) {
	longtest.Require(t)
	for name, test := range map[string]struct {
		suffix string // of the new names
		leaves bool
		limit  time.Duration
	}{
		"same names":          {"", true, 4 * time.Second},
		"new names":           {"-new", true, 4 * time.Second},
		"same names, crashes": {"", false, 4 * time.Second},
		"new names, crashes":  {"-new", false, 20 * time.Second},
	} {
		t.Run(name, func(t *testing.T) {
			if !test.leaves {
				longtest.Require(t)
			}
			withFleet(t, func(c *fleet) {
				for host := range c.processes {
					c.register(host, "service", 3000) // may arrive after its writer has gone
					c.stop(host, test.leaves)
					time.Sleep(10 * time.Millisecond)
					c.start(host, hostName(host)+test.suffix)
					check(c.t, c.processes[host].list.Load().WaitReady(c.t.Context()))
				}
				c.wantAgreement("a rolling restart", test.limit)

				c.stop(10, true)
				time.Sleep(time.Second)
				c.start(10, "last")
				c.wantAgreement("a further restart", 4*time.Second)
				last := c.processes[10]
				last.mu.Lock()
				defer last.mu.Unlock()
				if len(last.records) != len(c.want) {
					c.t.Errorf("a new member stores %d records, but only %d are visible", len(last.records), len(c.want))
				}
			})
		})
	}
}
