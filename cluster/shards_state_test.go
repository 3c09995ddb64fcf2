package cluster_test

import (
	"context"
	"fmt"
	"maps"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/memberlist/memberlist/cluster"
	"github.com/memberlist/memberlist/internal/testutil/longtest"
	"github.com/memberlist/memberlist/memberlisttest"
)

// noStreams is a link on which only packets pass.
var noStreams = memberlisttest.Conditions{Latency: time.Millisecond, Refuse: 1, BreakAfter: 1}

// positions checks that each function of a shard reads what the previous one
// has written to a map.
type positions struct {
	padding int // bytes after each position

	mu      sync.Mutex
	written map[int]int
	moves   int
	stale   int
}

// keep makes the shards of a worker read their position, and store the next one
// when they end.
func (p *positions) keep(w *worker) {
	stored, work := cluster.OpenMap[string](w.Node, "positions"), w.work
	w.work = func(ctx context.Context, shard cluster.Shard) {
		text, _ := stored.Get(fmt.Sprint(shard.Index))
		var position int
		fmt.Sscan(text, &position)
		next := p.advance(shard.Index, position)
		work(ctx, shard)
		stored.Put(fmt.Sprint(shard.Index), fmt.Sprint(next, strings.Repeat(" ", p.padding)))
	}
}

func (p *positions) advance(shard, read int) (next int) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.written == nil {
		p.written = make(map[int]int)
	}
	if p.written[shard] > 0 {
		p.moves++
	}
	if read != p.written[shard] {
		p.stale++
	}
	p.written[shard]++
	return p.written[shard]
}

func (p *positions) wantCurrent(t *testing.T) {
	t.Helper()
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.stale > 0 || p.moves == 0 {
		t.Errorf("the next owner has read an old position in %d of %d moves", p.stale, p.moves)
	}
}

// startAll starts n workers, and waits until their shards run.
func (f *fleet) startAll(n int, change func(*worker)) {
	for i := range n {
		f.start(fmt.Sprint("n", i), cluster.Options{}, change)
	}
	time.Sleep(12 * time.Second)
}

func TestStateFollowsShard(t *testing.T) {
	longtest.Require(t)
	t.Parallel()
	for name, move := range map[string]func(*fleet, *worker, *positions){
		"join":       func(f *fleet, _ *worker, p *positions) { f.start("new", cluster.Options{}, p.keep) },
		"Drain":      func(f *fleet, w *worker, _ *positions) { f.drain(w); f.remove(w) },
		"Close":      func(f *fleet, w *worker, _ *positions) { f.remove(w) },
		"end of Run": func(_ *fleet, w *worker, _ *positions) { w.stop() },
		"unhealthy":  func(f *fleet, w *worker, _ *positions) { f.setCheck(w, context.DeadlineExceeded) },
		"two Drains": func(f *fleet, w *worker, _ *positions) {
			time.AfterFunc(25*time.Millisecond, func() { f.drain(f.get("n2")) })
			f.drain(w)
		},
	} {
		for _, padding := range []int{0, 100_000} { // in packets, and over streams
			t.Run(fmt.Sprint(name, "/", padding), func(t *testing.T) {
				withFleet(t, 0, 16, func(t *testing.T, f *fleet) {
					p := &positions{padding: padding}
					f.startAll(4, p.keep)
					move(f, f.get("n3"), p)
					time.Sleep(10 * time.Second)
					f.wantOnce()
					p.wantCurrent(t)
					if longest := f.longestGap(); longest > time.Second {
						t.Errorf("a shard pauses for %v", longest)
					}
				})
			})
		}
	}
}

// No stream of the closing member reaches the next owner for a while, and none of
// the others for longer. So only Close can bring the state, and must wait.
func TestStateOutlivesClose(t *testing.T) {
	t.Parallel()
	withFleet(t, 0, 16, func(t *testing.T, f *fleet) {
		p := &positions{padding: 100_000}
		f.startAll(4, p.keep)
		setLinks := func(other string, c memberlisttest.Conditions) {
			f.net.Link("n0", other).Set(c)
			f.net.Link(other, "n0").Set(c)
		}
		for _, other := range []string{"n1", "n2", "n3"} {
			setLinks(other, noStreams)
		}
		time.AfterFunc(4*time.Second, func() { setLinks("n3", memberlisttest.Conditions{Latency: time.Millisecond}) })
		f.remove(f.get("n3"))
		time.Sleep(15 * time.Second)
		f.wantOnce()
		p.wantCurrent(t)
	})
}

// The shards of the new number start with what those of the old one have
// written.
func TestStateFollowsNewCount(t *testing.T) {
	t.Parallel()
	withFleet(t, 0, 0, func(t *testing.T, f *fleet) {
		seen := make(chan int, 8)
		start := func(name string, count int) {
			f.start(name, cluster.Options{}, func(w *worker) {
				stored := cluster.OpenMap[string](w.Node, "ended")
				w.jobs = cluster.OpenShards(w.Node, "jobs", count, cluster.WithSplitBrain())
				w.work = func(ctx context.Context, shard cluster.Shard) {
					if count == 8 {
						seen <- len(maps.Collect(stored.All()))
					}
					<-ctx.Done()
					stored.Put(fmt.Sprint(shard.Index), strings.Repeat("x", 100_000))
				}
			})
		}
		start("n0", 4)
		time.Sleep(10 * time.Second)
		start("n1", 8)
		for range 8 {
			if n := <-seen; n != 4 {
				t.Errorf("a new shard sees the state of %d of 4 old ones", n)
			}
		}
	})
}

// A move takes one message from the previous owner unless the maps differ.
func TestMoveWithoutStateIsNotDelayed(t *testing.T) {
	t.Parallel()
	withFleet(t, 0, 16, func(t *testing.T, f *fleet) {
		f.startAll(3, func(w *worker) { cluster.OpenMap[string](w.Node, "settings").Put(w.name, "on") })
		f.drain(f.get("n2"))
		if longest := f.longestGap(); longest > 2*time.Millisecond {
			t.Errorf("a shard pauses for %v, want the time of one packet", longest)
		}
	})
}

// If gossip has brought the state, nothing waits for the stream.
func TestStateArrivesWithoutStreams(t *testing.T) {
	t.Parallel()
	withFleet(t, 0, 4, func(t *testing.T, f *fleet) {
		p := new(positions)
		f.startAll(2, p.keep)
		f.net.SetAll(noStreams)
		f.drain(f.get("n1"))
		time.Sleep(10 * time.Second)
		p.wantCurrent(t)
		if longest := f.longestGap(); longest > time.Second {
			t.Errorf("a shard pauses for %v", longest)
		}
		for _, w := range f.all() {
			f.wantProblem(w, "shard_stale", "")
		}
	})
}

// The next owner has no room for the state.
func TestStalledStateIsAProblem(t *testing.T) {
	longtest.Require(t)
	t.Parallel()
	withFleet(t, 0, 2, func(t *testing.T, f *fleet) {
		p := &positions{padding: 100_000}
		n0 := f.start("n0", cluster.Options{LeaveTimeout: 3 * time.Second}, p.keep)
		n1 := f.start("n1", cluster.Options{MaxBytes: 4096}, p.keep)
		time.Sleep(10 * time.Second)
		f.wantDrainError(n0, 20*time.Second, `state of shards "jobs" has not followed`, `to "n1" has stalled`)
		if longest := f.longestGap(); longest < 3*time.Second || longest > 4*time.Second {
			t.Errorf("a shard pauses for %v, want LeaveTimeout", longest)
		}
		f.wantOnce()
		for _, w := range []*worker{n0, n1} {
			f.wantProblem(w, "shard_stale", `started on "n1" with old state`)
		}
		time.Sleep(11 * time.Minute)
		f.wantProblem(n1, "shard_stale", "")
	})
}
