package cluster_test

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/memberlist/memberlist/cluster"
	"github.com/memberlist/memberlist/internal/testutil/longtest"
	"github.com/memberlist/memberlist/memberlisttest"
)

const voterLease = 2 * time.Second

// writer is the owner of a shard with the voters n0, n1 and n2. It is in a zone
// with n0, which alone opens its map "local".
type writer struct {
	*worker
	shard context.Context
}

// write puts a value into a map, and calls Sync.
func (w writer) write(ctx context.Context, mapName string) error {
	return errors.Join(cluster.OpenMap[int](w.Node, mapName).Put("k", 1), w.Sync(ctx))
}

// handle calls write in a handler.
func (w writer) handle() (err error) {
	notAdmitted := w.jobs.Do(context.Background(), "k", func(ctx context.Context, _ cluster.Shard) { err = w.write(ctx, "counts") })
	return errors.Join(notAdmitted, err)
}

func withWriter(t *testing.T, test func(*testing.T, *fleet, writer)) {
	withFleet(t, 0, 1, func(t *testing.T, f *fleet) {
		started := make(chan context.Context, 2)
		for _, name := range []string{"n0", "n1", "n2", "owner"} {
			f.start(name, cluster.Options{}, func(w *worker) {
				cluster.OpenShards(w.Node, "others", 1, cluster.WithQuorum([]string{"n0"}, voterLease))
				w.jobs = cluster.OpenShards(w.Node, "jobs", 1, cluster.WithQuorum([]string{"n0", "n1", "n2"}, voterLease))
				cluster.OpenMap[int](w.Node, "counts")
				cluster.OpenTopic[int](w.Node, "events")
				if name != "n2" {
					cluster.OpenMap[int](w.Node, "pair")
				}
				if name == "n0" || name == "owner" {
					cluster.OpenMap[int](w.Node, "local")
				}
				w.work = nil
			})
		}
		w := f.get("owner")
		go w.jobs.Run(w.ctx, func(ctx context.Context, shard cluster.Shard) {
			shard.Ready()
			started <- ctx
			<-ctx.Done()
		})
		test(t, f, writer{w, <-started})
	})
}

func TestSyncInMinorityZone(t *testing.T) {
	longtest.Require(t)
	t.Parallel()
	for name, test := range map[string]struct {
		sync func(writer) error
		want error
	}{
		"handler":       {writer.handle, cluster.ErrNotConfirmed},
		"shard":         {func(w writer) error { return w.write(w.shard, "counts") }, cluster.ErrNotConfirmed},
		"WithoutCancel": {func(w writer) error { return w.write(context.WithoutCancel(w.shard), "counts") }, cluster.ErrNotConfirmed},
		"after the loss": {func(w writer) error {
			<-w.shard.Done()
			return w.write(context.WithoutCancel(w.shard), "counts")
		}, cluster.ErrShardLost},
		"other context":      {sync: func(w writer) error { return w.write(context.Background(), "counts") }},
		"map without voters": {sync: func(w writer) error { return w.write(w.shard, "local") }},
		"topic": {sync: func(w writer) error {
			return errors.Join(cluster.OpenTopic[int](w.Node, "events").Publish(1), w.Sync(w.shard))
		}},
		"after the planned end": {sync: func(w writer) error {
			w.stop()
			<-w.shard.Done()
			return w.write(context.WithoutCancel(w.shard), "counts")
		}},
	} {
		t.Run(name, func(t *testing.T) {
			withWriter(t, func(t *testing.T, f *fleet, w writer) {
				f.net.Partition([]string{"n0", "owner"})
				begun := time.Now()
				if err := test.sync(w); !errors.Is(err, test.want) || time.Since(begun) > voterLease {
					t.Errorf("got %v after %v, want %v within a lease", err, time.Since(begun), test.want)
				}
			})
		})
	}
}

// The voters stop first, and the owner learns that only while Sync waits.
func TestSyncWhileClusterStops(t *testing.T) {
	t.Parallel()
	withWriter(t, func(t *testing.T, f *fleet, w writer) {
		var closing sync.WaitGroup
		defer closing.Wait()
		for _, name := range []string{"n1", "n2"} {
			closing.Go(func() { f.remove(f.get(name)) })
		}
		for range 2 {
			begun := time.Now()
			if err := w.handle(); err != nil || time.Since(begun) > 20*time.Millisecond {
				t.Errorf("got %v after %v, want nil after a few round trips", err, time.Since(begun))
			}
		}
	})
}

func TestFirstSyncAfterVotersHaveClosed(t *testing.T) {
	t.Parallel()
	withWriter(t, func(t *testing.T, f *fleet, w writer) {
		f.remove(f.get("n1"))
		time.Sleep(5 * time.Second) // the directory forgets it
		var closing sync.WaitGroup
		defer closing.Wait()
		closing.Go(func() { f.remove(f.get("n2")) })
		if err := w.handle(); err != nil {
			t.Error(err)
		}
	})
}

// A write that only n0 has would be lost if n1 returned, and a partition then cut
// off n0 and the owner. Opening the map on the third voter is the cure.
func TestSyncWhenOneOfTwoVotersWithMapCrashes(t *testing.T) {
	t.Parallel()
	withWriter(t, func(t *testing.T, f *fleet, w writer) {
		if err := w.write(w.shard, "pair"); err != nil {
			t.Fatalf("with the map on n0 and n1: %v", err)
		}
		f.crash(f.get("n1"))
		begun := time.Now()
		if err := w.write(w.shard, "pair"); !errors.Is(err, cluster.ErrNotConfirmed) || time.Since(begun) > voterLease {
			t.Errorf("got %v after %v, want ErrNotConfirmed within a lease", err, time.Since(begun))
		}
		cluster.OpenMap[int](f.get("n2").Node, "pair")
		time.Sleep(2 * time.Second)
		if err := w.write(w.shard, "pair"); err != nil {
			t.Errorf("with the map on n0 and n2: %v", err)
		}
	})
}

// Only the owner opens the map, after Start. The voters keep it for the owner.
func TestVotersKeepLateMap(t *testing.T) {
	t.Parallel()
	withWriter(t, func(t *testing.T, f *fleet, w writer) {
		f.crash(f.get("n1"))
		if err := w.write(w.shard, "tenant"); err != nil {
			t.Fatal(err)
		}
		for _, voter := range []string{"n0", "n2"} {
			hasWrite := func(s cluster.SpaceInfo) bool { return s.Name == "tenant" && s.Len == 1 }
			if !slices.ContainsFunc(f.get(voter).Inspect(0), hasWrite) {
				t.Errorf("Sync has returned, but the voter %s lacks the write", voter)
			}
		}
	})
}

// Calls overlap, but none waits for the round trip of another one.
func TestSyncTakesOneRoundTripToDistantVoters(t *testing.T) {
	t.Parallel()
	withWriter(t, func(t *testing.T, f *fleet, w writer) {
		const roundTrip = 80 * time.Millisecond
		f.net.SetAll(memberlisttest.Conditions{Latency: roundTrip / 2})
		if err := w.handle(); err != nil { // measures the round trip
			t.Fatal(err)
		}
		f.crash(f.get("n2"))
		var calls sync.WaitGroup
		for range 30 {
			calls.Go(func() {
				begun := time.Now()
				if err := w.handle(); err != nil || time.Since(begun) != roundTrip {
					t.Errorf("got %v after %v, want nil after %v", err, time.Since(begun), roundTrip)
				}
			})
			time.Sleep(7 * time.Millisecond)
		}
		calls.Wait()
	})
}

// Each owner confirms a key of its own and crashes at once, before the tree has
// sent the value.
func TestConfirmedChangesFollowFailoversInARow(t *testing.T) {
	t.Parallel()
	withFleet(t, 0, 1, func(t *testing.T, f *fleet) {
		owners := make(chan *worker, 10)
		f.startAll(5, func(w *worker) {
			cluster.OpenMap[string](w.Node, "values")
			w.work = func(ctx context.Context, _ cluster.Shard) {
				owners <- w
				<-ctx.Done()
			}
		})
		for len(owners) > 1 {
			<-owners
		}
		for failovers := range 4 {
			w := <-owners
			values := cluster.OpenMap[string](w.Node, "values")
			for key := range failovers {
				if _, ok := values.Get(fmt.Sprint(key)); !ok {
					t.Errorf("after %d failovers, key %d is lost", failovers, key)
				}
			}
			value := strings.Repeat("v", 2000)
			earlier := values.Put("earlier", value) // the tree then pauses
			time.Sleep(2 * time.Millisecond)
			if err := errors.Join(earlier, values.Put(fmt.Sprint(failovers), value), w.Sync(t.Context())); err != nil {
				t.Fatal(err)
			}
			f.crash(w)
		}
	})
}
