package alerts

import (
	"testing"
	"time"

	"github.com/memberlist/memberlist/cluster"
	"github.com/memberlist/memberlist/internal/testutil/promtest"
)

// startCounting starts a node that keeps calling a KV.
func (j *job) startCounting(name string, voters ...string) {
	var counts *cluster.Counters
	j.startNode(name, cluster.Options{}, func(node *cluster.Node) {
		counts = cluster.OpenCounters(node, "counts", cluster.KVOptions{Voters: voters, AllowInMemory: true, Lease: 5 * time.Second})
	})
	ctx := j.t.Context()
	go func() {
		for ; ctx.Err() == nil; time.Sleep(5 * time.Second) {
			_, _ = counts.Add(ctx, name, 1, 0)
		}
	}()
}

// The first calls fail while the second voter is missing, which fires nothing.
func TestKVWithAndWithoutMajority(t *testing.T) {
	t.Parallel()
	const ofKV = `alertname=~"MemberlistKV.*|MemberlistShards.*"`
	record(t, func(j *job) {
		j.startCounting("a", names[:3]...)
		j.run(30 * time.Second)
		j.startCounting("b", names[:3]...)
		j.run(7 * time.Minute)
	}).verify([]string{`memberlist_kv_calls_total{result="timeout"}`, `memberlist_kv_calls_total{result="ok"}`}, []string{promtest.Fired(ofKV)})
	record(t, func(j *job) {
		j.startCounting("a", names[:3]...)
		j.run(7 * time.Minute)
	}).verify(
		[]string{promtest.Fired(`alertname="MemberlistKVNotServed",kv="counts"`), promtest.Fired(`alertname="MemberlistKVCallsFail",kv="counts"`)},
		[]string{promtest.Fired(`alertname="MemberlistShardsNotRunning"`)})
}
