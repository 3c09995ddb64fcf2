package cluster

import (
	"context"
	"strings"
	"testing"
	"time"

	"github.com/memberlist/memberlist/internal/cluster/replica"
	"github.com/memberlist/memberlist/internal/testutil/longtest"
)

func aheadBy(d time.Duration) func(*counter) { return func(m *counter) { m.ahead = d } }

func TestEpochsRiseAfterPowerFailure(t *testing.T) {
	longtest.Require(t)
	t.Parallel()
	withCounters(t, func(t *testing.T, c *counterCluster) {
		c.start(threeVoters, onDisk, aheadBy(time.Hour))
		time.Sleep(time.Minute)
		owner, second, third := c.roles()
		before := c.epoch()
		c.net.Partition([]string{owner.name})
		if _, err := owner.add(1); err == nil {
			t.Fatal("the owner that is cut off confirms a write")
		}
		c.kill(owner, second, third)
		c.heal()
		c.start([]string{second.name, third.name}, withFilesOf(second, third))
		if after := c.epoch(); after <= before {
			t.Errorf("the epoch is %d after %d", after, before)
		}
		c.wantTotal(c.members[second.name], 50, 50)
		c.start([]string{owner.name}, withFilesOf(owner))
		c.wantTotal(c.members[second.name], 0, 50)
	})
}

func TestEpochsStayWithTheTime(t *testing.T) {
	t.Parallel()
	withCounters(t, func(t *testing.T, c *counterCluster) {
		check := func(after string) {
			t.Helper()
			owner, _, _ := c.roles()
			c.wantTotal(owner, 0, 0)
			owner.mu.RLock()
			defer owner.mu.RUnlock()
			if ahead := time.Until(time.UnixMicro(int64(owner.counts.space.Find("k").Version))); ahead > time.Second {
				t.Errorf("after %s, versions are %v ahead", after, ahead)
			}
		}
		c.start(threeVoters, onDisk)
		owner, _, _ := c.roles()
		c.kill(owner)
		c.start([]string{owner.name}, withFilesOf(owner))
		check("a crash of the owner")
		x, y, z := c.roles()
		for _, m := range []*counter{x, y, z} {
			_ = m.Close()
		}
		c.start(threeVoters, withFilesOf(x, y, z))
		check("a restart of all")
		c.restartAfterPowerFailure()
		check("a crash of all")
	})
}

// forget confirms a write that only the owner and one other voter have. Then the owner
// is cut off, and the other restarts without its data.
func (c *counterCluster) forget(change ...func(*counter)) (owner, blank *counter) {
	c.start(threeVoters, change...)
	owner, second, third := c.roles()
	c.net.Partition([]string{third.name})
	c.wantTotal(owner, 7, 7)
	c.kill(second)
	c.heal()
	c.net.Partition([]string{owner.name})
	c.start([]string{second.name}, change...)
	time.Sleep(30 * time.Second)
	return owner, c.members[second.name]
}

func TestVoterWithoutMemoryDoesNotCount(t *testing.T) {
	longtest.Require(t)
	t.Parallel()
	for name, storage := range map[string]func(*counter){"no directory": func(*counter) {}, "new directory": onDisk} {
		t.Run(name, func(t *testing.T) {
			withCounters(t, func(t *testing.T, c *counterCluster) {
				owner, blank := c.forget(storage)
				c.wantRefusal(blank, `only copy of confirmed writes: "`+owner.name)
				c.kill(blank) // a restart does not end the wait
				c.start([]string{blank.name}, withFilesOf(blank))
				blank = c.members[blank.name]
				c.wantRefusal(blank, "only copy")
				c.heal()
				time.Sleep(time.Minute)
				c.wantTotal(blank, 0, 7)
			})
		})
	}
}

func TestRemovalEndsWaitForVoter(t *testing.T) {
	t.Parallel()
	withCounters(t, func(t *testing.T, c *counterCluster) {
		owner, blank := c.forget()
		c.kill(owner)
		waiting, _ := blank.shards.Owner("k")
		c.wantProblem(c.members[waiting.Name], "shard_stuck", "ForceRemove")
		if err := blank.Memberlist().ForceRemove(owner.name); err != nil {
			t.Fatal(err)
		}
		c.wantTotal(blank, 1, 1)
	})
}

func TestVoterCountsOnceItHasCaughtUp(t *testing.T) {
	t.Parallel()
	withCounters(t, func(t *testing.T, c *counterCluster) {
		c.start([]string{"a", "b"}) // the founders need only a majority
		c.wantTotal(c.members["a"], 7, 7)
		c.start([]string{"c"})
		owner, second, _ := c.roles()
		c.kill(second)
		c.launch([]string{second.name})
		time.Sleep(time.Second)
		c.kill(owner)
		c.wantTotal(c.members[second.name], 0, 7)
	})
}

func TestShardWaitsForConfirmedWritesAfterStalledTransfer(t *testing.T) {
	t.Parallel()
	withCounters(t, func(t *testing.T, c *counterCluster) {
		c.start(threeVoters)
		owner, second, third := c.roles()
		_ = second.Drain(t.Context())
		c.net.Partition([]string{third.name})
		c.wantTotal(owner, 7, 7)
		third.updateStore(func(store *replica.Member, _ replica.Time) { store.Store.MaxBytes = 0 })
		c.heal()
		ctx, cancel := context.WithTimeout(t.Context(), 20*time.Second)
		defer cancel()
		_ = owner.Drain(ctx)
		c.wantRefusal(third, "")
		third.updateStore(func(store *replica.Member, _ replica.Time) { store.Store.MaxBytes = 1 << 20 })
		c.wantTotal(third, 0, 7)
	})
}

func withVoters(names ...string) func(*counter) { return func(m *counter) { m.voters = names } }

func TestSeparateMajoritiesStopShards(t *testing.T) {
	t.Parallel()
	withCounters(t, func(t *testing.T, c *counterCluster) {
		c.start([]string{"a", "b"})
		c.start([]string{"c", "d"}, withVoters("b", "c", "d"))
		for _, m := range c.members {
			c.wantProblem(m, "shards_differ", "runs no shard")
			c.wantRefusal(m, "Give all members the same voters")
		}
		c.kill(c.members["d"])
		_ = c.members["c"].Close()
		time.Sleep(30 * time.Second)
		c.wantRefusal(c.members["a"], `"d" has`) // it may only be cut off
		for _, name := range []string{"a", "b"} {
			if err := c.members[name].Memberlist().ForceRemove("d"); err != nil {
				t.Fatal(err)
			}
		}
		c.wantTotal(c.members["a"], 1, 1)
	})
}

func TestDeployStopsAtMisspelledVoter(t *testing.T) {
	longtest.Require(t)
	t.Parallel()
	withCounters(t, func(t *testing.T, c *counterCluster) {
		c.start(threeVoters)
		c.wantTotal(c.members["a"], 7, 7)
		_ = c.members["a"].Close()
		c.launch([]string{"a"}, withVoters("a", "b", "cc"))
		for range 600 {
			if c.members["a"].CheckReady() == nil {
				t.Fatal("the member with the misspelled voter is ready")
			}
			time.Sleep(100 * time.Millisecond)
		}
		if err := c.members["a"].CheckReady(); !strings.Contains(err.Error(), `"cc"`) {
			t.Errorf("the error does not name the voters: %v", err)
		}
		c.wantReady("b", "c")

		_ = c.members["a"].Close()
		c.start([]string{"a"})
		c.wantReady(threeVoters...)
		c.wantTotal(c.members["a"], 0, 7)
	})
}

func (c *counterCluster) wantReady(names ...string) {
	c.t.Helper()
	for _, name := range names {
		if err := c.members[name].CheckReady(); err != nil {
			c.t.Errorf("%s is not ready: %v", name, err)
		}
	}
}

func TestVotersChangeInSteps(t *testing.T) {
	t.Parallel()
	withCounters(t, func(t *testing.T, c *counterCluster) {
		c.start([]string{"a", "b", "c", "d"})
		total := 0
		for _, voters := range [][]string{{"a", "b", "c", "d"}, {"b", "c", "d"}} {
			for _, name := range []string{"a", "b", "c", "d"} {
				if err := c.members[name].Close(); err != nil {
					t.Error(err)
				}
				c.launch([]string{name}, withVoters(voters...))
				total++
				c.wantTotal(c.members[name], 1, total)
			}
		}
		time.Sleep(5 * time.Second)
		if problems := c.members["a"].Memberlist().Problems(); len(problems) > 0 {
			t.Errorf("after the deploys: %v", problems)
		}
	})
}

func TestRequestSaysWhyQuorumWaits(t *testing.T) {
	t.Parallel()
	withCounters(t, func(t *testing.T, c *counterCluster) {
		early := c.create("early", nil)
		c.wantRefusal(early, "call Start")
		go early.Start(t.Context())
		c.wantRefusal(early, "Start still waits")
		c.kill(early)

		c.start([]string{"a"})
		c.wantRefusal(c.members["a"], `no majority of the 3 voters is available, since these are unreachable or have not opened them: "b" "c"`)
		c.kill(c.members["a"])

		c.launch(threeVoters)
		for _, m := range c.members {
			c.wantRefusal(m, "wait for their first lease")
		}
	})
}
