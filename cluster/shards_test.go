package cluster_test

import (
	"context"
	"errors"
	"fmt"
	"io"
	"runtime"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/memberlist/memberlist"
	"github.com/memberlist/memberlist/cluster"
	"github.com/memberlist/memberlist/discover"
	"github.com/memberlist/memberlist/internal/testutil/longtest"
	"github.com/memberlist/memberlist/memberlisttest"
)

func TestShardsFollowMembers(t *testing.T) {
	t.Parallel()
	withFleet(t, 4, 64, func(t *testing.T, f *fleet) {
		want := func(w *worker, runs bool) {
			t.Helper()
			if f.wantOnce(); (f.shardsOn(w) > 0) != runs {
				t.Fatalf("%s runs %d shards", w.name, f.shardsOn(w))
			}
		}
		n4 := f.start("n4", cluster.Options{Tags: map[string]string{"http": "8080"}})
		router := f.start("router", cluster.Options{}, func(w *worker) {
			w.jobs, w.work = cluster.OpenShards(w.Node, "jobs", 64, cluster.WithSplitBrain()), nil
		})
		f.start("other", cluster.Options{}, func(w *worker) { w.work = nil })
		visitor := f.start("visitor", cluster.Options{Visitor: true})
		time.Sleep(20 * time.Second)
		want(n4, true)
		want(visitor, false)
		for i := range 100 {
			key := fmt.Sprint("key", i)
			owner, _ := router.jobs.Owner(key)
			running := f.get(owner.Name).InspectShards()[0].Running
			j := slices.IndexFunc(running, func(s cluster.Shard) bool { return s.Has(key) })
			if j < 0 || running[j].Index != router.jobs.Index(key) || owner.Addr.String() != f.net.Addr(owner.Name) || (owner.Tags["http"] != "") != (owner.Name == "n4") {
				t.Fatalf("the owner of %s is %+v, which runs %v", key, owner, running)
			}
		}

		f.setCheck(n4, errors.New("no database"))
		time.Sleep(5 * time.Second)
		want(n4, false)
		if moves := router.InspectShards()[0].Moves; moves[len(moves)-1].From != "n4" {
			t.Errorf("moves: %v", moves)
		}
		f.setCheck(n4, nil)
		time.Sleep(3 * time.Second)
		want(n4, true)

		f.drain(n4)
		want(n4, false) // at once
		if err := <-n4.returned; err != nil {
			t.Errorf("after Drain, Run returns %v", err)
		}
		n3 := f.get("n3")
		n3.stop()
		if err := <-n3.returned; !errors.Is(err, context.Canceled) || f.shardsOn(n3) > 0 {
			t.Errorf("Run returns %v while %d shards run", err, f.shardsOn(n3))
		}
		time.Sleep(time.Second)
		n2 := f.get("n2")
		if err := f.remove(n2); err != nil { // without Drain
			t.Error(err)
		}
		time.Sleep(time.Second)
		want(n2, false)
		if _, ok := n2.jobs.Owner("key"); ok || slices.Max(f.gaps) > 500*time.Millisecond {
			t.Errorf("a closed node has an owner: %v; longest gap: %v", ok, slices.Max(f.gaps))
		}
	})
}

// If nobody else can take the shards, an unhealthy member keeps them, and one that
// drains ends them.
func TestLastWorker(t *testing.T) {
	t.Parallel()
	withFleet(t, 1, 4, func(t *testing.T, f *fleet) {
		n0 := f.get("n0")
		f.start("web", cluster.Options{}, func(w *worker) { w.work = nil })
		f.setCheck(n0, errors.New("no database"))
		time.Sleep(10 * time.Second)
		f.wantOnce()
		f.drain(n0)
		f.wantRunning(0)
	})
}

func TestShardsMoveAfterKill(t *testing.T) {
	t.Parallel()
	withFleet(t, 5, 64, func(t *testing.T, f *fleet) {
		go f.kill(f.get("n3"))
		for c := range f.get("n0").WatchMembers(t.Context(), cluster.Filter{}) {
			if c.Gone {
				break
			}
		}
		time.Sleep(500 * time.Millisecond)
		f.wantOnce()
	})
}

// The only seed restarts alone, and a new member joins it there.
func TestSeedRestarts(t *testing.T) {
	t.Parallel()
	downtimes := []time.Duration{0, 3 * time.Second, 3 * time.Minute}
	for _, killed := range []bool{false, true} {
		for _, downtime := range longtest.Pick(downtimes[:2], downtimes) {
			withFleet(t, 4, 16, func(t *testing.T, f *fleet) {
				if n0 := f.get("n0"); killed {
					f.kill(n0)
				} else {
					f.drain(n0)
					f.remove(n0)
				}
				time.Sleep(downtime)
				n0 := f.start("n0", cluster.Options{})
				f.start("n4", cluster.Options{})
				time.Sleep(15 * time.Second)
				if f.wantOnce(); f.shardsOn(n0) == 0 {
					t.Errorf("killed: %v, for %v: the seed runs no shard", killed, downtime)
				}
			})
		}
	}
}

// A second process with the name of a member is refused, and must not take its
// shards or make the others take them.
func TestNamesakeRunsNoShards(t *testing.T) {
	t.Parallel()
	for name, beforeStart := range map[string]func(*testing.T, *cluster.Node){
		"participant": func(t *testing.T, n *cluster.Node) {
			go cluster.OpenShards(n, "jobs", 32, cluster.WithSplitBrain()).Run(t.Context(), func(context.Context, cluster.Shard) { t.Error("the namesake runs a shard") })
		},
		"observer":       func(_ *testing.T, n *cluster.Node) { cluster.OpenShards(n, "jobs", 32, cluster.WithSplitBrain()) },
		"without shards": func(*testing.T, *cluster.Node) {},
		"draining": func(t *testing.T, n *cluster.Node) {
			if err := n.Drain(t.Context()); err != nil {
				t.Error(err)
			}
		},
	} {
		t.Run(name, func(t *testing.T) {
			withFleet(t, 3, 32, func(t *testing.T, f *fleet) {
				conf := memberlist.DefaultLANConfig()
				conf.Name, conf.Transport, conf.LogOutput = "n1", f.net.Transport("namesake"), io.Discard
				namesake := cluster.New(conf, cluster.Options{Seeds: discover.Static(f.net.Addr("n0"))})
				beforeStart(t, namesake)
				if err := namesake.Start(t.Context()); !errors.Is(err, cluster.ErrNameInUse) {
					t.Errorf("Start returns %v", err)
				}
				time.Sleep(20 * time.Second)
				f.wantStatus("n1", cluster.Serving, "")
				f.drain(f.get("n2"))
				f.wantOnce()
			})
		})
	}
}

// Two members stay alive if no packet passes between them, so that must not stop
// moves or leases.
func TestShardsWithoutPackets(t *testing.T) {
	t.Parallel()
	withFleet(t, 4, 32, func(t *testing.T, f *fleet) {
		f.net.Link("n0", "n1").Set(memberlisttest.Conditions{Latency: time.Millisecond, Loss: 0.999999})
		time.Sleep(20 * time.Second)
		f.wantOnce()
		f.drain(f.get("n2"))
		if f.wantOnce(); f.shardsOn(f.get("n1")) == 0 {
			t.Error("n1 has lost its lease")
		}
	}, cluster.WithQuorum([]string{"n0", "n1"}, 0))
}

// A new member or a restarted seed whose UDP port is blocked joins over a stream, but
// does not learn who has shards. It must not conclude that nobody has.
func TestMemberWithoutPacketsRunsNoShards(t *testing.T) {
	t.Parallel()
	for _, name := range []string{"n3", "n0"} {
		withFleet(t, 3, 32, func(t *testing.T, f *fleet) {
			setLoss := func(loss float64) {
				for _, w := range f.all() {
					if w.name != name {
						f.net.Link(w.name, name).Set(memberlisttest.Conditions{Latency: time.Millisecond, Loss: loss})
					}
				}
			}
			if name == "n0" {
				f.kill(f.get(name))
				time.Sleep(20 * time.Second)
			}
			setLoss(0.999999999)
			blocked := f.start(name, cluster.Options{})
			time.Sleep(time.Minute)
			if n := f.shardsOn(blocked); n > 0 {
				t.Fatalf("%s runs %d shards", name, n)
			}
			f.wantProblem(blocked, "shard_stuck", "has not received any packet")
			setLoss(0)
			time.Sleep(time.Minute)
			if f.wantOnce(); f.shardsOn(blocked) == 0 {
				t.Errorf("%s runs no shards after the repair", name)
			}
		})
	}
}

// A member that has only just joined has not received a packet either. That must not
// delay its shards.
func TestNewMemberDoesNotWaitForPackets(t *testing.T) {
	t.Parallel()
	withFleet(t, 0, 16, func(t *testing.T, f *fleet) {
		noShards := func(w *worker) { w.work = nil }
		f.start("n0", cluster.Options{}, noShards)
		link := f.net.Link("n0", "n1")
		link.Set(memberlisttest.Conditions{Latency: time.Millisecond, Loss: 0.999999999})
		n1 := f.start("n1", cluster.Options{}, noShards)
		var running atomic.Int32
		go cluster.OpenShards(n1.Node, "jobs", 16, cluster.WithSplitBrain()).Run(n1.ctx, func(ctx context.Context, _ cluster.Shard) {
			running.Add(1)
			<-ctx.Done()
		})
		time.Sleep(time.Second / 2)
		link.Set(memberlisttest.Conditions{Latency: time.Millisecond})
		time.Sleep(10 * time.Second)
		if n := running.Load(); n != 16 {
			t.Errorf("%d of 16 shards run", n)
		}
	})
}

func TestShardsInPartition(t *testing.T) {
	t.Parallel()
	majority, minority := []string{"n0", "n1", "n3"}, []string{"n2", "n4"}
	t.Run("without quorum", func(t *testing.T) {
		withFleet(t, 5, 32, func(t *testing.T, f *fleet) {
			f.net.Partition(majority, minority)
			time.Sleep(time.Minute)
			f.wantRunning(2)
			f.net.Heal()
			time.Sleep(time.Minute)
			f.wantRunning(1)
			for _, w := range f.all() {
				for _, s := range w.InspectShards()[0].Running {
					if s.Epoch != f.epochs[s.Index] {
						t.Errorf("shard %d continues with epoch %d after %d", s.Index, s.Epoch, f.epochs[s.Index])
					}
				}
			}
		})
	})
	t.Run("with quorum", func(t *testing.T) {
		withFleet(t, 5, 32, func(t *testing.T, f *fleet) {
			n2 := f.get("n2")
			f.net.Partition(majority, minority)
			time.Sleep(time.Minute)
			f.wantOnce()
			f.wantProblem(n2, "no_quorum", `"n0" "n1"`)
			f.net.Heal()
			time.Sleep(time.Minute)
			if f.wantOnce(); f.shardsOn(n2) == 0 {
				t.Error("n2 runs no shard after the partition")
			}
			f.wantProblem(n2, "no_quorum", "")
		}, cluster.WithQuorum([]string{"n0", " n1", "n2", "n2"}, 0))
	})
}

func TestFunctionReturnsEarly(t *testing.T) {
	t.Parallel()
	withFleet(t, 0, 1, func(t *testing.T, f *fleet) {
		var calls atomic.Int32
		w := f.start("n0", cluster.Options{}, func(w *worker) {
			work := w.work
			w.work = func(ctx context.Context, shard cluster.Shard) {
				switch calls.Add(1) {
				case 1:
				case 2:
					panic("boom")
				case 3:
					runtime.Goexit()
				default:
					work(ctx, shard)
				}
			}
		})
		time.Sleep(10 * time.Second)
		f.wantProblem(w, "shard_stuck", "has returned before")
		time.Sleep(5 * time.Second)
		f.wantOnce()
		f.wantProblem(w, "shard_stuck", "")
		if info := w.InspectShards()[0]; info.EarlyReturns != 3 || info.Starts != 1 {
			t.Errorf("%+v", info)
		}
	})
}

func TestFunctionNeverReturns(t *testing.T) {
	t.Parallel()
	withFleet(t, 0, 8, func(t *testing.T, f *fleet) {
		release := make(chan struct{})
		defer close(release)
		n0 := f.start("n0", cluster.Options{}, func(w *worker) {
			work := w.work
			w.work = func(ctx context.Context, shard cluster.Shard) {
				if shard.Index == 3 {
					<-release
				} else {
					work(ctx, shard)
				}
			}
		})
		time.Sleep(10 * time.Second)
		n1 := f.start("n1", cluster.Options{})
		ctx, cancel := context.WithTimeout(t.Context(), 20*time.Second)
		defer cancel()
		if err := n0.Drain(ctx); !errors.Is(err, context.DeadlineExceeded) || !strings.Contains(err.Error(), "1 have not returned") || f.shardsOn(n1) != 7 {
			t.Errorf("Drain returns %v, and n1 runs %d shards", err, f.shardsOn(n1))
		}
		f.wantProblem(n0, "shard_stuck", "shard 3")
		f.wantProblem(n1, "shard_stuck", `not ended on "n0"`)
		if err := f.remove(n0); err == nil {
			t.Error("Close returns nil although a shard runs")
		}
		time.Sleep(time.Second)
		f.wantOnce()
	})
}

func TestShardCountsDiffer(t *testing.T) {
	t.Parallel()
	withFleet(t, 2, 16, func(t *testing.T, f *fleet) {
		odd := f.start("odd", cluster.Options{}, func(w *worker) { w.jobs = cluster.OpenShards(w.Node, "jobs", 32, cluster.WithSplitBrain()) })
		time.Sleep(10 * time.Second)
		f.wantOnce()
		f.wantProblem(odd, "shards_differ", "only members with 16")
		f.wantProblem(f.get("n0"), "shards_differ", `"odd" has 32`)
		theirs, _ := odd.jobs.Owner("key")
		if ours, _ := f.get("n0").jobs.Owner("key"); ours.Name != theirs.Name || f.shardsOn(odd) > 0 {
			t.Errorf("the owners are %s and %s, and odd runs %d shards", ours.Name, theirs.Name, f.shardsOn(odd))
		}
	})
}

func TestRestartAbove(t *testing.T) {
	t.Parallel()
	withFleet(t, 2, 1, func(t *testing.T, f *fleet) {
		running := func() cluster.Shard {
			return slices.Concat(f.get("n0").InspectShards()[0].Running, f.get("n1").InspectShards()[0].Running)[0]
		}
		first := running()
		for _, tc := range []struct{ epoch, atLeast, atMost uint64 }{{first.Epoch, first.Epoch, first.Epoch}, {1 << 60, 1<<60 + 1, 1 << 61}} {
			if err := first.RestartAbove(tc.epoch); err != nil {
				t.Fatal(err)
			}
			time.Sleep(time.Second)
			if got := running().Epoch; got < tc.atLeast || got > tc.atMost {
				t.Errorf("above %d: epoch %d", tc.epoch, got)
			}
		}
		if first.RestartAbove(1<<63) == nil || (cluster.Shard{}).RestartAbove(1) == nil {
			t.Error("an invalid call returns nil")
		}
		owner, _ := f.get("n0").jobs.Owner("")
		f.kill(f.get(owner.Name))
		time.Sleep(time.Minute)
		f.wantOnce() // which includes that the other member continues above 1<<60
	})
}

func TestInvalidShards(t *testing.T) {
	t.Parallel()
	withFleet(t, 1, 4, func(t *testing.T, f *fleet) {
		work := func(context.Context, cluster.Shard) {}
		for text, open := range map[string]func(*cluster.Node) *cluster.Shards{
			"1 to 64 bytes": func(n *cluster.Node) *cluster.Shards { return cluster.OpenShards(n, "", 1, cluster.WithSplitBrain()) },
			"count is 0":    func(n *cluster.Node) *cluster.Shards { return cluster.OpenShards(n, "a", 0, cluster.WithSplitBrain()) },
			"to 16384": func(n *cluster.Node) *cluster.Shards {
				return cluster.OpenShards(n, "a", 1<<30, cluster.WithSplitBrain())
			},
			"voters": func(n *cluster.Node) *cluster.Shards {
				return cluster.OpenShards(n, "a", 1, cluster.WithQuorum(nil, 0))
			},
			"lease is 5ns": func(n *cluster.Node) *cluster.Shards {
				return cluster.OpenShards(n, "a", 1, cluster.WithQuorum([]string{"a"}, 5))
			},
			"another count": func(n *cluster.Node) *cluster.Shards {
				cluster.OpenShards(n, "a", 2, cluster.WithSplitBrain())
				return cluster.OpenShards(n, "a", 1, cluster.WithSplitBrain())
			},
			"at most 32": func(n *cluster.Node) (s *cluster.Shards) {
				for i := range 33 {
					s = cluster.OpenShards(n, fmt.Sprint(i), 1, cluster.WithSplitBrain())
				}
				return s
			},
		} {
			w := f.create(text, cluster.Options{})
			jobs := open(w.Node)
			_, ok := jobs.Owner("key")
			for _, err := range []error{jobs.Run(t.Context(), work), w.Start(f.t.Context())} {
				if ok || err == nil || !strings.Contains(err.Error(), text) {
					t.Errorf("%v, want %q", err, text)
				}
			}
		}
		n0 := f.get("n0")
		if cluster.OpenShards(n0.Node, "jobs", 4, cluster.WithSplitBrain()) != n0.jobs || n0.jobs.Run(t.Context(), work) == nil || n0.jobs.Run(f.t.Context(), nil) == nil {
			t.Error("a second OpenShards returns other shards, or an invalid Run returns nil")
		}
		f.remove(n0)
		if err := errors.Join(cluster.OpenShards(nil, "a", 1).Run(t.Context(), work), n0.jobs.Run(f.t.Context(), work)); !errors.Is(err, memberlist.ErrShutdown) {
			t.Errorf("Run after Close: %v", err)
		}
	})
}

// A node can open its maximum of shards, with the longest names, after Start.
func TestManySingletons(t *testing.T) {
	t.Parallel()
	withFleet(t, 3, 0, func(t *testing.T, f *fleet) {
		for _, w := range f.all() {
			for i := range 32 {
				go cluster.OpenShards(w.Node, fmt.Sprintf("%064d", i), 1, cluster.WithSplitBrain()).Run(w.ctx, func(ctx context.Context, s cluster.Shard) {
					s.Index = i
					w.work(ctx, s)
				})
			}
		}
		f.count = 32
		time.Sleep(10 * time.Second)
		if f.wantOnce(); f.shardsOn(f.get("n0")) > 20 {
			t.Errorf("n0 runs %d of 32 singletons", f.shardsOn(f.get("n0")))
		}
	})
}
