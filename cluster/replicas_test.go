package cluster

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/memberlist/memberlist"
	"github.com/memberlist/memberlist/internal/cluster/format"
	"github.com/memberlist/memberlist/internal/testutil/longtest"
	"github.com/memberlist/memberlist/internal/testutil/nodetest"
	"github.com/memberlist/memberlist/memberlisttest"
)

// startReplica starts the member "old", which has the only replica of the prices.
func (c *testCluster) startReplica() *Node {
	old := c.new("old")
	prices := OpenMap[price](old, "prices")
	c.mustStart(old)
	prices.Put("tea", price{3})
	time.Sleep(15 * time.Second)
	return old
}

// newWithPrices is like new, but opens the prices.
func (c *testCluster) newWithPrices(name string) *Node {
	n := c.new(name)
	OpenMap[price](n, "prices")
	return n
}

// cutOffReplica sets whether the hosts "old" and "new" reach only the others.
func (c *testCluster) cutOffReplica(isCut bool) {
	c.net.Link("old", "new").Set(memberlisttest.Conditions{Cut: isCut})
	c.net.Link("new", "old").Set(memberlisttest.Conditions{Cut: isCut})
}

func TestStartWaitsForOnlyReplica(t *testing.T) {
	t.Parallel()
	run(t, 2, func(t *testing.T, c *testCluster) {
		c.startReplica()
		c.cutOffReplica(true)
		var log nodetest.SafeBuffer
		n := c.newWith("new", func(conf *memberlist.Config) { conf.LogOutput = &log })
		prices, started := OpenMap[price](n, "prices"), make(chan error, 1)
		go func() { started <- n.Start(t.Context()) }()
		if time.Sleep(3 * time.Minute); len(started) > 0 {
			t.Fatalf("Start returns %v with %d prices", <-started, prices.Len())
		}

		wantCallsToName(t, n, prices, `"old"`)
		isWarning := func(p memberlist.Problem) bool {
			return p.Code == memberlist.CodeNotReady && p.Severity == memberlist.SeverityWarning && strings.Contains(p.Text, `"old"`)
		}
		if problems := n.Memberlist().Problems(); !slices.ContainsFunc(problems, isWarning) {
			t.Errorf("the problems are %v", problems)
		}
		if !strings.Contains(log.String(), "stop those members, or set Config.MayStartEmpty") {
			t.Errorf("the log lacks the ways out:\n%s", log.String())
		}

		c.cutOffReplica(false)
		c.eventually(10*time.Second, "Start returns", func() bool { return len(started) > 0 })
		if err := <-started; err != nil || prices.Len() != 1 || slices.ContainsFunc(n.Memberlist().Problems(), isWarning) {
			t.Errorf("Start returns %v with %d prices, and the problems %v", err, prices.Len(), n.Memberlist().Problems())
		}
	})
}

// The Dir has run, but with a program that lacked the map.
func TestRestartDoesNotEndWaitForReplica(t *testing.T) {
	t.Parallel()
	runWithDisk(t, 2, Options{}, func(t *testing.T, c *testCluster) {
		c.startReplica()
		c.start("new").Close()
		c.cutOffReplica(true)
		for range 2 {
			n := c.new("new")
			OpenMap[price](n, "prices")
			if err := startWithin(n, time.Minute); !strings.Contains(fmt.Sprint(err), `"old"`) {
				t.Fatalf("Start returns %v", err)
			}
		}
	})
}

// The only replica fails after the node has joined, and before the map has arrived.
func TestStartWaitsForFailedReplica(t *testing.T) {
	longtest.Require(t)
	t.Parallel()
	partition := func(c *testCluster) { c.net.Partition([]string{"old"}) }
	for name, test := range map[string]struct {
		fail, end func(*testCluster)
		want      int
	}{
		"the partition heals": {partition, func(c *testCluster) { c.net.Heal() }, 1},
		"it restarts from its Dir": {func(c *testCluster) { c.crash("old") }, func(c *testCluster) {
			c.mustStart(c.newWithPrices("old"))
		}, 1},
		"it is removed": {partition, func(c *testCluster) { c.nodes[0].Memberlist().ForceRemove("old") }, 0},
	} {
		t.Run(name, func(t *testing.T) {
			runWithDisk(t, 2, Options{}, func(t *testing.T, c *testCluster) {
				c.nodes = append(c.nodes, c.startReplica())
				c.cutOffReplica(true)
				var log nodetest.SafeBuffer
				n := c.newWith("new", func(conf *memberlist.Config) { conf.LogOutput = &log })
				prices, started := OpenMap[price](n, "prices"), make(chan error, 1)
				go func() { started <- n.Start(t.Context()) }()
				time.Sleep(time.Second)
				test.fail(c)
				c.cutOffReplica(false)
				if time.Sleep(time.Minute); len(started) > 0 {
					t.Fatalf("Start returns %v with %d prices", <-started, prices.Len())
				}
				wantCallsToName(t, n, prices, `"old"`)
				if !strings.Contains(log.String(), "memberlist remove") {
					t.Errorf("the log lacks the way out:\n%s", log.String())
				}

				test.end(c)
				c.eventually(time.Minute, "Start returns", func() bool { return len(started) > 0 })
				if err := <-started; err != nil || prices.Len() != test.want {
					t.Errorf("Start returns %v with %d prices, want %d", err, prices.Len(), test.want)
				}
			})
		})
	}
}

// The members that remain have no maps, but still know who had.
func TestStartWaitsForRestartOfReplica(t *testing.T) {
	t.Parallel()
	for name, test := range map[string]struct {
		end    func(*testCluster)
		within time.Duration
		want   int
	}{
		"it restarts":   {func(c *testCluster) { c.mustStart(c.newWithPrices("old")) }, 5 * time.Second, 1},
		"it is removed": {func(c *testCluster) { c.nodes[0].Memberlist().ForceRemove("old") }, 5 * time.Second, 0},
		"it stays away": {func(*testCluster) {}, time.Minute, 0},
	} {
		t.Run(name, func(t *testing.T) {
			runWithDisk(t, 2, Options{}, func(t *testing.T, c *testCluster) {
				c.nodes = append(c.nodes, c.startReplica())
				c.crash("old")
				time.Sleep(10 * time.Second)
				n := c.new("new")
				prices, started := OpenMap[price](n, "prices"), make(chan error, 1)
				go func() { started <- n.Start(t.Context()) }()
				time.Sleep(20 * time.Second)
				if err := n.CheckReady(); !strings.Contains(fmt.Sprint(err), `"old"`) {
					t.Fatalf("CheckReady returns %v with %d prices", err, prices.Len())
				}
				test.end(c)
				c.eventually(test.within, "Start returns", func() bool { return len(started) > 0 })
				if err := <-started; err != nil || prices.Len() != test.want {
					t.Errorf("Start returns %v with %d prices, want %d", err, prices.Len(), test.want)
				}
			})
		})
	}
}

// The node is left alone in the middle of the transfer.
func TestLoneStartWaitsForFailedReplica(t *testing.T) {
	t.Parallel()
	runWithDisk(t, 0, Options{}, func(t *testing.T, c *testCluster) {
		old := c.newWithPrices("n0")
		c.mustStart(old)
		for i := range 2000 {
			c.put(OpenMap[price](old, "prices"), fmt.Sprint(i), i)
		}
		time.Sleep(15 * time.Second)
		c.net.Link("n0", "new").Set(memberlisttest.Conditions{Bandwidth: 5000})
		time.AfterFunc(time.Second, func() { c.net.Partition([]string{"n0"}) })
		if err := startWithin(c.newWithPrices("new"), time.Minute); !strings.Contains(fmt.Sprint(err), "memberlist remove") {
			t.Errorf("Start returns %v", err)
		}
	})
}

// Each of these members may have the map, and fails while the node waits for it.
func TestStartDoesNotWaitForFailedMemberInVain(t *testing.T) {
	t.Parallel()
	for name, prepare := range map[string]func(*testCluster){
		"the node has run with its Dir": func(c *testCluster) {
			c.startReplica()
			c.add(c.newWithPrices("new")).Close()
		},
		"the member is starting": func(c *testCluster) {
			old := c.newWithPrices("old")
			old.opts.MinMembers, old.opts.BootstrapTimeout = 10, time.Hour
			go old.Start(c.t.Context())
		},
		"the map is new to others with too many to list": func(c *testCluster) {
			for _, n := range []*Node{c.nodes[0], c.start("old")} {
				for i := range format.MaxListed + 1 {
					OpenMap[price](n, fmt.Sprint("tenant", i))
				}
			}
		},
	} {
		t.Run(name, func(t *testing.T) {
			runWithDisk(t, 2, Options{}, func(t *testing.T, c *testCluster) {
				prepare(c)
				time.Sleep(5 * time.Second)
				c.net.Partition([]string{"old"})
				if err := startWithin(c.newWithPrices("new"), 30*time.Second); err != nil {
					t.Error(err)
				}
			})
		})
	}
}

func TestStartDoesNotWaitForReplicaInVain(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		prepare func(*testCluster, *memberlist.Config)
		within  time.Duration
	}{
		"MayStartEmpty": {func(c *testCluster, conf *memberlist.Config) {
			c.startReplica()
			c.cutOffReplica(true)
			conf.MayStartEmpty = true
		}, 11 * time.Second},
		"another replica answers": {func(c *testCluster, _ *memberlist.Config) {
			c.startReplica()
			OpenMap[price](c.nodes[1], "prices").Wait(context.Background())
			time.Sleep(time.Second)
			c.cutOffReplica(true)
		}, time.Second},
		"the operator stops it": {func(c *testCluster, _ *memberlist.Config) {
			old := c.startReplica()
			c.cutOffReplica(true)
			time.AfterFunc(time.Minute, func() { old.Close() })
		}, 75 * time.Second},
		"its host has failed": {func(c *testCluster, _ *memberlist.Config) {
			c.startReplica()
			c.net.Partition([]string{"old"})
		}, 30 * time.Second},
		"it is a visitor": {func(c *testCluster, _ *memberlist.Config) {
			c.opts.Visitor = true
			c.startReplica()
			c.cutOffReplica(true)
		}, 11 * time.Second},
		"it has returned without this package": {func(c *testCluster, _ *memberlist.Config) {
			c.startReplica().Memberlist().Shutdown()
			c.net.Join(c.net.Create(c.net.LANConfig("old")), "n0")
			time.Sleep(time.Minute)
		}, 15 * time.Second},
	} {
		t.Run(name, func(t *testing.T) {
			run(t, 2, func(t *testing.T, cluster *testCluster) {
				n := cluster.newWith("new", func(conf *memberlist.Config) { c.prepare(cluster, conf) })
				OpenMap[price](n, "prices")
				if err := startWithin(n, c.within); err != nil {
					t.Error(err)
				}
			})
		})
	}
}

// A seed's host is lost, so the attempt to join it takes Config.TCPTimeout. No living
// member has a complete replica of a map that the program does not open.
func TestUnopenedMapDoesNotWaitForLostSeed(t *testing.T) {
	t.Parallel()
	runWithDisk(t, 2, Options{}, func(t *testing.T, c *testCluster) {
		c.net.Partition([]string{"n1"})
		before := c.new("a")
		retired := OpenMap[price](before, "retired")
		c.mustStart(before)
		c.put(retired, "tea", 3)
		c.put(OpenMap[price](c.nodes[0], "tenant"), "tea", 3)
		time.Sleep(20 * time.Second)
		before.Close()

		n := c.new("a")
		if took, err := c.startTime(n, c.net.Addr("n0"), c.net.Addr("n1")); err != nil || took > 3*time.Second {
			t.Errorf("after %v: %v", took, err)
		}
		for _, name := range []string{"retired", "tenant"} {
			if p, _, err := OpenMap[price](n, name).Lookup("tea"); err != nil || p.Cents != 3 {
				t.Errorf("%s has %v: %v", name, p, err)
			}
		}
	})
}

// The survivor asks the starting node to keep a map that the lost member has listed.
func TestKeptMapDoesNotWaitForLostMember(t *testing.T) {
	t.Parallel()
	runWithDisk(t, 2, Options{}, func(t *testing.T, c *testCluster) {
		c.put(OpenMap[price](c.nodes[0], "tenant"), "tea", 3)
		time.Sleep(5 * time.Second)
		c.net.Partition([]string{"n1"})
		time.Sleep(15 * time.Second)
		n := c.new("new")
		if took, err := c.startTime(n, c.net.Addr("n0"), c.net.Addr("n1")); err != nil || took > 3*time.Second {
			t.Errorf("after %v: %v", took, err)
		}
		c.eventually(time.Second, "the node keeps the map", func() bool {
			return slices.ContainsFunc(n.Inspect(0), func(m SpaceInfo) bool { return m.Name == "tenant" && m.Len == 1 })
		})
	})
}
