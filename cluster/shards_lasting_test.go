package cluster_test

// This file tests requests that last, and requests that handlers make.

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"math/rand/v2"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/memberlist/memberlist/cluster"
	"github.com/memberlist/memberlist/internal/testutil/longtest"
	"github.com/memberlist/memberlist/memberlisttest"
)

// plannedMoves are the ways in which a worker gives up its shards. Each returns
// the error of its call.
var plannedMoves = map[string]func(*fleet, *worker) error{
	"Drain":      func(f *fleet, w *worker) error { f.drain(w); return f.remove(w) },
	"Close":      (*fleet).remove,
	"end of Run": func(_ *fleet, w *worker) error { w.stop(); return nil },
}

// startLobby starts two workers with countRequests, and counts 1 for a key of
// the second one.
func (f *fleet) startLobby() (next, owner *worker, key string) {
	f.startAll(2, countRequests)
	next, owner = f.get("n0"), f.get("n1")
	key = next.keyOn("n1")
	f.wantCount(next, key, 1)
	return next, owner, key
}

// wantCount calls add, and checks its response.
func (f *fleet) wantCount(w *worker, key string, want int) {
	f.t.Helper()
	if got, err := add.Call(context.Background(), w.jobs, key, struct{}{}); got != want || err != nil {
		f.t.Errorf("the count is %d, %v, want %d", got, err, want)
	}
}

// A long poll costs neither the state of its shard nor the requests that wait,
// whether it returns when the shard wants to move, or only with its context.
func TestLongPollInPlannedMove(t *testing.T) {
	t.Parallel()
	for name, move := range plannedMoves {
		for _, watchesEnding := range []bool{true, false} {
			t.Run(fmt.Sprint(name, "/", watchesEnding), func(t *testing.T) {
				withFleet(t, 0, 2, func(t *testing.T, f *fleet) {
					next, owner, key := f.startLobby()
					go owner.jobs.Do(t.Context(), key, func(ctx context.Context, shard cluster.Shard) {
						if watchesEnding {
							<-shard.Ending()
						} else {
							<-ctx.Done()
						}
					})
					time.Sleep(time.Second)
					begun, moved := time.Now(), make(chan error)
					go func() { moved <- move(f, owner) }()
					time.Sleep(10 * time.Millisecond)
					f.wantCount(next, key, 2)
					if took := time.Since(begun); watchesEnding != (took < time.Second) {
						t.Errorf("the move takes %v", took)
					}
					if err := <-moved; err != nil {
						t.Error(err)
					}
					f.wantOnce()
				})
			})
		}
	}
}

// The function must also store what a handler does after its context has ended.
func TestGracePeriod(t *testing.T) {
	t.Parallel()
	for option, want := range map[time.Duration]time.Duration{0: 7 * time.Second, time.Second: time.Second, 30 * time.Second: 30 * time.Second} {
		withFleet(t, 0, 1, func(t *testing.T, f *fleet) {
			n0 := f.start("n0", cluster.Options{}, handleWhere(t, 0))
			err := n0.jobs.Do(t.Context(), "", func(ctx context.Context, _ cluster.Shard) {
				n0.stop()
				begun := time.Now()
				<-ctx.Done()
				if took := time.Since(begun); took != want {
					t.Errorf("with the option %v, the context ends after %v, want %v", option, took, want)
				}
				time.Sleep(200 * time.Millisecond)
				if f.shardsOn(n0) == 0 {
					t.Errorf("with the option %v, the function has returned before the handler", option)
				}
			})
			if err != nil {
				t.Error(err)
			}
		}, cluster.WithGracePeriod(option))
	}
}

func TestInvalidGracePeriod(t *testing.T) {
	t.Parallel()
	withFleet(t, 1, 1, func(t *testing.T, f *fleet) {
		for _, c := range []struct {
			name  string
			grace time.Duration
		}{{"negative", -time.Second}, {"without a unit", 30}, {"jobs", time.Minute}} {
			opened := cluster.OpenShards(f.get("n0").Node, c.name, 1, cluster.WithGracePeriod(c.grace), cluster.WithSplitBrain())
			if err := opened.Do(t.Context(), "", func(context.Context, cluster.Shard) {}); err == nil || !strings.Contains(err.Error(), "grace period") {
				t.Errorf("%s: %v", c.name, err)
			}
		}
	})
}

// A handler that ignores its context keeps its shard, but Close saves the state.
func TestHandlerIgnoresItsContext(t *testing.T) {
	t.Parallel()
	withFleet(t, 0, 2, func(t *testing.T, f *fleet) {
		next, owner, key := f.startLobby()
		go owner.jobs.Do(t.Context(), key, func(context.Context, cluster.Shard) { <-t.Context().Done() })
		time.Sleep(time.Second)
		ctx, cancel := context.WithTimeout(t.Context(), 15*time.Second)
		defer cancel()
		if err := owner.Drain(ctx); !errors.Is(err, context.DeadlineExceeded) || f.shardsOn(owner) != 1 {
			t.Errorf("Drain returns %v, and leaves %d shards", err, f.shardsOn(owner))
		}
		if err := f.remove(owner); !errors.Is(err, context.DeadlineExceeded) {
			t.Errorf("Close returns %v", err)
		}
		f.wantCount(next, key, 2)
	})
}

// The requests of a function that has returned end, and the next call of the
// function waits for them: otherwise the shard would have two states.
func TestRequestsEndWithTheirFunction(t *testing.T) {
	t.Parallel()
	for name, end := range map[string]func(){"return": func() {}, "panic": func() { panic("boom") }} {
		withFleet(t, 0, 1, func(t *testing.T, f *fleet) {
			var calls atomic.Int32
			n0 := f.start("n0", cluster.Options{}, func(w *worker) {
				w.work = func(ctx context.Context, shard cluster.Shard) {
					shard.Ready()
					if calls.Add(1) > 1 {
						<-ctx.Done()
						return
					}
					time.Sleep(time.Second)
					end()
				}
			})
			err := n0.jobs.Do(t.Context(), "", func(ctx context.Context, shard cluster.Shard) {
				begun := time.Now()
				<-shard.Ending()
				<-ctx.Done()
				if took := time.Since(begun); took != time.Second {
					t.Errorf("%s: the request ends after %v, want 1s", name, took)
				}
				time.Sleep(time.Minute)
				if calls.Load() != 1 {
					t.Errorf("%s: the function is called again during a request", name)
				}
			})
			if err = errors.Join(err, n0.jobs.Do(t.Context(), "", func(context.Context, cluster.Shard) {})); err != nil || calls.Load() != 2 {
				t.Errorf("%s: %d calls of the function: %v", name, calls.Load(), err)
			}
		})
	}
}

// relay calls relay for the first key of its request, with the other keys.
var relay = cluster.ShardQuery[[]string, struct{}]{Name: "relay"}

// handleRelay makes the shards of a worker handle relay, after some work.
func handleRelay(d time.Duration) func(*worker) {
	return func(w *worker) {
		work := w.work
		w.work = func(ctx context.Context, shard cluster.Shard) {
			relay.Handle(shard, func(ctx context.Context, _ string, keys []string) (struct{}, error) {
				time.Sleep(d)
				if len(keys) == 0 {
					return struct{}{}, ctx.Err()
				}
				return relay.Call(ctx, w.jobs, keys[0], keys[1:])
			})
			work(ctx, shard)
		}
	}
}

// Chains of calls in all directions, through shards that move and shards that
// stay, neither fail nor keep a move waiting.
func TestHandlersCallEachOther(t *testing.T) {
	t.Parallel()
	moves := maps.Clone(plannedMoves)
	moves["join"] = func(f *fleet, _ *worker) error { f.start("new", cluster.Options{}); return nil }
	moves["two Drains"] = func(f *fleet, w *worker) error {
		var drains sync.WaitGroup
		drains.Go(func() { f.drain(f.get("n2")) })
		time.Sleep(300 * time.Millisecond)
		f.drain(w)
		drains.Wait()
		return nil
	}
	for name, move := range moves {
		t.Run(name, func(t *testing.T) {
			seed := longtest.Seed(t)
			withSeededFleet(t, seed, 0, 6, func(t *testing.T, f *fleet) {
				const work = 300 * time.Millisecond
				f.service = handleRelay(work)
				f.startAll(3, func(*worker) {})
				n0 := f.get("n0")
				stop := repeat(48, func(client, i int) bool {
					r := rand.New(rand.NewPCG(seed, uint64(client<<32|i)))
					time.Sleep(time.Duration(r.Int64N(int64(work))))
					keys := make([]string, 2+r.IntN(3))
					for k := range keys {
						keys[k] = fmt.Sprint(r.IntN(1000))
					}
					ctx, cancel := context.WithTimeout(t.Context(), 6*time.Second) // less than the grace period
					defer cancel()
					_, err := relay.Call(ctx, n0.jobs, keys[0], keys[1:])
					if err != nil {
						t.Errorf("keys %v: %v", keys, err)
					}
					return err == nil
				})
				time.Sleep(time.Second)
				if err := move(f, f.get("n1")); err != nil {
					t.Error(err)
				}
				time.Sleep(time.Second)
				stop()
				time.Sleep(time.Second)
				f.wantOnce()
			})
		})
	}
}

// Calls from the handlers of shards that stay must not keep another shard from
// ending, even if it is never without one of them.
func TestNestedRequestsLetShardEnd(t *testing.T) {
	t.Parallel()
	withFleet(t, 0, 2, func(t *testing.T, f *fleet) {
		f.startAll(2, handleRelay(500*time.Millisecond))
		n0 := f.get("n0")
		stays, moves := n0.keyOn("n0"), n0.keyOn("n1")
		stop := repeat(8, func(client, _ int) bool {
			time.Sleep(time.Duration(client) * 70 * time.Millisecond)
			err := n0.jobs.Do(t.Context(), stays, func(ctx context.Context, shard cluster.Shard) {
				for begun := time.Now(); time.Since(begun) < 10*time.Second; { // as a WebSocket does
					if _, err := relay.Call(ctx, n0.jobs, moves, nil); err != nil {
						t.Error(err)
						return
					}
				}
			})
			return err == nil
		})
		defer stop()
		time.Sleep(2 * time.Second)
		begun := time.Now()
		f.drain(f.get("n1"))
		if took := time.Since(begun); took > time.Second {
			t.Errorf("Drain takes %v", took)
		}
	})
}

// Work that a handler has left behind must not keep a shard from ending.
func TestContextOfReturnedHandlerIsNotNested(t *testing.T) {
	t.Parallel()
	withFleet(t, 0, 1, func(t *testing.T, f *fleet) {
		n0 := f.start("n0", cluster.Options{}, handleWhere(t, 0))
		var detached context.Context
		err := n0.jobs.Do(t.Context(), "", func(ctx context.Context, shard cluster.Shard) {
			detached = context.WithoutCancel(ctx)
			shard.RestartAbove(shard.Epoch + 1)
		})
		if err != nil {
			t.Fatal(err)
		}
		time.Sleep(time.Second)
		err = n0.jobs.Do(t.Context(), "", func(_ context.Context, shard cluster.Shard) {
			n0.stop()
			<-shard.Ending()
			ctx, cancel := context.WithTimeout(detached, time.Second)
			defer cancel()
			if _, err := where.Call(ctx, n0.jobs, "", 0); !errors.Is(err, cluster.ErrNotAdmitted) {
				t.Errorf("a call to the shard that ends returns %v", err)
			}
		})
		if err != nil {
			t.Error(err)
		}
	})
}

// Shards of several names end side by side: their handlers can call each other,
// and their long polls share one wait.
func TestRequestsOfSeveralNames(t *testing.T) {
	t.Parallel()
	for name, move := range plannedMoves {
		t.Run(name, func(t *testing.T) {
			withFleet(t, 0, 1, func(t *testing.T, f *fleet) {
				n0 := f.start("n0", cluster.Options{}, handleWhere(t, 0))
				all := []*cluster.Shards{n0.jobs, cluster.OpenShards(n0.Node, "rooms", 1, cluster.WithSplitBrain())}
				go all[1].Run(n0.ctx, func(ctx context.Context, shard cluster.Shard) {
					shard.Ready()
					<-ctx.Done()
				})
				time.Sleep(10 * time.Second)
				var polls sync.WaitGroup
				for i := range all {
					polls.Go(func() {
						err := all[i].Do(t.Context(), "", func(ctx context.Context, shard cluster.Shard) {
							<-shard.Ending()
							time.Sleep(time.Second)
							if err := all[1-i].Do(ctx, "", func(context.Context, cluster.Shard) {}); err != nil {
								t.Error(err)
							}
							<-ctx.Done()
						})
						if err != nil {
							t.Error(err)
						}
					})
				}
				time.Sleep(time.Second)
				begun, want := time.Now(), 7*time.Second
				if name == "Close" {
					want = 5 * time.Second // LeaveTimeout
				}
				err := move(f, n0)
				polls.Wait()
				if took := time.Since(begun); err != nil || took.Truncate(time.Second) != want {
					t.Errorf("the move takes %v, want %v: %v", took, want, err)
				}
			})
		})
	}
}

// The last member has no next owner that could name the shards that end.
func TestHandlersCallEachOtherOnLastMember(t *testing.T) {
	t.Parallel()
	withFleet(t, 0, 2, func(t *testing.T, f *fleet) {
		f.startAll(1, handleRelay(time.Second))
		n0 := f.get("n0")
		var keys [2]string
		for i := range 20 {
			keys[n0.jobs.Index(fmt.Sprint(i))] = fmt.Sprint(i)
		}
		var calls sync.WaitGroup
		for i := range keys {
			calls.Go(func() {
				if _, err := relay.Call(t.Context(), n0.jobs, keys[i], []string{keys[1-i]}); err != nil {
					t.Error(err)
				}
			})
		}
		time.Sleep(500 * time.Millisecond)
		f.drain(n0)
		calls.Wait()
	})
}

// A member that has not heard of the Close still sends requests. They must be
// turned away, so that the caller can repeat them at the next owner.
func TestCloseAwaitsCallers(t *testing.T) {
	t.Parallel()
	withFleet(t, 0, 2, func(t *testing.T, f *fleet) {
		f.startAll(2, handleWhere(t, 0))
		gateway := f.startGateway("gateway")
		time.Sleep(5 * time.Second)
		key := gateway.keyOn("n1")
		f.net.Link("gateway", "n1").Set(memberlisttest.Conditions{Latency: 300 * time.Millisecond})
		var closing sync.WaitGroup
		defer closing.Wait()
		closing.Go(func() { f.remove(f.get("n1")) })
		if got, err := where.Call(t.Context(), gateway.jobs, key, 0); got != "n0" || err != nil {
			t.Errorf("the request has run on %q: %v", got, err)
		}
	})
}
