package manualtest

import (
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/memberlist/memberlist/cluster"
	"github.com/memberlist/memberlist/discover"
	"github.com/memberlist/memberlist/internal/testutil/longtest"
	"github.com/memberlist/memberlist/internal/testutil/testbed"
	"github.com/memberlist/memberlist/memberlisttest"
)

func check(t *testing.T, errs ...error) {
	t.Helper()
	if err := errors.Join(errs...); err != nil {
		t.Error(err)
	}
}

// storing is a counter service with data directories, whose members a test starts
// one by one.
type storing struct {
	t       *testing.T
	network *testbed.Bed
	dir     string
}

func withStoring(t *testing.T, f func(*testing.T, *storing)) {
	synctest.Test(t, func(t *testing.T) {
		s := &storing{t, testbed.New(t), t.TempDir()}
		s.network.SetAll(memberlisttest.Conditions{Latency: time.Millisecond})
		f(t, s)
	})
}

func (s *storing) newNode(name string, opts cluster.Options) *cluster.Node {
	opts.Seeds, opts.Dir = discover.Static(s.network.Addr("a"), s.network.Addr("b")), filepath.Join(s.dir, name)
	node := cluster.New(s.network.LANConfig(name), opts)
	s.t.Cleanup(func() { node.Close() })
	return node
}

// counting is a member with counters.
type counting struct {
	node   *cluster.Node
	counts *cluster.Counters
}

func (s *storing) start(name string, opts cluster.Options) counting {
	node := s.newNode(name, opts)
	counts := cluster.OpenCounters(node, "counts", cluster.KVOptions{AllowSplitBrain: true})
	check(s.t, node.Start(s.t.Context()))
	return counting{node, counts}
}

// Only c has the latest counts, and it starts last.
func TestStaggeredStartWithMinMembers(t *testing.T) {
	longtest.Require(t)
	withStoring(t, func(t *testing.T, s *storing) {
		addToAll := func(m counting, want int) {
			for key := range 16 {
				if total, err := m.counts.Add(t.Context(), fmt.Sprint(key), 1, 0); total.Value != int64(want) || err != nil {
					t.Errorf("key %d: got %d, %v, want %d", key, total.Value, err, want)
				}
			}
		}
		for i, m := range []counting{s.start("a", cluster.Options{}), s.start("b", cluster.Options{}), s.start("c", cluster.Options{})} {
			addToAll(m, i+1)
			check(t, m.node.Close())
		}
		opts := cluster.Options{MinMembers: 3, BootstrapTimeout: time.Hour}
		var starts sync.WaitGroup
		starts.Go(func() { addToAll(s.start("a", opts), 4) })
		for _, name := range []string{"b", "c"} {
			time.Sleep(30 * time.Second)
			starts.Go(func() { s.start(name, opts) })
		}
		starts.Wait()
	})
}

// retire takes the steps of docs/cluster/maps.md for an unused map.
func retire(ctx context.Context, node *cluster.Node, name string) error {
	old := cluster.OpenMap[[]byte](node, name) // any value can be read as bytes
	if _, err := old.Wait(ctx); err != nil {
		return err
	}
	for key := range old.All() {
		if err := old.Delete(key); err != nil {
			return err
		}
	}
	return node.Sync(ctx)
}

func TestRetireEmptiesMapThatNobodyOpens(t *testing.T) {
	withStoring(t, func(t *testing.T, s *storing) {
		old := s.newNode("a", cluster.Options{})
		check(t, old.Start(t.Context()), cluster.OpenMap[int](old, "old").Put("key", 1), old.Close())
		a, job := s.newNode("a", cluster.Options{}), s.newNode("b", cluster.Options{})
		check(t, a.Start(t.Context()), job.Start(t.Context()))
		before := a.Inspect(0)[0].Len
		check(t, retire(t.Context(), job, "old"))
		if after := a.Inspect(0)[0].Len; before != 1 || after != 0 {
			t.Errorf("%d keys before and %d after, want 1 and 0", before, after)
		}
	})
}

func TestRateLimitIsSharedByDemand(t *testing.T) {
	withStoring(t, func(t *testing.T, s *storing) {
		a, b := s.newNode("a", cluster.Options{}), s.newNode("b", cluster.Options{})
		demandOnA, demandOnB := cluster.OpenMemberMap[int](a, "demand"), cluster.OpenMemberMap[int](b, "demand")
		check(t, a.Start(t.Context()), b.Start(t.Context()))
		var ofA, ofB int
		for range 2 {
			var errA, errB error
			ofA, errA = share(a, demandOnA, 1000, 2999)
			ofB, errB = share(b, demandOnB, 1000, 999)
			check(t, errA, errB)
			time.Sleep(time.Second)
		}
		if ofA != 750 || ofB != 250 {
			t.Errorf("the shares are %d and %d, want 750 and 250", ofA, ofB)
		}
	})
}
