package cluster

import (
	"context"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/memberlist/memberlist/internal/cluster/runner"
	"github.com/memberlist/memberlist/internal/cluster/shards"
)

// A process that wakes from a stall may get a request before its timers fire. It
// must not admit that with a lease that has ended meanwhile.
func TestRequestAfterStallNeedsLease(t *testing.T) {
	t.Parallel()
	run(t, 2, func(t *testing.T, c *testCluster) {
		voter, n := c.nodes[0], c.nodes[1]
		OpenShards(voter, "jobs", 1, WithQuorum([]string{"n0"}, 5*time.Second))
		var stalled atomic.Int64 // time that has passed without a timer
		jobs := n.serving.group.Open(shards.Options{
			Name: "jobs", Self: "n1", Process: n.store.Process, Count: 1,
			ProbeInterval: time.Second, Voters: []string{"n0"}, Lease: 5 * time.Second,
		}, defaultGracePeriod, func() shards.Time {
			now := n.shardsTime()
			now.Now += time.Duration(stalled.Load())
			return now
		})
		jobs.Start(n.tasks)
		go jobs.Run(t.Context(), n.serving.draining, func(ctx context.Context, g *runner.Gate) {
			g.Open()
			<-ctx.Done()
		})
		epoch := func() (epoch uint64) {
			ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
			defer cancel()
			pass, _, err := jobs.Admit(ctx, "")
			if err != nil {
				t.Fatal(err)
			}
			pass.Use(ctx, func(context.Context) { epoch = pass.Gate.Epoch })
			return epoch
		}
		before := epoch()
		synctest.Sleep(time.Minute + 300*time.Millisecond)
		stalled.Store(int64(time.Minute))
		if after := epoch(); after <= before {
			t.Errorf("the request runs with the epoch %d from before the stall", after)
		}
	})
}
