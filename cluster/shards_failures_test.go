package cluster_test

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/memberlist/memberlist/cluster"
	"github.com/memberlist/memberlist/discover"
	"github.com/memberlist/memberlist/internal/testutil/longtest"
	"github.com/memberlist/memberlist/memberlisttest"
)

// register is a singleton whose function reads a value when it starts.
type register struct {
	mu   sync.Mutex
	maps map[string]*cluster.Map[string] // by worker
	read []string                        // at each start
}

// open makes a worker open the map, and read it when its shard starts.
func (r *register) open(w *worker) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.maps == nil {
		r.maps = make(map[string]*cluster.Map[string])
	}
	stored, work := cluster.OpenMap[string](w.Node, "register"), w.work
	r.maps[w.name] = stored
	w.work = func(ctx context.Context, shard cluster.Shard) {
		value, _ := stored.Get("last")
		r.mu.Lock()
		r.read = append(r.read, strings.TrimSpace(value))
		r.mu.Unlock()
		work(ctx, shard)
	}
}

// confirm stores a value that is too long for gossip, and calls Sync.
func (r *register) confirm(w *worker, value string) error {
	r.mu.Lock()
	stored := r.maps[w.name]
	r.mu.Unlock()
	ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
	defer cancel()
	return errors.Join(stored.Put("last", value+strings.Repeat(" ", 100_000)), w.Sync(ctx))
}

// all returns what the owners have read.
func (r *register) all() []string {
	r.mu.Lock()
	defer r.mu.Unlock()
	return slices.Clone(r.read)
}

func (r *register) wantRead(t *testing.T, want ...string) {
	t.Helper()
	if read := r.all(); !slices.Equal(read, want) {
		t.Errorf("the owners have read %q, want %q", read, want)
	}
}

// ownerAndOther returns the workers n0 and n1, first the one with the only shard.
func (f *fleet) ownerAndOther() (owner, other *worker) {
	if f.shardsOn(f.get("n0")) > 0 {
		return f.get("n0"), f.get("n1")
	}
	return f.get("n1"), f.get("n0")
}

// witnesses are the kinds of members that take no shard, but can confirm a Sync.
var witnesses = map[string]func(*fleet, *worker){
	"unhealthy participant": func(f *fleet, w *worker) { f.setCheck(w, context.DeadlineExceeded) },
	"observer": func(f *fleet, w *worker) {
		w.work, w.jobs = nil, cluster.OpenShards(w.Node, "jobs", f.count, f.options...)
	},
	"member without shards": func(_ *fleet, w *worker) { w.work = nil },
}

// Only the witness has the change when the owner fails.
func TestConfirmedChangeFollowsShard(t *testing.T) {
	t.Parallel()
	for kind, become := range witnesses {
		for name, fail := range map[string]func(*fleet, *worker){"crash": (*fleet).crash, "kill": (*fleet).kill} {
			t.Run(kind+"/"+name, func(t *testing.T) {
				withFleet(t, 0, 1, func(t *testing.T, f *fleet) {
					r := new(register)
					f.startAll(2, r.open)
					witness := f.start("witness", cluster.Options{}, r.open, func(w *worker) { become(f, w) })
					time.Sleep(10 * time.Second)
					owner, next := f.ownerAndOther()
					f.net.Link(owner.name, next.name).Set(noStreams)
					f.net.Link(witness.name, next.name).Set(noStreams)
					if err := r.confirm(owner, "confirmed"); err != nil {
						t.Fatal(err)
					}
					fail(f, owner)
					for next.Memberlist().NumMembers() > 2 {
						time.Sleep(time.Millisecond)
					}
					f.net.Link(witness.name, next.name).Set(memberlisttest.Conditions{Latency: time.Millisecond})
					time.Sleep(3 * time.Second)
					f.wantOnce()
					r.wantRead(t, "", "confirmed")
					f.wantProblem(next, "shard_stale", "")
				})
			})
		}
	}
}

// A witness that has answered is reachable, also if a later answer is late.
func TestFetchOutlastsShortOutage(t *testing.T) {
	t.Parallel()
	withFleet(t, 0, 1, func(t *testing.T, f *fleet) {
		r := new(register)
		f.startAll(2, r.open)
		f.start("witness", cluster.Options{}, r.open, func(w *worker) { w.work = nil })
		owner, next := f.ownerAndOther()
		f.net.Link(owner.name, next.name).Set(noStreams)
		link := f.net.Link("witness", next.name)
		link.Set(noStreams)
		if err := r.confirm(owner, "confirmed"); err != nil {
			t.Fatal(err)
		}
		f.kill(owner)
		for next.Memberlist().NumMembers() > 2 {
			time.Sleep(10 * time.Millisecond)
		}
		time.Sleep(300 * time.Millisecond)
		f.net.Partition([]string{"witness"})
		time.Sleep(time.Second)
		link.Set(memberlisttest.Conditions{Latency: time.Millisecond})
		f.net.Heal()
		time.Sleep(10 * time.Second)
		f.wantOnce()
		r.wantRead(t, "", "confirmed")
	})
}

func TestStalledFetchIsAProblem(t *testing.T) {
	t.Parallel()
	withFleet(t, 0, 1, func(t *testing.T, f *fleet) {
		r := new(register)
		f.startAll(2, r.open)
		f.start("witness", cluster.Options{}, r.open, func(w *worker) { w.work = nil })
		owner, next := f.ownerAndOther()
		f.net.Link(owner.name, next.name).Set(noStreams)
		f.net.Link("witness", next.name).Set(noStreams)
		if err := r.confirm(owner, "confirmed"); err != nil {
			t.Fatal(err)
		}
		f.kill(owner)
		time.Sleep(25 * time.Second)
		f.wantOnce()
		r.wantRead(t, "", "")
		f.wantProblem(next, "shard_stale", `maps on "witness" have not arrived`)
	})
}

// An observer that has failed may have had a change, but is not reachable.
func TestFailedObserverHoldsUpNoFailover(t *testing.T) {
	t.Parallel()
	withFleet(t, 0, 1, func(t *testing.T, f *fleet) {
		r := new(register)
		f.startAll(2, r.open)
		f.start("spare", cluster.Options{}, func(w *worker) { w.work = nil }) // a witness for the crash
		f.start("observer", cluster.Options{}, r.open, func(w *worker) { witnesses["observer"](f, w) })
		time.Sleep(5 * time.Second)
		owner, next := f.ownerAndOther()
		f.net.Partition([]string{"observer"})
		f.crash(owner)
		for next.Memberlist().NumMembers() > 3 {
			time.Sleep(time.Millisecond)
		}
		time.Sleep(time.Second)
		f.wantOnce()
		f.wantProblem(next, "shard_stale", "")
	})
}

// The disk of a member that is cut off is of no use to the next owner.
func TestSyncOfCutOffOwnerFails(t *testing.T) {
	longtest.Require(t)
	t.Parallel()
	for _, lease := range []time.Duration{2 * time.Second, time.Minute} { // it ends during Sync, or later
		dirs := []string{t.TempDir(), t.TempDir(), t.TempDir()}
		withFleet(t, 0, 1, func(t *testing.T, f *fleet) {
			r := new(register)
			for i, dir := range dirs {
				f.start(fmt.Sprint("n", i), cluster.Options{Dir: dir}, r.open)
			}
			time.Sleep(2*lease + 10*time.Second)
			owner := f.all()[slices.IndexFunc(f.all(), func(w *worker) bool { return f.shardsOn(w) > 0 })]
			f.net.Partition([]string{owner.name})
			if err := r.confirm(owner, "lost"); !errors.Is(err, cluster.ErrNotConfirmed) {
				t.Errorf("lease %v: Sync: %v, want ErrNotConfirmed", lease, err)
			}
		}, cluster.WithQuorum([]string{"n0", "n1", "n2"}, lease))
	}
}

// The owner restarts at once, and only a witness has the change. The first packets
// of the new process, with its announcement, do not reach the witness.
func TestConfirmedChangeFollowsRestart(t *testing.T) {
	t.Parallel()
	for kind, become := range witnesses {
		t.Run(kind, func(t *testing.T) {
			withFleet(t, 0, 1, func(t *testing.T, f *fleet) {
				r := new(register)
				f.startAll(2, r.open)
				witness := f.start("witness", cluster.Options{}, r.open, func(w *worker) { become(f, w) })
				time.Sleep(10 * time.Second)
				owner, other := f.ownerAndOther()
				f.net.Link(owner.name, other.name).Set(noStreams)
				f.net.Link(witness.name, other.name).Set(noStreams)
				if err := r.confirm(owner, "confirmed"); err != nil {
					t.Fatal(err)
				}
				f.kill(owner)
				f.net.Link(other.name, witness.name).Set(memberlisttest.Conditions{Latency: 150 * time.Millisecond})
				link := f.net.Link(owner.name, witness.name)
				link.Set(memberlisttest.Conditions{Latency: time.Millisecond, Loss: 0.999999})
				time.AfterFunc(100*time.Millisecond, func() { link.Set(memberlisttest.Conditions{Latency: time.Millisecond}) })
				f.net.Link(owner.name, other.name).Set(memberlisttest.Conditions{Latency: time.Millisecond})
				f.start(owner.name, cluster.Options{Seeds: discover.Static(f.net.Addr(other.name))}, r.open)
				time.Sleep(10 * time.Second)
				f.wantOnce()
				if read := r.all(); len(read) < 2 || slices.Contains(read[1:], "") {
					t.Errorf("the owners have read %q", read)
				}
			})
		})
	}
}

func TestShardThatCrashesItsProcess(t *testing.T) {
	t.Parallel()
	withFleet(t, 0, 16, func(t *testing.T, f *fleet) {
		var isBad atomic.Bool
		var crashes sync.WaitGroup
		f.startAll(6, func(w *worker) {
			work := w.work
			w.work = func(ctx context.Context, shard cluster.Shard) {
				if shard.Index == 7 {
					crashes.Go(func() {
						for ctx.Err() == nil && !isBad.Load() {
							time.Sleep(100 * time.Millisecond)
						}
						if time.Sleep(100 * time.Millisecond); ctx.Err() == nil && isBad.Load() {
							f.crash(w)
						}
					})
				}
				work(ctx, shard)
			}
		})
		isBad.Store(true)
		time.Sleep(3500 * time.Millisecond)
		if n := len(f.all()); n != 4 {
			t.Errorf("%d of 6 members run, want all but the first two owners", n)
		}
		for _, w := range f.all() {
			f.wantProblem(w, "shard_stuck", "shard 7")
		}
		isBad.Store(false)
		time.Sleep(5 * time.Second)
		f.wantOnce()
		for _, w := range f.all() {
			f.wantProblem(w, "shard_stuck", "")
			f.kill(w)
		}
		crashes.Wait()
	})
}

// Each copy of a shard has a name, which it stores when it ends as planned.
func TestPulledCableCostsOthersNothing(t *testing.T) {
	t.Parallel()
	withFleet(t, 0, 16, func(t *testing.T, f *fleet) {
		var mu sync.Mutex
		var lost []string
		epochs := make(map[int]uint64) // the highest of each shard
		stores := make(map[string]*cluster.Map[string])
		f.startAll(4, func(w *worker) {
			stored := cluster.OpenMap[string](w.Node, "writers")
			stores[w.name] = stored
			w.work = func(ctx context.Context, shard cluster.Shard) {
				mu.Lock()
				epochs[shard.Index] = max(epochs[shard.Index], shard.Epoch)
				mu.Unlock()
				<-ctx.Done()
				mu.Lock()
				defer mu.Unlock()
				if errors.Is(context.Cause(ctx), cluster.ErrShardLost) {
					lost = append(lost, w.name)
				} else {
					stored.Put(fmt.Sprint(shard.Index), w.name)
				}
			}
		})
		f.net.Partition([]string{"n3"})
		time.Sleep(time.Minute)
		f.net.Heal()
		time.Sleep(15 * time.Second)
		var running []cluster.Shard
		for _, w := range f.all() {
			running = append(running, w.InspectShards()[0].Running...)
		}
		mu.Lock()
		defer mu.Unlock()
		if want := slices.Repeat([]string{"n3"}, f.count); !slices.Equal(lost, want) || len(running) != f.count {
			t.Errorf("%d shards run, and copies were lost on %q, want only those on n3", len(running), lost)
		}
		for _, shard := range running {
			if writer, _ := stores["n0"].Get(fmt.Sprint(shard.Index)); writer == "n3" || shard.Epoch < epochs[shard.Index] {
				t.Errorf("shard %d has the state of %q, and epoch %d after %d", shard.Index, writer, shard.Epoch, epochs[shard.Index])
			}
		}
	})
}

func TestDrainWithoutState(t *testing.T) {
	t.Parallel()
	t.Run("no member takes the shards", func(t *testing.T) {
		withFleet(t, 0, 4, func(_ *testing.T, f *fleet) {
			f.startAll(2, new(positions).keep)
			f.crash(f.get("n1"))
			f.drain(f.get("n0"))
		})
	})
	t.Run("cut off", func(t *testing.T) {
		withFleet(t, 0, 4, func(t *testing.T, f *fleet) {
			f.startAll(2, new(positions).keep)
			f.net.Partition([]string{"n1"})
			if err := f.wantDrainError(f.get("n1"), time.Minute, "has not followed"); !errors.Is(err, cluster.ErrNotConfirmed) {
				t.Errorf("Drain: %v, want ErrNotConfirmed", err)
			}
		})
	})
	t.Run("cut off with a member that has no maps", func(t *testing.T) {
		withFleet(t, 0, 4, func(t *testing.T, f *fleet) {
			f.startAll(2, new(positions).keep)
			f.startGateway("gateway")
			time.Sleep(5 * time.Second)
			f.net.Partition([]string{"n1", "gateway"})
			if err := f.wantDrainError(f.get("n1"), time.Minute, "has not followed"); !errors.Is(err, cluster.ErrNotConfirmed) {
				t.Errorf("Drain: %v, want ErrNotConfirmed", err)
			}
		})
	})
	t.Run("the lease ends", func(t *testing.T) {
		withFleet(t, 3, 4, func(t *testing.T, f *fleet) {
			f.net.Partition([]string{"n2"})
			time.AfterFunc(6*time.Second, f.net.Heal)
			if err := f.wantDrainError(f.get("n2"), time.Minute, "has not followed"); !errors.Is(err, cluster.ErrShardLost) {
				t.Errorf("Drain: %v, want ErrShardLost", err)
			}
		}, cluster.WithQuorum([]string{"n0", "n1", "n2"}, 0))
	})
}

// A member is cut off during Drain, and comes back when the others have declared
// it dead. Its transfer then succeeds, which is of no use to shards that run.
func TestDrainThroughFailover(t *testing.T) {
	t.Parallel()
	for _, tc := range []struct {
		name   string
		before func(*fleet, *worker) // the cut
		fails  bool
	}{
		{"its shards are ending", func(_ *fleet, w *worker) { w.stop(); time.Sleep(10 * time.Millisecond) }, true},
		{"nobody hears that they end", func(_ *fleet, w *worker) { time.AfterFunc(time.Millisecond, w.stop) }, true},
		{"they have moved", func(_ *fleet, w *worker) { w.stop(); time.Sleep(time.Second) }, false},
	} {
		t.Run(tc.name, func(t *testing.T) {
			withFleet(t, 0, 6, func(t *testing.T, f *fleet) {
				p := new(positions)
				f.startAll(2, p.keep)
				n2 := f.start("n2", cluster.Options{LeaveTimeout: time.Minute}, p.keep)
				time.Sleep(10 * time.Second)
				tc.before(f, n2)
				f.net.Partition([]string{"n2"})
				n0, n1 := f.get("n0"), f.get("n1")
				for n0.Memberlist().NumMembers()+n1.Memberlist().NumMembers() > 4 || f.shardsOn(n0)+f.shardsOn(n1) < f.count {
					time.Sleep(10 * time.Millisecond)
				}
				f.net.Heal()
				// n2 may list the others until its own suspicions end, so only they can tell that it is back.
				for len(n0.Members(cluster.Filter{}))+len(n1.Members(cluster.Filter{}))+len(n2.Members(cluster.Filter{})) < 9 {
					time.Sleep(10 * time.Millisecond)
				}
				if tc.fails {
					f.wantDrainError(n2, time.Minute, "has not followed", "counted as failed")
				} else {
					f.drain(n2)
					p.wantCurrent(t)
				}
			})
		})
	}
}

// A new cluster waits two leases for its voters.
func TestStartWithQuorumIsNoProblem(t *testing.T) {
	t.Parallel()
	withFleet(t, 3, 4, func(t *testing.T, f *fleet) {
		for range 30 {
			time.Sleep(time.Second)
			for _, w := range f.all() {
				f.wantProblem(w, "shard_stuck", "")
			}
		}
		f.wantOnce()
	}, cluster.WithQuorum([]string{"n0", "n1", "n2"}, 15*time.Second))
}
