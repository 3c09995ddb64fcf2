package cluster

// This file tests the writes to maps while the clock of the epochs is ahead of the time.

import (
	"context"
	"sync"
	"testing"
	"time"

	"github.com/memberlist/memberlist/internal/testutil/longtest"
)

// wantLaterWriteWins lets one member write, and then another that is cut off from it.
func (c *counterCluster) wantLaterWriteWins(first, second *counter) {
	c.t.Helper()
	put, deleted := "put by "+second.name, "deleted by "+second.name
	check := func(err error) {
		if err != nil {
			c.t.Fatal(err)
		}
	}
	c.net.Partition([]string{second.name})
	check(first.counts.Put(put, 1))
	check(first.counts.Put(deleted, 1))
	time.Sleep(100 * time.Millisecond)
	check(second.counts.Put(put, 2))
	check(second.counts.Delete(deleted))
	c.heal()
	time.Sleep(40 * time.Second)
	for _, m := range []*counter{first, second} {
		if v, _ := m.counts.Get(put); v != 2 {
			c.t.Errorf("%s: the later Put of %s has lost to that of %s", m.name, second.name, first.name)
		}
		if _, ok := m.counts.Get(deleted); ok {
			c.t.Errorf("%s: the later Delete of %s has lost to the Put of %s", m.name, second.name, first.name)
		}
	}
}

func (c *counterCluster) restartAfterPowerFailure() {
	a, b, third := c.roles()
	c.kill(a, b, third)
	c.heal()
	c.start(threeVoters, withFilesOf(a, b, third))
}

func TestLaterWriteWinsAfterPowerFailure(t *testing.T) {
	longtest.Require(t)
	t.Parallel()
	withCounters(t, func(t *testing.T, c *counterCluster) {
		c.start(threeVoters, onDisk)
		c.restartAfterPowerFailure()
		owner, other, _ := c.roles()
		c.wantLaterWriteWins(owner, other)
		c.wantLaterWriteWins(other, owner)
	})
}

func TestLaterWriteWinsAfterRestartAbove(t *testing.T) {
	longtest.Require(t)
	t.Parallel()
	withCounters(t, func(t *testing.T, c *counterCluster) {
		var once sync.Once
		c.start([]string{"a", "b", "c", "d", "e"}, func(m *counter) {
			m.work = func(ctx context.Context, shard Shard) {
				once.Do(func() { _ = shard.RestartAbove(shard.Epoch + 3600e6) })
				m.serve(ctx, shard)
			}
		})
		for _, name := range []string{"a", "d", "e"} { // a voter, and members that are none
			if owner, _, _ := c.roles(); owner.name != name {
				c.wantLaterWriteWins(owner, c.members[name])
			}
		}
	})
}

func TestKVLeavesOtherMapsToWallClock(t *testing.T) {
	t.Parallel()
	withCounters(t, func(t *testing.T, c *counterCluster) {
		var store *KV[int]
		var starting sync.WaitGroup
		for _, name := range []string{"a", "b"} {
			m := &counter{name: name, Node: New(c.net.LANConfig(name), Options{Seeds: fixedSeeds(c.net.Addr("a"), c.net.Addr("b"))})}
			m.counts, c.members[name] = OpenMap[int](m.Node, "counts"), m
			if name == "a" {
				store = OpenKV[int](m.Node, "store", KVOptions{Voters: []string{"a"}, AllowInMemory: true})
			}
			starting.Go(func() {
				if err := m.Start(t.Context()); err != nil {
					t.Error(err)
				}
			})
		}
		starting.Wait()
		store.store.shards.runner.Supersede(0, uint64(time.Now().Add(time.Hour).UnixMicro()))
		time.Sleep(15 * time.Second)
		c.wantLaterWriteWins(c.members["a"], c.members["b"])
	})
}
