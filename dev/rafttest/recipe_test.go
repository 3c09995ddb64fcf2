package rafttest

import (
	"context"
	"sync/atomic"
	"testing"
	"time"

	"github.com/memberlist/memberlist/dev/compare/adapter/ours"
	"github.com/memberlist/memberlist/dev/compare/raftcluster"
)

// TestHazardsOfEvents plays the situations in which a program that acts on
// events loses voters. The members do not set DisableFastCrashDetection.
func TestHazardsOfEvents(t *testing.T) {
	for name, hazard := range map[string]func(*raftcluster.Cluster){
		"the leader crashes twice":        raftcluster.LeaderCrashesTwice,
		"restarts overlap":                raftcluster.RestartsOverlap,
		"the leader transfers and leaves": func(c *raftcluster.Cluster) { raftcluster.LeaderTransfersAndLeaves(c, 5*time.Millisecond, 0) },
	} {
		run(t, name, 3, func(c cluster) {
			hazard(c.Cluster)
			c.awaitAllVoters()
		})
	}
}

func TestKeepVotersEndsWithItsContext(t *testing.T) {
	run(t, "on the leader", 3, func(c cluster) {
		ctx, cancel := context.WithTimeout(context.Background(), 2500*time.Millisecond)
		defer cancel()
		var hasReturned atomic.Bool
		go func(leader *raftcluster.Server) {
			keepVoters(ctx, ours.List(leader.Node), leader.Raft, 3)
			hasReturned.Store(true)
		}(c.Server("a"))
		wait(4)
		if !hasReturned.Load() {
			c.T.Error("keepVoters still runs")
		}
	})
}

func TestRestarts(t *testing.T) {
	run(t, "two crash, and only the follower returns", 3, func(c cluster) {
		c.Crash("c")
		wait(1.5)
		c.Crash("a")
		wait(0.5)
		c.Start("c")
		c.wantVotersAfter(30, "a b c")
	})
	run(t, "the leader crashes while a follower reboots", 3, func(c cluster) {
		c.LoseHost("c")
		wait(30)
		c.Crash("a")
		wait(10)
		c.Start("c")
		c.wantVotersAfter(30, "a b c")
	})
	run(t, "all stop in turn, and two return", 3, func(c cluster) {
		for _, name := range []string{"c", "b", "a"} {
			c.Leave(name)
			wait(30)
		}
		c.startAll("b", "c")
		c.wantVotersAfter(30, "a b c")
	})
	run(t, "all restart, and their joins fail", 3, func(c cluster) {
		c.Crash("a", "b", "c")
		wait(300)
		c.Start("b", raftcluster.WithoutJoin)
		c.Start("c", raftcluster.WithoutJoin)
		c.wantVotersAfter(30, "a b c")
		c.Start("a")
		c.awaitAllVoters()
	})
	for name, extra := range map[string][]string{"three servers": nil, "more servers than intended": {"d", "e"}} {
		run(t, "a full restart of "+name, 3, func(c cluster) {
			c.startAll(extra...)
			c.awaitAllVoters()
			all := c.Running()
			for i := range all {
				c.Crash(all[len(all)-1-i]) // the leader is last
				wait(1)
			}
			c.startAll(all...)
			c.awaitAllVoters()
		})
	}
	run(t, "quick restarts among more servers than intended", 3, func(c cluster) {
		c.startAll("d", "e")
		c.awaitAllVoters()
		raftcluster.RestartsOverlap(c.Cluster)
		c.awaitAllVoters()
	})
	run(t, "a follower returns with an empty disk", 3, func(c cluster) {
		c.Crash("c")
		c.WipeDisk("c")
		c.Start("c")
		c.awaitAllVoters()
		c.Crash("a")
		c.wantVotersAfter(15, "a b c")
	})
}

func TestRollingDeploys(t *testing.T) {
	for name, deploy := range map[string]func(c cluster, old, fresh string){
		"new names, each started first": func(c cluster, old, fresh string) {
			c.Start(fresh)
			wait(3)
			c.Leave(old)
		},
		"new names, each stopped first": func(c cluster, old, fresh string) {
			c.Leave(old)
			wait(3)
			c.Start(fresh)
		},
		"new names at the old addresses": func(c cluster, old, fresh string) {
			c.Leave(old)
			wait(3)
			c.Start(fresh, raftcluster.OnHost(old))
		},
		"the old names at new addresses": func(c cluster, old, fresh string) {
			c.Leave(old)
			wait(3)
			c.Start(old, raftcluster.OnHost(fresh))
		},
	} {
		run(t, name, 3, func(c cluster) {
			for _, old := range c.Running() {
				deploy(c, old, old+"2")
				wait(7) // for an election
			}
			c.awaitAllVoters()
		})
	}
	run(t, "three new servers start, and then the old ones stop", 3, func(c cluster) {
		c.startAll("d", "e", "f")
		wait(5)
		for _, old := range []string{"a", "b", "c"} {
			c.Leave(old)
			wait(4)
		}
		c.awaitAllVoters()
	})
	run(t, "a leader that has left runs on", 3, func(c cluster) {
		c.Start("d")
		c.awaitAllVoters()
		if err := c.Server("a").Node.Leave(0); err != nil {
			c.T.Fatal(err)
		}
		c.wantVotersAfter(15, "b c d")
	})
}

func TestReplacements(t *testing.T) {
	run(t, "the leader crashes soon after a replacement", 3, func(c cluster) {
		c.Crash("c")
		wait(1)
		c.Start("d")
		wait(2)
		c.Crash("a")
		c.wantVotersAfter(15, "a b d")
	})
	run(t, "a follower moves, and then the leader crashes", 3, func(c cluster) {
		c.Crash("c")
		c.Start("c", raftcluster.OnHost("other"))
		c.awaitAllVoters()
		c.Crash("a")
		c.wantVotersAfter(15, "a b c")
	})
	run(t, "two of five fail, and are replaced in turn", 5, func(c cluster) {
		c.Crash("d", "e")
		c.Start("f")
		wait(5)
		c.Crash("a") // with six voters, that would cost the quorum
		wait(10)
		if c.Voters() == raftcluster.NoLeader {
			c.T.Fatal("the replacement has not restored the tolerance of one failure")
		}
		c.Start("a")
		c.Start("g")
		c.awaitAllVoters()
	})
	run(t, "members without Raft neither vote nor count", 3, func(c cluster) {
		c.Start("x", raftcluster.WithoutRaft)
		c.Crash("c")
		c.wantVotersAfter(15, "a b c")
	})
}

// TestStaleLists plays situations in which a wrong change would make Raft wait
// forever for a server that is gone.
func TestStaleLists(t *testing.T) {
	run(t, "a lost voter is still listed while another restarts", 3, func(c cluster) {
		c.LoseHost("b")
		c.Start("d")
		c.Leave("c")
		wait(3)
		c.Start("c")
		c.awaitAllVoters()
	})
	run(t, "a lost voter is still listed, and a running one is not", 3, func(c cluster) {
		c.PartitionGossip("c")
		wait(20)
		c.LoseHost("b")
		c.Start("d")
		wait(20)
		c.Heal()
		c.awaitAllVoters()
	})
	run(t, "a newcomer is lost as soon as it is listed", 3, func(c cluster) {
		c.LoseHost("c")
		c.Start("d")
		wait(0.01)
		c.LoseHost("d")
		c.wantVotersAfter(30, "a b c")
	})
	run(t, "one voter moves while another is not listed", 3, func(c cluster) {
		c.PartitionGossip("c")
		wait(20)
		c.BlockUDP(true) // so that the leader finds both changes in one round
		c.Crash("b")
		c.Start("b", raftcluster.OnHost("other"))
		c.Start("d")
		wait(10)
		c.BlockUDP(false)
		wait(10)
		c.Heal()
		c.awaitAllVoters()
	})
}

func TestPartitions(t *testing.T) {
	for name, p := range map[string]struct {
		size   int
		side   []string
		voters string
	}{
		"the leader of three": {3, []string{"a"}, "a b c"},
		"the leader of five":  {5, []string{"a"}, "a b c d e"},
		"two of five":         {5, []string{"a", "b"}, "a b c d e"},
	} {
		run(t, "gossip does not reach "+name+", and the leader crashes", p.size, func(c cluster) {
			c.PartitionGossip(p.side...)
			c.wantVotersAfter(60, p.voters)
			c.Crash("a")
			c.wantVotersAfter(15, p.voters)
		})
	}
	run(t, "gossip splits four servers evenly, and the leader's side fails", 3, func(c cluster) {
		c.Start("d")
		c.awaitAllVoters()
		c.PartitionGossip("a", "b")
		c.wantVotersAfter(60, "a b c d")
		c.Crash("a", "b")
		c.Heal()
		c.Start("b")
		c.awaitAllVoters()
	})
	run(t, "the leader is cut off", 3, func(c cluster) {
		c.Partition("a")
		c.wantVotersAfter(60, "a b c")
		c.Heal()
		c.awaitAllVoters()
	})
	run(t, "four servers split evenly", 3, func(c cluster) {
		c.Start("d")
		c.awaitAllVoters()
		c.Partition("a", "b")
		c.wantVotersAfter(60, raftcluster.NoLeader)
		c.Heal()
		c.awaitAllVoters()
	})
	run(t, "a voter is cut off, is replaced, and returns", 3, func(c cluster) {
		c.Partition("c")
		wait(30)
		c.Start("d")
		c.wantVotersAfter(15, "a b d")
		c.Heal()
		c.awaitAllVoters()
	})
}
