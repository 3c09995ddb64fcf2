package cluster

import (
	"context"
	"errors"
	"testing"
	"time"

	"github.com/memberlist/memberlist/internal/testutil/longtest"
)

func TestStalledOwnerLoses(t *testing.T) {
	longtest.Require(t)
	t.Parallel()
	for name, write := range map[string]func(*Map[int]) error{
		"Put":    func(m *Map[int]) error { return m.Put("k", 1) },
		"Delete": func(m *Map[int]) error { return m.Delete("k") },
		"Update": func(m *Map[int]) error { return m.Update("k", func(int, bool) (int, error) { return 1, nil }) },
	} {
		t.Run(name, func(t *testing.T) {
			withCounters(t, func(t *testing.T, c *counterCluster) {
				c.start(threeVoters)
				owner, other, _ := c.roles()
				result := make(chan error, 1)
				owner.hold(func(context.Context) {
					c.net.Pause(owner.name)
					time.Sleep(30 * time.Second)
					c.net.Resume(owner.name)
					result <- write(owner.counts)
				})
				time.Sleep(15 * time.Second)
				c.wantTotal(other, 50, 50)
				if err := <-result; !errors.Is(err, ErrShardLost) {
					t.Errorf("the stalled write returns %v, want ErrShardLost", err)
				}
				time.Sleep(30 * time.Second)
				c.wantTotal(owner, 0, 50)
			})
		})
	}
}

// A write that comes from no shard looks the same, but the shard ends without it.
func TestOtherWritesWaitForOverdueShard(t *testing.T) {
	t.Parallel()
	withCounters(t, func(t *testing.T, c *counterCluster) {
		c.start(threeVoters)
		owner, _, _ := c.roles()
		wake := make(chan struct{})
		owner.hold(func(context.Context) { <-wake })
		c.net.Partition([]string{owner.name})
		time.Sleep(10 * time.Second)
		time.AfterFunc(time.Millisecond, func() { close(wake) })
		_ = owner.counts.Put("other", 1) // the wait has ended long ago
		time.Sleep(10 * time.Millisecond)
		if err := owner.counts.Put("other", 1); err != nil {
			t.Errorf("after the handler has returned: %v", err)
		}
	})
	withCounters(t, func(t *testing.T, c *counterCluster) {
		c.start(threeVoters)
		owner, _, _ := c.roles()
		owner.hold(func(ctx context.Context) {
			<-ctx.Done()
			time.Sleep(10 * time.Millisecond)
		})
		c.net.Partition([]string{owner.name})
		owner.clock.mu.Lock()
		owner.clock.suspended += time.Minute
		owner.clock.mu.Unlock()
		if err := owner.counts.Put("other", 1); err != nil {
			t.Errorf("just after a suspension: %v", err)
		}
	})
}

func TestCutOffOwnerWithFastClockLoses(t *testing.T) {
	t.Parallel()
	for name, jump := range map[string]bool{"from the start": false, "after the cut": true} {
		t.Run(name, func(t *testing.T) {
			withCounters(t, func(t *testing.T, c *counterCluster) {
				c.start(threeVoters)
				owner, other, _ := c.roles()
				if jump {
					c.net.Partition([]string{owner.name})
				}
				owner.clock.mu.Lock()
				owner.clock.ahead = time.Hour
				owner.clock.mu.Unlock()
				time.Sleep(counterLease / 2)
				c.net.Partition([]string{owner.name})
				if _, err := owner.add(1); err == nil {
					t.Fatal("the owner that is cut off confirms a write")
				}
				time.Sleep(15 * time.Second)
				c.wantTotal(other, 50, 50)
				c.heal()
				time.Sleep(time.Minute)
				c.wantTotal(owner, 0, 50)
			})
		})
	}
}

// The member renews its lease until the callback has returned.
func TestSlowCallbackSavesInClose(t *testing.T) {
	t.Parallel()
	withCounters(t, func(t *testing.T, c *counterCluster) {
		c.start(threeVoters, func(m *counter) {
			m.work = func(ctx context.Context, shard Shard) {
				go m.serve(ctx, shard)
				<-ctx.Done()
				time.Sleep(3 * counterLease)
				_ = m.counts.Put("k", 7)
			}
		})
		owner, other, _ := c.roles()
		if err := owner.Close(); err != nil {
			t.Error(err)
		}
		c.wantTotal(other, 0, 7)
	})
}

func TestHighEpochIsNoVersion(t *testing.T) {
	t.Parallel()
	withCounters(t, func(t *testing.T, c *counterCluster) {
		c.start(threeVoters, func(m *counter) {
			m.work = func(ctx context.Context, shard Shard) {
				_ = shard.RestartAbove(1 << 61)
				m.serve(ctx, shard)
			}
		})
		c.wantTotal(c.members["a"], 1, 1)
	})
}
