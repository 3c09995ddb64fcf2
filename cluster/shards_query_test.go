package cluster_test

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/memberlist/memberlist"
	"github.com/memberlist/memberlist/cluster"
	"github.com/memberlist/memberlist/internal/testutil/longtest"
	"github.com/memberlist/memberlist/memberlisttest"
)

// where returns the name of the member that has handled it, after sleeping for
// the time in the request.
var where = cluster.ShardQuery[time.Duration, string]{Name: "where"}

// handleWhere makes the shards of a worker handle where, after they have loaded
// their state for some time. The context of a shard must not end during a
// request.
func handleWhere(t *testing.T, loading time.Duration) func(*worker) {
	return func(w *worker) {
		work := w.work
		w.work = func(shardCtx context.Context, shard cluster.Shard) {
			time.Sleep(loading)
			err := where.Handle(shard, func(ctx context.Context, key string, d time.Duration) (string, error) {
				if !shard.Has(key) {
					t.Errorf("shard %d gets the key %q", shard.Index, key)
				}
				select {
				case <-time.After(d):
					return w.name, shardCtx.Err()
				case <-ctx.Done():
					return "", fmt.Errorf("%w; lost: %v", context.Cause(ctx), errors.Is(context.Cause(shardCtx), cluster.ErrShardLost))
				}
			})
			if err != nil {
				t.Error(err)
			}
			work(shardCtx, shard)
		}
	}
}

// startGateway starts a member that opens the shards without running any.
func (f *fleet) startGateway(name string) *worker {
	return f.start(name, cluster.Options{}, func(w *worker) {
		w.jobs, w.work = cluster.OpenShards(w.Node, "jobs", f.count, f.options...), nil
	})
}

// keyOn returns a key whose shard a worker assigns to a member.
func (w *worker) keyOn(member string) string {
	for i := range 10_000 {
		if owner, _ := w.jobs.Owner(fmt.Sprint(i)); owner.Name == member {
			return fmt.Sprint(i)
		}
	}
	panic(member + " has no shard")
}

func TestRequestWaitsForState(t *testing.T) {
	t.Parallel()
	withFleet(t, 0, 4, func(t *testing.T, f *fleet) {
		n0 := f.start("n0", cluster.Options{}, handleWhere(t, 2*time.Second))
		begun := time.Now()
		var calls sync.WaitGroup
		for _, w := range []*worker{n0, f.startGateway("gateway")} {
			calls.Go(func() {
				short, cancel := context.WithTimeout(t.Context(), time.Second)
				defer cancel()
				if _, err := where.Call(short, w.jobs, "key", 0); !errors.Is(err, cluster.ErrNotAdmitted) || !errors.Is(err, context.DeadlineExceeded) {
					t.Errorf("%s: before the shard runs: %v", w.name, err)
				}
				got, err := where.Call(t.Context(), w.jobs, "key", 0)
				if took := time.Since(begun); got != "n0" || err != nil || took < 7*time.Second || took > 8*time.Second {
					t.Errorf("%s gets %q, %v after %v, want a response soon after the state is loaded", w.name, got, err, took)
				}
			})
		}
		calls.Wait()
	})
}

// However a member gives up a shard, the request that runs returns before the
// context of the shard ends, and a later one gets to the next owner.
func TestPlannedMoveWaitsForRequests(t *testing.T) {
	t.Parallel()
	for name, move := range map[string]func(*fleet, *worker){
		"Drain":      (*fleet).drain,
		"Close":      func(f *fleet, w *worker) { f.remove(w) },
		"end of Run": func(_ *fleet, w *worker) { w.stop() },
	} {
		t.Run(name, func(t *testing.T) {
			withFleet(t, 0, 8, func(t *testing.T, f *fleet) {
				n0 := f.start("n0", cluster.Options{}, handleWhere(t, 0))
				n1 := f.start("n1", cluster.Options{}, handleWhere(t, 0))
				time.Sleep(10 * time.Second)
				key := n0.keyOn("n1")
				var calls sync.WaitGroup
				call := func(d time.Duration, want string) {
					if got, err := where.Call(t.Context(), n0.jobs, key, d); got != want || err != nil {
						t.Errorf("the request has run on %q: %v, want %s", got, err, want)
					}
				}
				calls.Go(func() { call(3*time.Second, "n1") })
				time.Sleep(time.Second)
				calls.Go(func() { move(f, n1) })
				time.Sleep(time.Second)
				call(0, "n0")
				calls.Wait()
				f.wantOnce()
			})
		})
	}
}

// A request that is on its way to a member must be answered before that leaves.
func TestLostRequestIsAnswered(t *testing.T) {
	t.Parallel()
	for _, drains := range []bool{false, true} {
		withFleet(t, 0, 8, func(t *testing.T, f *fleet) {
			f.startAll(3, handleWhere(t, 0))
			n0, n1 := f.get("n0"), f.get("n1")
			key, result := n0.keyOn("n1"), make(chan error)
			f.net.Link("n0", "n1").Set(memberlisttest.Conditions{Loss: 1}) // the request is repeated after 250 ms
			go func() {
				_, err := where.Call(t.Context(), n0.jobs, key, 0)
				result <- err
			}()
			time.Sleep(time.Millisecond)
			f.net.Link("n0", "n1").Set(memberlisttest.Conditions{Latency: time.Millisecond})
			if drains {
				f.drain(n1)
				f.kill(n1)
			} else {
				f.remove(n1)
			}
			if err := <-result; err != nil {
				t.Errorf("with Drain: %v: %v", drains, err)
			}
		})
	}
}

// The others find a restarted seed, and may call it before it has their
// announcements.
func TestDrainAwaitsUnannouncedCaller(t *testing.T) {
	t.Parallel()
	longtest.ForEachSeed(t, 5, func(t *testing.T, _ uint64) { // the order of the announcements is random
		withFleet(t, 0, 8, func(t *testing.T, f *fleet) {
			f.startAll(3, handleWhere(t, 0))
			n1 := f.get("n1")
			key, result := n1.keyOn("n0"), make(chan error)
			f.remove(f.get("n0"))
			n0 := f.start("n0", cluster.Options{}, handleWhere(t, 0))
			for owner := (cluster.Member{}); owner.Name != "n0"; owner, _ = n1.jobs.Owner(key) {
				time.Sleep(time.Millisecond)
			}
			f.net.Link("n1", "n0").Set(memberlisttest.Conditions{Loss: 1})
			go func() {
				_, err := where.Call(t.Context(), n1.jobs, key, 0)
				result <- err
			}()
			time.Sleep(time.Millisecond)
			f.net.Link("n1", "n0").Set(memberlisttest.Conditions{Latency: time.Millisecond})
			f.drain(n0)
			f.remove(n0)
			if err := <-result; err != nil {
				t.Error(err)
			}
		})
	})
}

// A request must not keep a shard running beyond its lease, even if a planned
// move waits for it already.
func TestLeaseEndsRequests(t *testing.T) {
	t.Parallel()
	for _, moving := range []bool{false, true} {
		withFleet(t, 0, 8, func(t *testing.T, f *fleet) {
			f.start("n0", cluster.Options{}, handleWhere(t, 0))
			n1 := f.start("n1", cluster.Options{}, handleWhere(t, 0))
			time.Sleep(15 * time.Second)
			key := n1.keyOn("n1")
			go func() {
				time.Sleep(time.Second)
				if moving {
					go n1.Drain(t.Context())
				}
				time.Sleep(time.Second)
				f.net.Partition([]string{"n0"}, []string{"n1"})
			}()
			ctx, cancel := context.WithTimeout(t.Context(), 8*time.Second)
			defer cancel()
			if _, err := where.Call(ctx, n1.jobs, key, time.Hour); err == nil || !strings.Contains(err.Error(), "confirmed this member; lost: true") {
				t.Errorf("moving: %v: the request ends with %v, want the end of the lease", moving, err)
			}
			time.Sleep(30 * time.Second)
			f.wantOnce()
		}, cluster.WithQuorum([]string{"n0"}, 0))
	}
}

func TestHandlerThatHangsIsAProblem(t *testing.T) {
	t.Parallel()
	withFleet(t, 0, 1, func(t *testing.T, f *fleet) {
		n0 := f.start("n0", cluster.Options{}, handleWhere(t, 0))
		ended := make(chan error)
		go func() {
			ended <- n0.jobs.Do(t.Context(), "key", func(context.Context, cluster.Shard) { time.Sleep(time.Minute) })
		}()
		time.Sleep(10 * time.Second)
		n0.stop()
		time.Sleep(15 * time.Second)
		f.wantProblem(n0, "shard_stuck", "handler of a request")
		if err := <-ended; err != nil {
			t.Error(err)
		}
		<-n0.returned
	})
}

// A member with misspelt voters is the owner of shards that it can never take.
func TestRequestsReachShardThatCannotMove(t *testing.T) {
	t.Parallel()
	withFleet(t, 0, 16, func(t *testing.T, f *fleet) {
		f.start("n0", cluster.Options{}, handleWhere(t, 0))
		time.Sleep(15 * time.Second)
		odd := f.start("odd", cluster.Options{}, func(w *worker) {
			w.jobs = cluster.OpenShards(w.Node, "jobs", 16, cluster.WithQuorum([]string{"n-0"}, 0))
		})
		gateway := f.startGateway("gateway")
		time.Sleep(5 * time.Second)
		key := gateway.keyOn("odd")
		for _, limit := range []time.Duration{20 * time.Millisecond, 2 * time.Millisecond} { // the second call knows the way
			begun := time.Now()
			if got, err := where.Call(t.Context(), gateway.jobs, key, 0); got != "n0" || err != nil || time.Since(begun) > limit {
				t.Errorf("the request has run on %q after %v: %v", got, time.Since(begun), err)
			}
		}
		var other *cluster.NotOwnerError
		if err := odd.jobs.Do(t.Context(), key, func(context.Context, cluster.Shard) {}); !errors.As(err, &other) || other.Owner.Name != "n0" {
			t.Errorf("Do returns %v, want n0 as the owner", err)
		}
	}, cluster.WithQuorum([]string{"n0"}, 0))
}

// A member sends one notice for each epoch of the shards that it still runs.
func TestRequestsReachShardsOfSeveralEpochs(t *testing.T) {
	t.Parallel()
	withFleet(t, 0, 16, func(t *testing.T, f *fleet) {
		f.startAll(2, handleWhere(t, 0))
		f.remove(f.get("n1"))
		time.Sleep(time.Second)
		odd := f.start("odd", cluster.Options{}, f.misspeltVoters)
		time.Sleep(5 * time.Second)
		for key := range 100 {
			if got, err := where.Call(t.Context(), odd.jobs, fmt.Sprint(key), 0); got != "n0" || err != nil {
				t.Fatalf("the request for key %d has run on %q: %v", key, got, err)
			}
		}
	}, cluster.WithQuorum([]string{"n0"}, 0))
}

// Requests that wait for a member do not each ask it whether they can run.
func TestWaitingRequestsShareSurveys(t *testing.T) {
	t.Parallel()
	withFleet(t, 0, 16, func(t *testing.T, f *fleet) {
		f.start("n0", cluster.Options{}, handleWhere(t, 2*time.Second))
		gateway := f.startGateway("gateway")
		var calls sync.WaitGroup
		for i := range 100 {
			calls.Go(func() {
				if _, err := where.Call(t.Context(), gateway.jobs, fmt.Sprint(i), 0); err != nil {
					t.Error(err)
				}
			})
		}
		calls.Wait()
		if sent := gateway.Memberlist().Stats().Packets.Out; sent > 500 {
			t.Errorf("%d packets for 100 requests that wait for 7 seconds", sent)
		}
	})
}

func TestRequestsAfterKill(t *testing.T) {
	t.Parallel()
	withFleet(t, 0, 8, func(t *testing.T, f *fleet) {
		n0 := f.start("n0", cluster.Options{}, handleWhere(t, 0))
		n1 := f.start("n1", cluster.Options{}, handleWhere(t, 0))
		time.Sleep(10 * time.Second)
		key := n0.keyOn("n1")
		time.AfterFunc(time.Second, func() { f.kill(n1) })
		if got, err := where.Call(t.Context(), n0.jobs, key, 2*time.Second); !errors.Is(err, cluster.ErrMemberGone) {
			t.Errorf("a request that may have run returns %q, %v", got, err)
		}
		if got, err := where.Call(t.Context(), n0.jobs, key, 0); got != "n0" || err != nil {
			t.Errorf("the next request has run on %q: %v", got, err)
		}
	})
}

// The handlers of a function that has returned must not get requests any more.
func TestHandlersEndWithTheirFunction(t *testing.T) {
	t.Parallel()
	withFleet(t, 0, 1, func(t *testing.T, f *fleet) {
		var calls atomic.Int32
		which := cluster.ShardQuery[struct{}, int32]{Name: "which"}
		n0 := f.start("n0", cluster.Options{}, func(w *worker) {
			w.work = func(ctx context.Context, shard cluster.Shard) {
				call := calls.Add(1)
				if err := which.Handle(shard, func(context.Context, string, struct{}) (int32, error) { return call, nil }); err != nil {
					t.Error(err)
				}
				if call == 1 {
					time.Sleep(time.Second)
					panic("boom")
				}
				<-ctx.Done()
			}
		})
		for want := range int32(2) {
			if got, err := which.Call(t.Context(), n0.jobs, "", struct{}{}); got != want+1 || err != nil {
				t.Errorf("call %d of the function has handled the request: %v, want %d", got, err, want+1)
			}
			time.Sleep(1500 * time.Millisecond)
		}
	})
}

func TestDo(t *testing.T) {
	t.Parallel()
	withFleet(t, 0, 8, func(t *testing.T, f *fleet) {
		n0 := f.start("n0", cluster.Options{}, func(w *worker) {
			work := w.work
			w.work = func(ctx context.Context, shard cluster.Shard) {
				time.Sleep(time.Second)
				shard.Ready()
				work(ctx, shard)
			}
		})
		f.start("n1", cluster.Options{}) // never calls Ready
		time.Sleep(time.Second)
		ran := false
		err := n0.jobs.Do(t.Context(), n0.keyOn("n0"), func(_ context.Context, shard cluster.Shard) {
			time.Sleep(time.Millisecond)
			ran = shard.Has(n0.keyOn("n0")) && f.shardsOn(n0) > 0
		})
		if err != nil || !ran {
			t.Errorf("on the owner: %v; has run in its shard: %v", err, ran)
		}
		never := func(context.Context, cluster.Shard) { t.Error("the request has run") }
		var other *cluster.NotOwnerError
		if err := n0.jobs.Do(t.Context(), n0.keyOn("n1"), never); !errors.As(err, &other) || other.Owner.Name != "n1" {
			t.Errorf("on another member: %v", err)
		}
		if err := f.get("n1").jobs.Do(t.Context(), n0.keyOn("n1"), never); !errors.Is(err, cluster.ErrNotAdmitted) || !errors.Is(err, context.DeadlineExceeded) {
			t.Errorf("without Ready: %v", err)
		}
		f.remove(n0)
		if err := n0.jobs.Do(t.Context(), "", never); !errors.Is(err, memberlist.ErrShutdown) {
			t.Errorf("after Close: %v", err)
		}
	})
}

func TestShardRequestsObeyTheirContext(t *testing.T) {
	t.Parallel()
	withFleet(t, 0, 1, func(t *testing.T, f *fleet) {
		var runs atomic.Int64
		slow := cluster.ShardQuery[int, int]{Name: "slow"}
		owner := f.start("n0", cluster.Options{}, func(w *worker) {
			w.work = func(ctx context.Context, shard cluster.Shard) {
				slow.Handle(shard, func(ctx context.Context, _ string, _ int) (int, error) {
					runs.Add(1)
					<-ctx.Done()
					return 0, ctx.Err()
				})
				<-ctx.Done()
			}
		})
		gateway := f.startGateway("gateway")
		canceled, cancel := context.WithCancel(t.Context())
		cancel()
		for name, jobs := range map[string]*cluster.Shards{"owner": owner.jobs, "gateway": gateway.jobs} {
			if _, err := slow.Call(t.Context(), jobs, "", 0); !errors.Is(err, context.DeadlineExceeded) {
				t.Errorf("%s: a timeout returns %v", name, err)
			}
			_, callErr := slow.Call(canceled, jobs, "", 0)
			doErr := jobs.Do(canceled, "", func(context.Context, cluster.Shard) { runs.Add(1) })
			for _, err := range []error{callErr, doErr} {
				if !errors.Is(err, context.Canceled) || !errors.Is(err, cluster.ErrNotAdmitted) {
					t.Errorf("%s: a canceled request returns %v", name, err)
				}
			}
		}
		time.Sleep(time.Minute)
		if n := runs.Load(); n != 2 {
			t.Errorf("%d requests have run, want the 2 that timed out", n)
		}
	})
}

func TestShardQueryErrors(t *testing.T) {
	t.Parallel()
	withFleet(t, 0, 1, func(t *testing.T, f *fleet) {
		fail := cluster.ShardQuery[string, string]{Name: "fail"}
		handler := func(_ context.Context, key, _ string) (string, error) {
			if key == "panic" {
				panic("boom")
			}
			return "", errors.New("no such customer")
		}
		n0 := f.start("n0", cluster.Options{}, func(w *worker) {
			w.work = func(ctx context.Context, shard cluster.Shard) {
				if first, second := fail.Handle(shard, handler), fail.Handle(shard, handler); first != nil || !errors.Is(second, cluster.ErrInvalidName) {
					t.Errorf("Handle returns %v, and then %v", first, second)
				}
				<-ctx.Done()
			}
		})
		gateway := f.startGateway("gateway")
		call := func(q cluster.ShardQuery[string, string], s *cluster.Shards, key, request string) error {
			_, err := q.Call(t.Context(), s, key, request)
			return err
		}
		for want, err := range map[string]error{
			"remote error: no such customer": call(fail, gateway.jobs, "", ""),
			"panicked":                       call(fail, gateway.jobs, "panic", ""),
			"the maximum is 1048576":         call(fail, gateway.jobs, "", strings.Repeat("x", 1<<20)),
			"must have 1 to 64":              call(cluster.ShardQuery[string, string]{}, gateway.jobs, "", ""),
			`is assigned to "n0"`:            call(cluster.ShardQuery[string, string]{Name: "unknown"}, gateway.jobs, "", ""),
			"count is 0":                     call(fail, cluster.OpenShards(gateway.Node, "invalid", 0, cluster.WithSplitBrain()), "", ""),
			"not created with New":           call(fail, nil, "", ""),
			"not from Shards.Run":            fail.Handle(cluster.Shard{}, handler),
			"function is nil":                n0.jobs.Do(t.Context(), "", nil),
		} {
			if err == nil || !strings.Contains(err.Error(), want) {
				t.Errorf("%v, want %q", err, want)
			}
		}
		cluster.Shard{}.Ready()
		f.drain(n0) // the request that has panicked does not hold it up
	})
}

// The queries of this package must survive whatever another member sends.
func TestInvalidInternalRequests(t *testing.T) {
	t.Parallel()
	seed := longtest.Seed(t)
	r := rand.New(rand.NewPCG(seed, 0))
	withSeededFleet(t, seed, 0, 8, func(t *testing.T, f *fleet) {
		f.startAll(2, countRequests)
		f.drain(f.get("n1"))
		for name, valid := range map[string]string{
			"\x00shard":  "\x04jobs\x03add\x03key{}",
			"\x00nested": "\x7f\x04jobs\x03add\x03key{}",
			"\x00survey": `{"s":"jobs","q":"add"}`,
			"\x00drain":  `{"t":{"jobs":[0,-1,2147483647]}}`,
		} {
			for i := range 200 {
				request := []byte(valid)
				if i > 0 {
					request[r.IntN(len(request))] = byte(r.Uint32())
					request = request[:len(request)-r.IntN(2)*r.IntN(len(request))]
				}
				_, err := cluster.Query[[]byte, []byte]{Name: name}.Call(t.Context(), f.get("n1").Node, "n0", request)
				var remote *memberlist.RemoteError
				if err != nil && (i == 0 || !errors.As(err, &remote) || strings.Contains(remote.Text, "panic")) {
					t.Fatalf("seed %d: %q with %q: %v", seed, name, request, err)
				}
			}
		}
	})
}
