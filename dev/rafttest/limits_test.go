package rafttest

import (
	"testing"
	"time"

	"github.com/memberlist/memberlist/dev/compare/raftcluster"
)

// Each test in this file shows a limit that the page states, and then follows
// the page's advice.

func TestLimitOfShrinking(t *testing.T) {
	stopThree := func(c cluster) {
		for _, name := range []string{"e", "d", "c"} {
			c.Leave(name)
			wait(10)
		}
	}
	run(t, "with the old size", 5, func(c cluster) {
		stopThree(c)
		c.WantVoters(raftcluster.NoLeader)
	})
	run(t, "with a lower size", 5, func(c cluster) {
		*c.size = 3
		for _, name := range c.Running() {
			c.Leave(name)
			c.Start(name)
			c.awaitAllVoters()
		}
		stopThree(c)
		c.WantVoters("a b c")
	})
}

func TestLimitOfReplacements(t *testing.T) {
	run(t, "two of three at once", 3, func(c cluster) {
		c.Crash("b", "c")
		c.startAll("d", "e")
		c.wantVotersAfter(30, raftcluster.NoLeader)
	})
	run(t, "each after the last newcomer knows the leader", 3, func(c cluster) {
		for _, old := range c.Running() {
			c.Crash(old)
			c.Start(old + "2")
			for deadline := time.Now().Add(time.Minute); c.lacksLeader(old+"2") && time.Now().Before(deadline); {
				wait(0.1)
			}
		}
		c.awaitAllVoters()
	})
}

func TestLimitOfClosedPorts(t *testing.T) {
	run(t, "three newcomers at once", 3, func(c cluster) {
		for _, name := range []string{"d", "e", "f"} {
			c.Start(name, raftcluster.WithClosedPort)
		}
		c.wantVotersAfter(15, raftcluster.NoLeader)
	})
	run(t, "one newcomer, which is stopped because it finds no leader", 3, func(c cluster) {
		c.Start("d", raftcluster.WithClosedPort)
		c.wantVotersAfter(15, "a b c d")
		if !c.lacksLeader("d") {
			c.T.Error("d knows the leader, so a deploy would go on")
		}
		c.Leave("d")
		c.awaitAllVoters()
	})
}

func TestLimitOfAddresses(t *testing.T) {
	moveAll := func(c cluster) {
		c.Crash("a", "b", "c")
		for _, name := range []string{"a", "b", "c"} {
			c.Start(name, raftcluster.OnHost(name+"2"))
		}
	}
	swap := func(c cluster) {
		c.Crash("b", "c")
		c.Start("b", raftcluster.OnHost("c"))
		c.Start("c", raftcluster.OnHost("b"))
	}
	run(t, "all move", 3, func(c cluster) {
		moveAll(c)
		c.wantVotersAfter(30, raftcluster.NoLeader)
	})
	run(t, "two swap their addresses", 3, func(c cluster) {
		swap(c)
		wait(30)
		if !c.hasOldAddress("a") {
			c.T.Error("Raft has accepted the swap")
		}
	})
	run(t, "with DNS names", 3, func(c cluster) {
		swap(c)
		c.awaitAllVoters()
		moveAll(c)
		c.awaitAllVoters()
	}, raftcluster.WithDNSName)
}

func TestLimitOfBootstrap(t *testing.T) {
	restartEmpty := func(c cluster, options ...raftcluster.Option) {
		c.Crash("a")
		c.WipeDisk("a")
		c.Partition("a")
		c.Start("a", options...)
		wait(15)
	}
	run(t, "a server with an empty disk bootstraps again", 3, func(c cluster) {
		restartEmpty(c, raftcluster.Bootstrap)
		if leaders := c.Leaders(); len(leaders) != 2 {
			c.T.Errorf("%v take writes, want a split brain", leaders)
		}
	})
	run(t, "it starts like any other", 3, func(c cluster) {
		restartEmpty(c)
		if leaders := c.Leaders(); len(leaders) != 1 {
			c.T.Errorf("%v take writes, want one server", leaders)
		}
		c.Heal()
		c.awaitAllVoters()
	})
}

func TestLimitOfBlockedUDP(t *testing.T) {
	run(t, "the voters stay until UDP passes", 3, func(c cluster) {
		c.BlockUDP(true)
		c.Start("d")
		c.wantVotersAfter(30, "a b c")
		c.BlockUDP(false)
		c.awaitAllVoters()
	})
}
