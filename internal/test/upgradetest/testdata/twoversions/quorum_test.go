package twoversions

import (
	"context"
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

// A counter with a quorum goes on through an upgrade, a rollback and another upgrade.
// Each voter is stopped for a while, so each pair of versions makes a majority.
func TestQuorumInBothVersions(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		h, c := newHistory(t), &quorumCounter{t: t}
		wantProgress := func(when string) {
			time.Sleep(10 * time.Second)
			before := c.confirmed.Load()
			if time.Sleep(2 * time.Second); c.confirmed.Load() == before {
				t.Fatalf("no increment is confirmed %s", when)
			}
		}
		for _, name := range names {
			h.start(c.earlier, name)
		}
		wantProgress("at first")
		for _, v := range []version{c.current, c.earlier, c.current} {
			for _, name := range names {
				h.check(h.members[name].node.Close())
				delete(h.members, name)
				wantProgress("without " + name)
				h.start(v, name)
				wantProgress("after the start of " + name)
			}
		}
	})
}

type quorumCounter struct {
	t         *testing.T
	confirmed atomic.Int64
}

type counterMap interface {
	Get(key string) (int64, bool)
	Put(key string, v int64) error
}

// count is the callback of the shard.
func (c *quorumCounter) count(ctx context.Context, m counterMap, sync func(context.Context) error) {
	for ; ctx.Err() == nil; time.Sleep(500 * time.Millisecond) {
		n, _ := m.Get("n")
		if confirmed := c.confirmed.Load(); n < confirmed {
			c.t.Errorf("the count is %d after %d was confirmed", n, confirmed)
		}
		if m.Put("n", n+1) == nil && sync(ctx) == nil {
			c.confirmed.Store(n + 1)
		}
	}
}

func (c *quorumCounter) current(h *history, name string) member {
	conf := memberlist.DefaultLANConfig()
	conf.Name, conf.Transport, conf.LogOutput = name, h.net.Transport(name), io.Discard
	node := cluster.New(conf, cluster.Options{Seeds: h.seeds, Dir: h.dirOf(name)})
	counts, shards := cluster.OpenMap[int64](node, "counts"), cluster.OpenShards(node, "counter", 1, cluster.WithQuorum(names, time.Second))
	go shards.Run(context.Background(), func(ctx context.Context, _ cluster.Shard) { c.count(ctx, counts, node.Sync) })
	return member{node, cluster.OpenMap[int](node, "values"), cluster.ErrFull}
}

func (c *quorumCounter) earlier(h *history, name string) member {
	conf := released.DefaultLANConfig()
	conf.Name, conf.Transport, conf.LogOutput = name, adapt(h.t.Context(), h.net.Transport(name)), io.Discard
	node := releasedcluster.New(conf, releasedcluster.Options{Seeds: h.seeds, Dir: h.dirOf(name)})
	counts, shards := releasedcluster.OpenMap[int64](node, "counts"), releasedcluster.OpenShards(node, "counter", 1, releasedcluster.WithQuorum(names, time.Second))
	go shards.Run(context.Background(), func(ctx context.Context, _ releasedcluster.Shard) { c.count(ctx, counts, node.Sync) })
	return member{node, releasedcluster.OpenMap[int](node, "values"), releasedcluster.ErrFull}
}
