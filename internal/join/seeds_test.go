package join

import (
	"context"
	"fmt"
	"net/netip"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/memberlist/memberlist/internal/task"
)

// joinedAt is the address at which the tests have joined all seeds.
var joinedAt = netip.MustParseAddrPort("10.0.0.7:9")

// cluster has what a Seeds needs from its node, and records the calls of Find.
type cluster struct {
	members int
	left    atomic.Bool
	found   atomic.Bool // the result of Find
	hangs   string      // for this seed, Find blocks until it is canceled
	tasks   *task.Group

	mu    sync.Mutex
	begun time.Time
	calls map[string][]time.Duration // by seed: the times since begun
}

// inCluster runs f in virtual time with an empty Seeds.
func inCluster(t *testing.T, f func(l *Seeds, c *cluster)) {
	synctest.Test(t, func(*testing.T) {
		c := &cluster{members: 3, tasks: task.NewGroup(), begun: time.Now(), calls: map[string][]time.Duration{}}
		defer c.tasks.Close()
		f(&Seeds{SeedOptions: SeedOptions{
			Timeout: time.Hour, FindTimeout: time.Minute, Tasks: c.tasks, Find: c.find,
			Members: func() int { return c.members }, HasLeft: func() bool { return c.left.Load() },
		}}, c)
	})
}

func (c *cluster) find(ctx context.Context, text string) ([]netip.AddrPort, bool) {
	c.mu.Lock()
	c.calls[text] = append(c.calls[text], time.Since(c.begun))
	c.mu.Unlock()
	if text == c.hangs {
		<-ctx.Done()
		return nil, false
	}
	return []netip.AddrPort{joinedAt}, c.found.Load()
}

// times returns the times at which a seed was retried.
func (c *cluster) times(text string) []time.Duration {
	synctest.Wait()
	c.mu.Lock()
	defer c.mu.Unlock()
	return slices.Clone(c.calls[text])
}

// reset forgets the calls so far.
func (c *cluster) reset() {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.begun = time.Now()
	clear(c.calls)
}

// An IP address without a node name, or an invalid text, must not be stored.
// Only the latest maxSeeds seeds are kept.
func TestOnlyHostNamesAreKept(t *testing.T) {
	inCluster(t, func(l *Seeds, c *cluster) {
		for _, text := range []string{"10.0.0.7", "10.0.0.7:9", "[fe80::1]:9", "::1", "some:9", "n/10.0.0.7:9", "other", "some:9", "a b", ""} {
			l.Add(text, joinedAt)
		}
		l.RetryAll()
		synctest.Wait()
		if len(c.calls) != 3 || len(c.calls["n/10.0.0.7:9"])+len(c.calls["some:9"])+len(c.calls["other"]) != 3 {
			t.Errorf("the seeds are %v", c.calls)
		}
		for i := range 3 * maxSeeds {
			l.Add(fmt.Sprint("host", i), joinedAt)
		}
		c.reset()
		l.RetryAll()
		synctest.Wait()
		if len(c.calls) != maxSeeds || c.calls[fmt.Sprint("host", 3*maxSeeds-1)] == nil {
			t.Errorf("%d seeds: %v", len(c.calls), c.calls)
		}
	})
}

// A lost seed is retried until it is found, until Timeout has passed or until
// this node has left. The pauses are from half to one and a half of their mean.
func TestLostSeedIsRetried(t *testing.T) {
	inCluster(t, func(l *Seeds, c *cluster) {
		l.Add("some", joinedAt)
		l.Add("n/some", joinedAt)
		l.MemberGone(netip.MustParseAddrPort("10.0.0.8:9"), false)
		time.Sleep(time.Hour)
		if n := len(c.times("some")); n != 0 {
			t.Errorf("%d retries although no member at its address has failed", n)
		}
		c.reset()
		l.MemberGone(joinedAt, true)
		time.Sleep(2 * time.Hour)
		all := c.times("some")
		if len(all) < 80 || len(all) > 240 || all[0] > firstPause*3/2 || all[len(all)-1] > time.Hour {
			t.Errorf("%d retries in an hour, the first after %v, the last after %v", len(all), all[0], all[len(all)-1])
		}
		if n := len(c.times("n/some")); n != 0 {
			t.Errorf("%d retries of a node name that has left", n)
		}
		for what, stop := range map[string]*atomic.Bool{"the seed is found": &c.found, "this node has left": &c.left} {
			c.reset()
			l.MemberGone(joinedAt, false)
			time.Sleep(time.Minute)
			stop.Store(true)
			time.Sleep(time.Minute)
			before := len(c.times("some"))
			time.Sleep(10 * time.Minute)
			if after := len(c.times("some")); before == 0 || after != before {
				t.Errorf("%d retries, and %d later, although %s", before, after-before, what)
			}
			stop.Store(false)
		}
	})
}

// In a larger cluster, each member retries less often.
func TestRetriesInLargeCluster(t *testing.T) {
	inCluster(t, func(l *Seeds, c *cluster) {
		c.members = 100 * fullRateMembers
		l.Add("some", joinedAt)
		l.MemberGone(joinedAt, false)
		time.Sleep(time.Hour)
		if n := len(c.times("some")); n > 6 {
			t.Errorf("%d retries in an hour, although there are %d members", n, c.members)
		}
	})
}

// The name server no longer answers for one of two seeds. The other one must be
// retried nevertheless.
func TestHangingSeedDelaysNoOther(t *testing.T) {
	inCluster(t, func(l *Seeds, c *cluster) {
		c.hangs = "hangs"
		l.Add("hangs", joinedAt)
		l.Add("some", joinedAt)
		l.MemberGone(joinedAt, false)
		time.Sleep(10 * time.Minute)
		if n := len(c.times("some")); n < 5 {
			t.Errorf("%d retries in 10 minutes", n)
		}
	})
}
