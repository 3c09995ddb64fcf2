package cluster

import (
	"context"
	"sync/atomic"
	"testing"
	"time"

	"github.com/memberlist/memberlist/internal/testutil/longtest"
)

// hangOwner cuts the owner off until a handler has outlived its lease. The
// handler returns when release is called.
func (c *counterCluster) hangOwner() (owner *counter, release func()) {
	owner, _, _ = c.roles()
	hanging, release := context.WithCancel(context.Background())
	owner.hold(func(context.Context) { <-hanging.Done() })
	c.net.Partition([]string{owner.name})
	time.Sleep(12 * time.Second)
	return owner, release
}

// runOthers runs further shards on all members, and counts those that run on one.
func (c *counterCluster) runOthers(on *counter) (running *atomic.Int64) {
	running = new(atomic.Int64)
	for _, m := range c.members {
		others := OpenShards(m.Node, "others", 6, WithQuorum(threeVoters, counterLease))
		go others.Run(context.Background(), func(ctx context.Context, _ Shard) {
			if m == on {
				running.Add(1)
				defer running.Add(-1)
			}
			<-ctx.Done()
		})
	}
	time.Sleep(15 * time.Second)
	return running
}

func TestOverdueNodeTakesNoShards(t *testing.T) {
	longtest.Require(t)
	t.Parallel()
	withCounters(t, func(t *testing.T, c *counterCluster) {
		c.start(threeVoters)
		first, other, _ := c.roles()
		running := c.runOthers(first)
		owner, release := c.hangOwner()
		defer release()
		c.heal()
		time.Sleep(time.Minute)
		if n := running.Load(); n > 0 {
			t.Errorf("%d shards run on the node that refuses their writes", n)
		}
		c.wantProblem(owner, "shard_stuck", "refuses all changes of maps")
		c.wantTotal(other, 1, 1)

		release()
		time.Sleep(15 * time.Second)
		if n := running.Load(); n != 2 {
			t.Errorf("%d shards run on the node after the handler has returned, want 2", n)
		}
		if problems := owner.Memberlist().Problems(); len(problems) > 0 {
			t.Errorf("after the handler has returned: %v", problems)
		}
		c.wantTotal(owner, 1, 2)
	})
}

// Without maps, the node has no writes to refuse.
func TestOverdueNodeWithoutMapsTakesShards(t *testing.T) {
	longtest.Require(t)
	t.Parallel()
	withCounters(t, func(t *testing.T, c *counterCluster) {
		c.start(threeVoters, func(m *counter) { m.hasNoMap = true })
		owner, _, _ := c.roles()
		running := c.runOthers(owner)
		_, release := c.hangOwner()
		defer release()
		c.heal()
		time.Sleep(time.Minute)
		if n := running.Load(); n != 2 {
			t.Errorf("%d shards run on the node, want 2", n)
		}
	})
}
