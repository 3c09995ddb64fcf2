package cluster_test

// These tests check which members get work, and that others do not hold it up.

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"sync/atomic"
	"testing"
	"time"

	"github.com/memberlist/memberlist/cluster"
)

// asGateway makes a worker open the shards of a fleet without calling Run.
func (f *fleet) asGateway(w *worker) {
	w.jobs, w.work = cluster.OpenShards(w.Node, "jobs", f.count, f.options...), nil
}

// wantEvenLoads checks that the workers which run shards run about equally
// many.
func (f *fleet) wantEvenLoads() {
	f.t.Helper()
	var loads []int
	for _, w := range f.all() {
		if w.work != nil && w.Self().Status == cluster.Serving {
			loads = append(loads, f.shardsOn(w))
		}
	}
	if len(loads) > 0 && slices.Max(loads)-slices.Min(loads) > 1 {
		f.t.Errorf("the loads are %v", loads)
	}
}

// moves returns how often a shard has started again.
func (f *fleet) moves() int {
	f.mu.Lock()
	defer f.mu.Unlock()
	return len(f.gaps)
}

func TestWithFewestMoves(t *testing.T) {
	t.Parallel()
	withFleet(t, 6, 64, func(t *testing.T, f *fleet) {
		f.wantEvenLoads()
		odd := f.start("odd", cluster.Options{}, func(w *worker) {
			w.jobs = cluster.OpenShards(w.Node, "jobs", f.count, cluster.WithFewestMoves(), cluster.WithSplitBrain())
		})
		time.Sleep(2 * time.Second)
		for _, name := range []string{"n1", "n2", "n3"} { // one option is enough for all
			w := f.get(name)
			want := f.moves() + f.shardsOn(w)
			f.drain(w)
			time.Sleep(time.Second)
			if got := f.moves(); got != want {
				t.Errorf("after the drain of %s: %d moves, want %d", name, got, want)
			}
		}
		f.drain(odd)
		f.remove(odd)
		time.Sleep(2 * time.Second)
		f.wantOnce()
		f.wantEvenLoads()

		ctx, work := t.Context(), func(context.Context, cluster.Shard) {}
		err := cluster.OpenShards(f.get("n0").Node, "jobs", f.count, cluster.WithFewestMoves(), cluster.WithSplitBrain()).Run(ctx, work)
		if !errors.Is(err, cluster.ErrInvalidName) {
			t.Errorf("opening the shards with another option: %v", err)
		}
	})
}

// All workers use one database, which fails and returns. A healthy gateway does
// not make their shards move.
func TestOutageHistories(t *testing.T) {
	t.Parallel()
	forEachShardSeed(t, 2, 12, func(t *testing.T, seed uint64, r *rand.Rand) {
		withSeededFleet(t, seed, 0, 64, func(t *testing.T, f *fleet) {
			var down atomic.Bool
			size, hanging := 3+r.IntN(4), r.IntN(3)
			for i := range size {
				hangs := r.IntN(2) < hanging
				f.start(fmt.Sprint("n", i), cluster.Options{Check: func(ctx context.Context) error {
					if !down.Load() {
						return nil
					}
					if hangs {
						<-ctx.Done()
					}
					return errors.New("no database")
				}})
				time.Sleep(time.Duration(r.Int64N(int64(time.Second))))
			}
			withGateway := r.IntN(2) == 0
			if withGateway {
				f.start("gateway", cluster.Options{}, f.asGateway)
			}
			time.Sleep(10 * time.Second)
			before := f.moves()
			for _, isDown := range []bool{true, false, true, false} {
				down.Store(isDown)
				for range 30 + r.IntN(120) {
					time.Sleep(100 * time.Millisecond)
					if owners := f.get("n0").Owners("key", size); !withGateway && len(owners) != size {
						t.Fatalf("down: %v, and only %q own keys", isDown, owners)
					}
				}
			}
			if f.wantOnce(); f.moves() != before {
				t.Errorf("%d shards have moved", f.moves()-before)
			}
		})
	})
}

func TestKilledGatewayHoldsUpNoMove(t *testing.T) {
	t.Parallel()
	withFleet(t, 3, 32, func(t *testing.T, f *fleet) {
		f.start("gateway", cluster.Options{}, f.asGateway)
		time.Sleep(time.Second)
		f.net.Partition([]string{"gateway"}, []string{"n0", "n1", "n2", "n3"})
		f.get("n1").stop()
		time.Sleep(500 * time.Millisecond)
		if _, listed := f.get("n0").Member("gateway"); !listed || f.shardsOn(f.get("n1")) > 0 {
			t.Fatalf("the gateway is listed: %v; n1 runs %d shards", listed, f.shardsOn(f.get("n1")))
		}
		f.wantOnce()
	})
}

func TestCrashLoopHoldsUpNoMove(t *testing.T) {
	t.Parallel()
	withFleet(t, 4, 32, func(t *testing.T, f *fleet) {
		failing := cluster.Options{Check: func(context.Context) error { return errors.New("no database") }}
		for range 2 {
			looper := f.start("looper", failing)
			time.Sleep(3 * time.Second)
			f.kill(looper)
		}
		f.start("looper", failing)
		time.Sleep(time.Second)
		begun := time.Now()
		f.drain(f.get("n3"))
		if took := time.Since(begun); took > time.Second {
			t.Errorf("Drain takes %v", took)
		}
		time.Sleep(time.Second)
		f.wantOnce()
	}, cluster.WithQuorum([]string{"n0", "n1", "n2"}, 0))
}
