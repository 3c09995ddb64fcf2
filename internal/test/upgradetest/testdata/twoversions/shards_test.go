package twoversions

import (
	"context"
	"fmt"
	"io"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/memberlist/memberlist"
	"github.com/memberlist/memberlist/cluster"
	released "github.com/memberlist/memberlist/released"
	releasedcluster "github.com/memberlist/memberlist/released/cluster"
)

// Members of each version wait for the member that closed last, whichever version has
// written their directories, and whichever that member runs.
func TestShardsAwaitNewestStateInBothVersions(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		h := newHistory(t)
		var running atomic.Int64
		now, before := currentWorker(&running), earlierWorker(&running)
		want := func(n int64, when string) {
			if time.Sleep(time.Minute); running.Load() != n {
				t.Fatalf("%s, %d shards run instead of %d", when, running.Load(), n)
			}
		}
		closeInTurn := func(names ...string) {
			for _, name := range names {
				h.check(h.members[name].node.Close())
				delete(h.members, name)
				time.Sleep(time.Second)
			}
		}
		for _, name := range names {
			h.start(before, name)
		}
		for i, v := range [][3]version{{now, now, now}, {before, before, before}, {now, now, before}, {before, before, now}, {now, before, now}} {
			h.work(time.Minute)
			closeInTurn(names...)
			h.start(v[0], "a")
			h.start(v[1], "b")
			want(0, fmt.Sprint("after stop ", i, ", without the member that closed last"))
			h.start(v[2], "c")
			want(numShards, fmt.Sprint("after stop ", i, ", with all members"))
			h.verify()
		}
	})
}

const numShards = 4

func count(ctx context.Context, running *atomic.Int64) {
	running.Add(1)
	defer running.Add(-1)
	<-ctx.Done()
}

func currentWorker(running *atomic.Int64) version {
	return func(h *history, name string) member {
		conf := memberlist.DefaultLANConfig()
		conf.Name, conf.Transport, conf.LogOutput = name, h.net.Transport(name), io.Discard
		node := cluster.New(conf, cluster.Options{Seeds: h.seeds, Dir: h.dirOf(name)})
		go cluster.OpenShards(node, "jobs", numShards, cluster.WithSplitBrain()).Run(context.Background(), func(ctx context.Context, _ cluster.Shard) { count(ctx, running) })
		return member{node, cluster.OpenMap[int](node, "values"), cluster.ErrFull}
	}
}

func earlierWorker(running *atomic.Int64) version {
	return func(h *history, name string) member {
		conf := released.DefaultLANConfig()
		conf.Name, conf.Transport, conf.LogOutput = name, adapt(h.t.Context(), h.net.Transport(name)), io.Discard
		node := releasedcluster.New(conf, releasedcluster.Options{Seeds: h.seeds, Dir: h.dirOf(name)})
		go releasedcluster.OpenShards(node, "jobs", numShards, releasedcluster.WithSplitBrain()).Run(context.Background(), func(ctx context.Context, _ releasedcluster.Shard) { count(ctx, running) })
		return member{node, releasedcluster.OpenMap[int](node, "values"), releasedcluster.ErrFull}
	}
}
