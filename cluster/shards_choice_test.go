package cluster

import (
	"context"
	"fmt"
	"strings"
	"testing"
	"time"
)

func TestNodeWithSeedsMustChooseQuorumOrSplitBrain(t *testing.T) {
	t.Parallel()
	run(t, 2, func(t *testing.T, c *testCluster) {
		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		defer cancel()
		idle := func(ctx context.Context, _ Shard) { <-ctx.Done() }
		early := c.new("early")
		OpenShards(early, "jobs", 4, WithFewestMoves())
		for call, err := range map[string]error{"Start": early.Start(ctx), "Run": OpenShards(c.nodes[1], "jobs", 4).Run(ctx, idle)} {
			if text := fmt.Sprint(err); !strings.Contains(text, "WithQuorum") || !strings.Contains(text, "WithSplitBrain") {
				t.Errorf("%s returns %v", call, err)
			}
		}
	})
}

func TestNodeWithoutSeedsNeedNotChoose(t *testing.T) {
	t.Parallel()
	run(t, 0, func(t *testing.T, c *testCluster) {
		n := c.new("n0")
		OpenShards(n, "jobs", 4)
		c.mustStart(n)
	})
}
