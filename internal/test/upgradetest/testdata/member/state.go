package main

// This file has the counters of shards, and a late map for each tenant.

import (
	"context"
	"errors"
	"strconv"
	"time"

	"github.com/memberlist/memberlist/cluster"
)

// increment returns the new count of a key, once that is durable.
var increment = cluster.ShardQuery[struct{}, int]{Name: "increment"}

// runCounters opens and runs the shards that serve increment.
func runCounters(node *cluster.Node) *cluster.Shards {
	shards, counts := cluster.OpenShards(node, "counters", 6, cluster.WithSplitBrain()), cluster.OpenMap[int](node, "counts")
	handle := func(ctx context.Context, key string, _ struct{}) (count int, _ error) {
		err := counts.Update(key, func(old int, _ bool) (int, error) {
			count = old + 1
			return count, nil
		})
		return count, errors.Join(err, node.Sync(ctx))
	}
	go shards.Run(context.Background(), func(ctx context.Context, shard cluster.Shard) {
		check(increment.Handle(shard, handle))
		<-ctx.Done()
	})
	return shards
}

// add increments a key. It gives up soon, because its caller goes on with other keys.
func (m *member) add(key string) map[string]string {
	ctx, cancel := context.WithTimeout(context.Background(), 200*time.Millisecond)
	defer cancel()
	count, err := increment.Call(ctx, m.shards, key, struct{}{})
	if err != nil {
		return map[string]string{"error": err.Error()}
	}
	return map[string]string{"count": strconv.Itoa(count)}
}

// sign stores the plan of a tenant, and waits until it is durable.
func (m *member) sign(tenant, plan string) (map[string]string, error) {
	if err := cluster.OpenMap[string](m.node, tenant).Put("plan", plan); err != nil {
		return map[string]string{"error": err.Error()}, nil
	}
	return nil, m.node.Sync(context.Background())
}

// plan returns the plan of a tenant.
func (m *member) plan(tenant string) (map[string]string, error) {
	plan, _, err := cluster.OpenMap[string](m.node, tenant).Lookup("plan")
	return map[string]string{"plan": plan}, err
}
