package manualtest

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/memberlist/memberlist/cluster"
	"github.com/memberlist/memberlist/discover"
	"github.com/memberlist/memberlist/internal/testutil/longtest"
	"github.com/memberlist/memberlist/internal/testutil/testbed"
	"github.com/memberlist/memberlist/memberlisttest"
)

// shop is a voter that has opened all that docs/cluster/kv.md uses.
type shop struct {
	node     *cluster.Node
	sessions *cluster.KV[session]
	texts    *cluster.KV[string]
	quotas   *cluster.Counters
	locks    *cluster.Locks
}

// withShops runs a test with the voters a, b and c.
func withShops(t *testing.T, test func(t *testing.T, network *testbed.Bed, shops []shop)) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		network := testbed.New(t, memberlisttest.WithSeed(longtest.Seed(t)))
		network.SetAll(memberlisttest.Conditions{Latency: time.Millisecond})
		options := cluster.KVOptions{Voters: names, AllowInMemory: true}
		var shops []shop
		for _, name := range names {
			node := cluster.New(network.LANConfig(name), cluster.Options{Seeds: discover.Static(network.Addr("a"), network.Addr("b"))})
			t.Cleanup(func() { node.Close() })
			shops = append(shops, shop{
				node:     node,
				sessions: cluster.OpenKV[session](node, "sessions", options),
				texts:    cluster.OpenKV[string](node, "texts", options),
				quotas:   cluster.OpenCounters(node, "quotas", options),
				locks:    cluster.OpenLocks(node, "locks", options),
			})
			check(t, node.Start(t.Context()))
		}
		test(t, network, shops)
	})
}

// The process then becomes one of three voters, as the page's next step says.
func TestSingleProcessCountsItsRuns(t *testing.T) {
	t.Chdir(t.TempDir())
	synctest.Test(t, func(t *testing.T) {
		network := testbed.New(t, memberlisttest.WithSeed(longtest.Seed(t)))
		for want := 1; want <= 2; want++ {
			ctx, cancel := context.WithTimeout(t.Context(), time.Second)
			defer cancel()
			if runs, err := countRun(ctx, network.LANConfig("a")); runs != want || err != nil {
				t.Fatalf("run %d returns %d, %v", want, runs, err)
			}
		}
		var stats *cluster.KV[int]
		for i, dir := range []string{"data", "data-b", "data-c"} {
			node := cluster.New(network.LANConfig(names[i]), cluster.Options{Seeds: discover.Static(network.Addr("a"), network.Addr("b")), Dir: dir})
			defer node.Close()
			stats = cluster.OpenKV[int](node, "stats", cluster.KVOptions{Voters: names})
			check(t, node.Start(t.Context()))
		}
		if runs, err := stats.Get(t.Context(), "runs"); runs.Value != 2 {
			t.Errorf("the cluster counts %d runs: %v", runs.Value, err)
		}
	})
}

// Requests keep using the sessions during the logout, and a voter's host is lost.
func TestLogOutEverywhere(t *testing.T) {
	withShops(t, func(t *testing.T, network *testbed.Bed, shops []shop) {
		ctx, users := t.Context(), []string{"ann", "ann", "ann", "ann/x", "anna", "an"}
		var tokens []string
		var requests sync.WaitGroup
		for i, user := range users {
			token, err := logIn(ctx, shops[i%3].sessions, user)
			check(t, err)
			tokens = append(tokens, token)
			requests.Go(func() {
				for range 20 {
					_ = addToCart(ctx, shops[1].sessions, token, "tea") // it may fail in the failover
					time.Sleep(500 * time.Millisecond)
				}
			})
		}
		network.Partition([]string{"c"})
		for tries := 1; logOutEverywhere(ctx, shops[0].sessions, "ann") != nil; tries++ {
			if tries == 3 {
				t.Fatal("the logout keeps failing")
			}
		}
		requests.Wait()
		for i, token := range tokens {
			if err := addToCart(ctx, shops[1].sessions, token, "tea"); users[i] == "ann" && !errors.Is(err, cluster.ErrNotFound) || users[i] != "ann" && err != nil {
				t.Errorf("a request of %s returns %v", users[i], err)
			}
		}
	})
}

// Each client hangs up immediately, and retries on all members. Payments take longer
// than a call's timeout, and a voter's host is lost meanwhile.
func TestPayOnce(t *testing.T) {
	withShops(t, func(t *testing.T, network *testbed.Bed, shops []shop) {
		hungUp, hangUp := context.WithCancel(t.Context())
		hangUp()
		_, err := shops[0].texts.Put(t.Context(), "running", "", 0)
		check(t, err)
		var clients sync.WaitGroup
		payments := make([]atomic.Int32, 6)
		pay := func(order int) func() (string, error) {
			return func() (string, error) {
				time.Sleep(15 * time.Second)
				return fmt.Sprint("receipt ", payments[order].Add(1)), nil
			}
		}
		for order := range payments {
			for _, s := range shops[:2] {
				clients.Go(func() {
					if _, err := payOnce(hungUp, s.texts, fmt.Sprint(order), pay(order)); err != nil && !errors.Is(err, cluster.ErrConflict) {
						t.Error(err)
					}
				})
			}
		}
		time.Sleep(time.Second)
		network.Partition([]string{"c"})
		clients.Wait()
		for order := range payments {
			if receipt, err := payOnce(t.Context(), shops[1].texts, fmt.Sprint(order), pay(order)); receipt != "receipt 1" || payments[order].Load() != 1 {
				t.Errorf("order %d has %d payments, and a retry returns %q, %v", order, payments[order].Load(), receipt, err)
			}
		}
	})
}

func TestQuotaIsExact(t *testing.T) {
	withShops(t, func(t *testing.T, _ *testbed.Bed, shops []shop) {
		var requests sync.WaitGroup
		var admitted, retryAfter atomic.Int64
		for i := range 120 {
			requests.Go(func() {
				switch wait, err := admit(t.Context(), shops[i%3].quotas, "ann"); {
				case err == nil:
					admitted.Add(1)
				case errors.Is(err, cluster.ErrLimit):
					retryAfter.Store(int64(wait))
				default:
					t.Error(err)
				}
			})
		}
		requests.Wait()
		if admitted.Load() != 100 {
			t.Errorf("%d requests were admitted", admitted.Load())
		}
		time.Sleep(time.Duration(retryAfter.Load()))
		_, err := admit(t.Context(), shops[0].quotas, "ann")
		check(t, err)
	})
}

// The first member that runs the second day's job loses its network.
func TestNightlyJob(t *testing.T) {
	withShops(t, func(t *testing.T, network *testbed.Bed, shops []shop) {
		var mu sync.Mutex
		var events []string
		record := func(event string) int {
			mu.Lock()
			defer mu.Unlock()
			events = append(events, event)
			return len(events)
		}
		callAll := func() {
			ctx, cancel := context.WithTimeout(t.Context(), 50*time.Second)
			defer cancel()
			var members sync.WaitGroup
			for i, s := range shops {
				members.Go(func() {
					_ = nightly(ctx, s.locks, s.texts, func(ctx context.Context) error { // the events show the result
						if record("begins") == 3 {
							network.Partition([]string{names[i]})
							<-ctx.Done()
							record("is canceled")
							return ctx.Err()
						}
						time.Sleep(time.Second)
						record("ends")
						return nil
					})
				})
			}
			members.Wait()
		}
		callAll()
		callAll()
		_, err := shops[0].texts.Put(t.Context(), "nightly", "1999-12-31", 0) // a day has passed; virtual time begins in 2000
		check(t, err)
		callAll()
		if want := []string{"begins", "ends", "begins", "is canceled", "begins", "ends"}; !slices.Equal(events, want) {
			t.Errorf("the job %q, want %q", events, want)
		}
	})
}
