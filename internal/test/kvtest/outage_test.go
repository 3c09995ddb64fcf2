package kvtest

// This file tests what a KV without a working majority means for the rest of a service.

import (
	"context"
	"fmt"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/memberlist/memberlist/cluster"
	"github.com/memberlist/memberlist/internal/testutil/longtest"
)

func TestWaitingCallsLeaveRoomForOtherShards(t *testing.T) {
	longtest.Require(t)
	run(t, func(t *testing.T, f *fleet) {
		a, b, c := f.counting("a", withDir, withVoters), f.counting("b", withDir, withVoters), f.counting("c", withDir, withVoters)
		client := f.counting("client", cluster.Options{}, withVoters)
		ping := cluster.ShardQuery[int, int]{Name: "ping"}
		served, called := cluster.OpenShards(c.node, "jobs", 1, cluster.WithSplitBrain()), cluster.OpenShards(client.node, "jobs", 1, cluster.WithSplitBrain())
		f.start(a.node, b.node, c.node, client.node)
		go served.Run(t.Context(), func(ctx context.Context, shard cluster.Shard) {
			_ = ping.Handle(shard, func(_ context.Context, _ string, n int) (int, error) { return n, nil })
			<-ctx.Done()
		})
		time.Sleep(10 * time.Second)
		defer f.fail("a", "b")()
		time.Sleep(15 * time.Second) // c takes all keys

		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		var calls sync.WaitGroup
		for i := range 5000 {
			calls.Go(func() { _, _ = client.Add(ctx, fmt.Sprint(i%97), 1, 0) })
			time.Sleep(5 * time.Millisecond)
		}
		want(t, errOf(ping.Call(ctx, called, "key", 1)), nil)
		cancel()
		calls.Wait()
	})
}

func TestErrorNamesAbsentAndSickVoters(t *testing.T) {
	run(t, func(t *testing.T, f *fleet) {
		a, b, _ := f.startVoters(withDir)
		want(t, a.node.Close(), nil)
		defer f.fail("c")()
		time.Sleep(10 * time.Second)
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		text := fmt.Sprint(errOf(b.Add(ctx, "key", 1, 0)))
		if !strings.Contains(text, `absent: "a"`) || !strings.Contains(text, `these voters: "c"`) {
			t.Errorf("the error is %s", text)
		}
	})
}

func TestSoleVoterServesSoonAfterItsRestart(t *testing.T) {
	run(t, func(t *testing.T, f *fleet) {
		options := cluster.KVOptions{Voters: []string{"a"}}
		a, b := f.counting("a", withDir, options), f.counting("b", cluster.Options{}, options)
		f.start(a.node, b.node)
		want(t, errOf(b.Add(t.Context(), "key", 1, 0)), nil)
		want(t, a.node.Close(), nil)
		f.start(f.counting("a", withDir, options).node)
		ctx, cancel := context.WithTimeout(t.Context(), 3*time.Second)
		defer cancel()
		if count, err := b.Add(ctx, "key", 1, 0); err != nil || count.Value != 2 {
			t.Errorf("the count is %v; error: %v", count, err)
		}
	})
}
