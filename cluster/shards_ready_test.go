package cluster_test

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/memberlist/memberlist/cluster"
	"github.com/memberlist/memberlist/internal/testutil/longtest"
	"github.com/memberlist/memberlist/memberlisttest"
)

// unready returns why a worker is not ready because of shards, or "".
func (w *worker) unready() string {
	if err := w.CheckReady(); err != nil && strings.Contains(err.Error(), "shards") {
		return err.Error()
	}
	return ""
}

// wantReadyFor checks for some time that shards make no worker unready.
func (f *fleet) wantReadyFor(d time.Duration) {
	f.t.Helper()
	for begun := time.Now(); time.Since(begun) < d; time.Sleep(100 * time.Millisecond) {
		for _, w := range f.all() {
			if reason := w.unready(); reason != "" {
				f.t.Fatalf("%s after %v: %s", w.name, time.Since(begun), reason)
			}
		}
	}
}

// With one shard, the new member has none assigned, but must stop the update,
// too.
func TestMemberWithMisspeltVotersIsNotReady(t *testing.T) {
	t.Parallel()
	for _, count := range []int{1, 32} {
		withFleet(t, 4, count, func(t *testing.T, f *fleet) {
			odd := f.start("odd", cluster.Options{}, f.misspeltVoters)
			for range 300 {
				if odd.CheckReady() == nil {
					t.Fatalf("%d shards: the member is ready", count)
				}
				time.Sleep(100 * time.Millisecond)
			}
			if reason := odd.unready(); !strings.Contains(reason, `"n-0"`) {
				t.Errorf("%d shards: the reason does not name the voters: %s", count, reason)
			}
		}, threeVoters)
	}
}

// If each voter stops when the previous one is ready, a majority always counts.
func TestUpdateOfVotersWaitsForThem(t *testing.T) {
	t.Parallel()
	for _, count := range []int{1, 32} {
		withFleet(t, 3, count, func(t *testing.T, f *fleet) {
			time.Sleep(time.Minute)
			for _, w := range f.all() {
				begun := time.Now()
				if f.drain(w); time.Since(begun) > 2*time.Second {
					t.Errorf("%d shards: Drain of %s takes %v", count, w.name, time.Since(begun))
				}
				f.remove(w)
				for next := f.start(w.name, cluster.Options{}); next.CheckReady() != nil; {
					time.Sleep(100 * time.Millisecond)
				}
			}
			time.Sleep(2 * time.Second)
			f.wantOnce()
		}, cluster.WithQuorum([]string{"n0", "n1", "n2"}, 20*time.Second))
	}
}

func TestMemberThatReachesNoOwnerIsNotReady(t *testing.T) {
	t.Parallel()
	withFleet(t, 3, 32, func(t *testing.T, f *fleet) {
		link := f.net.Link("n2", "n3")
		link.Set(memberlisttest.Conditions{Latency: time.Hour})
		n3 := f.start("n3", cluster.Options{})
		time.Sleep(10 * time.Second)
		if reason := n3.unready(); !strings.Contains(reason, `"n2"`) {
			t.Errorf("the member is ready, or does not name n2: %s", reason)
		}
		f.remove(f.get("n2"))
		time.Sleep(10 * time.Second)
		f.wantReadyFor(time.Second)
	})
}

// Whatever stops shards on all members must not take them out of a load
// balancer.
func TestShardsLeaveMembersReady(t *testing.T) {
	longtest.Require(t)
	t.Parallel()
	t.Run("cold start", func(t *testing.T) {
		withFleet(t, 0, 32, func(t *testing.T, f *fleet) {
			for i := range 3 { // as in a StatefulSet, which waits for each
				f.start(fmt.Sprint("n", i), cluster.Options{})
				f.wantReadyFor(3 * time.Second)
			}
			time.Sleep(15 * time.Second)
			f.wantReadyFor(time.Second)
			f.wantOnce()
		}, threeVoters)
	})
	t.Run("a member fails", func(t *testing.T) {
		withFleet(t, 5, 32, func(t *testing.T, f *fleet) {
			f.kill(f.get("n4"))
			f.wantReadyFor(30 * time.Second)
		}, threeVoters)
	})
	t.Run("the voters fail", func(t *testing.T) {
		withFleet(t, 5, 32, func(t *testing.T, f *fleet) {
			f.startGateway("gateway")
			time.Sleep(2 * time.Second)
			f.kill(f.get("n1"))
			f.kill(f.get("n2"))
			f.wantReadyFor(30 * time.Second)
		}, threeVoters)
	})
	t.Run("another number of shards", func(t *testing.T) {
		withFleet(t, 3, 32, func(t *testing.T, f *fleet) {
			f.start("n3", cluster.Options{}, func(w *worker) { w.jobs = cluster.OpenShards(w.Node, "jobs", 64, threeVoters) })
			time.Sleep(time.Second)
			f.wantReadyFor(10 * time.Second)
		}, threeVoters)
	})
}
