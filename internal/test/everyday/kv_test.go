package everyday

import (
	"context"
	"fmt"
	"testing"
	"time"

	"github.com/memberlist/memberlist/cluster"
)

// quotas counts requests in one of five KVs. The others are idle.
type quotas struct{}

func (quotas) open(f *fleet, p *pod) handler {
	var called *cluster.Counters
	for i := range 5 {
		called = cluster.OpenCounters(p.Node, fmt.Sprint("kv", i), cluster.KVOptions{Voters: []string{"w0", "w1", "w2"}, AllowInMemory: true})
	}
	return func(ctx context.Context, _ func(string)) error {
		_, err := called.Add(ctx, customer(f.rand.IntN(customers)), 1, 0)
		return err
	}
}

// The renewals of the KVs' leases are most of a quiet service's traffic.
func TestKV(t *testing.T) {
	run(t, row{
		name:    "quotas in one of five KVs, few requests",
		service: quotas{}, pods: 4, rate: 5,
		during: wait(20 * time.Second),
		others: limits{p99: 5 * ms}, bytes: 3 * kB, heap: 2 * mB,
	})
}
