package cluster

import (
	"context"
	"errors"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/memberlist/memberlist/internal/testutil/longtest"
)

func TestConfirmedWritesSurvivePowerFailure(t *testing.T) {
	longtest.Require(t)
	t.Parallel()
	for name, padding := range map[string]int{"by a push": 0, "by a comparison": 200 << 10} {
		t.Run(name, func(t *testing.T) {
			withCounters(t, func(t *testing.T, c *counterCluster) {
				c.start(threeVoters, onDisk)
				owner, second, third := c.roles()
				for i := range 5 {
					for j := range padding >> 8 {
						_ = owner.counts.Put(strings.Repeat("k", 250)+string(rune('A'+j)), i)
					}
					time.Sleep(20 * time.Millisecond) // the voters have that in memory
					c.wantTotal(owner, 1, i+1)
				}
				c.kill(owner, second, third)
				c.start([]string{second.name, third.name}, withFilesOf(second, third))
				c.wantTotal(c.members[second.name], 0, 5)
			})
		})
	}
}

func TestVotersWithFailingDisksConfirmNothing(t *testing.T) {
	t.Parallel()
	withCounters(t, func(t *testing.T, c *counterCluster) {
		c.start(threeVoters, onDisk)
		owner, second, third := c.roles()
		fail := func(string, string) error { return syscall.EIO }
		second.files.Before(fail)
		c.wantTotal(owner, 1, 1)
		third.files.Before(fail)
		result := make(chan error, 1)
		owner.hold(func(ctx context.Context) { result <- errors.Join(owner.counts.Put("k", 2), owner.Sync(ctx)) })
		if err := <-result; !errors.Is(err, ErrNotConfirmed) || !strings.Contains(err.Error(), "the disk is full, fails or hangs") {
			t.Errorf("got %v, want an ErrNotConfirmed that names the disks", err)
		}
		third.files.Before(nil)
		time.Sleep(10 * time.Second)
		c.wantTotal(owner, 1, 3)
	})
}

func TestVotersShareDiskWrites(t *testing.T) {
	t.Parallel()
	withCounters(t, func(t *testing.T, c *counterCluster) {
		c.start(threeVoters, onDisk)
		owner, _, _ := c.roles()
		c.wantTotal(owner, 1, 1)
		const writeTime, callers = 10 * time.Millisecond, 64
		var writes atomic.Int64
		for _, m := range c.members {
			m.files.Before(func(op, _ string) error {
				if op == "sync" {
					writes.Add(1)
					time.Sleep(writeTime)
				}
				return nil
			})
		}
		time.Sleep(time.Second)
		begun := time.Now()
		c.wantTotal(owner, 1, 2)
		if took := time.Since(begun); took > writeTime+3*time.Millisecond {
			t.Errorf("one call takes %v, want one round trip and one write", took)
		}
		time.Sleep(time.Second)
		writes.Store(0)
		var calls sync.WaitGroup
		for range callers {
			calls.Go(func() {
				if _, err := owner.add(1); err != nil {
					t.Error(err)
				}
			})
		}
		calls.Wait()
		if got := writes.Load(); got > 3*3 {
			t.Errorf("%d callers cause %d writes on three voters", callers, got)
		}
	})
}
