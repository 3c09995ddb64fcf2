package status_test

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/memberlist/memberlist/cluster"
	"github.com/memberlist/memberlist/discover"
	"github.com/memberlist/memberlist/internal/testutil/testbed"
)

// workers is a cluster that runs 16 shards, and records their real moves.
type workers struct {
	*testbed.Bed
	t     *testing.T
	nodes map[string]*cluster.Node

	mu     sync.Mutex
	starts map[int][]shardStart // of each shard, oldest first
}

type shardStart struct {
	member string
	at     time.Time
}

// startWorkers starts the members n0, n1 and so on. The first two are the seeds.
func startWorkers(t *testing.T, size int) *workers {
	w := &workers{Bed: testbed.New(t), t: t, nodes: map[string]*cluster.Node{}, starts: map[int][]shardStart{}}
	for i := range size {
		w.start(fmt.Sprint("n", i), true)
	}
	time.Sleep(10 * time.Second)
	return w
}

// start starts a member, which only observes the shards unless it runs them.
func (w *workers) start(name string, runs bool) {
	conf := w.LANConfig(name)
	conf.MayStartEmpty = true
	n := cluster.New(conf, cluster.Options{Seeds: discover.Static(w.Addr("n0"), w.Addr("n1"))})
	w.t.Cleanup(func() { n.Close() })
	jobs := cluster.OpenShards(n, "jobs", 16, cluster.WithSplitBrain())
	if runs {
		go jobs.Run(w.t.Context(), func(ctx context.Context, s cluster.Shard) {
			w.mu.Lock()
			w.starts[s.Index] = append(w.starts[s.Index], shardStart{name, time.Now()})
			w.mu.Unlock()
			<-ctx.Done()
		})
	}
	if err := n.Start(w.t.Context()); err != nil {
		w.t.Fatal(err)
	}
	w.nodes[name] = n
}

// kill ends a member without a leave.
func (w *workers) kill(name string) {
	_ = w.nodes[name].Memberlist().Shutdown()
	_ = w.nodes[name].Close()
}

// fail kills a member, and returns when n2 has noticed it.
func (w *workers) fail(name string) {
	w.kill(name)
	for slices.Contains(testbed.Listed(w.nodes["n2"].Memberlist()), name) {
		time.Sleep(time.Second)
	}
}

// realMoves returns the numbers of shards that have started on another member since
// a time, by "from>to".
func (w *workers) realMoves(since time.Time) map[string]int {
	w.mu.Lock()
	defer w.mu.Unlock()
	moves := map[string]int{}
	for _, starts := range w.starts {
		from := ""
		for _, s := range starts {
			if s.member != from && !s.at.Before(since) {
				moves[from+">"+s.member]++
			}
			from = s.member
		}
	}
	return moves
}

// listedMoves is like realMoves, according to a member.
func (w *workers) listedMoves(name string, since time.Time) map[string]int {
	moves := map[string]int{}
	for _, m := range w.nodes[name].InspectShards()[0].Moves {
		if !m.Time.Before(since) {
			moves[m.From+">"+m.To] += m.Shards
		}
	}
	return moves
}

// wantMoves checks that a member lists no more than the real moves since a time, and all
// whose "from>to" contains a text.
func (w *workers) wantMoves(name string, since time.Time, required string) {
	w.t.Helper()
	listed, happened := w.listedMoves(name, since), w.realMoves(since)
	for _, move := range slices.Concat(slices.Collect(maps.Keys(listed)), slices.Collect(maps.Keys(happened))) {
		if listed[move] > happened[move] || listed[move] < happened[move] && strings.Contains(move, required) {
			w.t.Errorf("%s lists the moves %v, but they were %v", name, listed, happened)
			return
		}
	}
}

// A restarted member learns of the others one by one. Of the assignments on that way,
// only the last one is carried out.
func TestMovesAfterRestart(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		begun := time.Now()
		w := startWorkers(t, 4)
		w.wantMoves("n2", begun, ">n2")
		w.start("router", false)
		time.Sleep(7 * time.Second)
		killed := time.Now()
		for _, name := range []string{"n3", "n0"} {
			w.fail(name)
			time.Sleep(3 * time.Second)
			restarted := time.Now()
			w.start(name, true)
			time.Sleep(7 * time.Second)
			w.wantMoves(name, restarted, ">"+name)
		}
		w.wantMoves("n2", killed, ">")
		w.wantMoves("router", killed, ">")
	})
}

// Shards are assigned to a member that has failed, too, but is not known to have.
func TestMovesAfterTwoFailures(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := startWorkers(t, 5)
		failed := time.Now()
		w.kill("n4")
		w.kill("n3")
		time.Sleep(25 * time.Second)
		for _, name := range []string{"n0", "n1", "n2"} {
			w.wantMoves(name, failed, ">"+name)
		}
	})
}

// Two members fail in a row for reasons outside their processes, so shards back off.
func TestBackoffBlamesNoCallback(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := startWorkers(t, 4)
		w.fail("n3")
		time.Sleep(time.Second)
		w.fail("n1")
		time.Sleep(2 * time.Second)
		problem := w.nodes["n2"].InspectShards()[0].Problem
		if !strings.Contains(problem, "2 owners in a row have failed") || strings.Contains(problem, "crash") {
			t.Errorf("the problem is %q", problem)
		}
	})
}
