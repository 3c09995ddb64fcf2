package cluster_test

import (
	"context"
	"errors"
	"fmt"
	"io"
	"log"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"os/signal"
	"strconv"
	"sync/atomic"
	"time"

	"github.com/memberlist/memberlist"
	"github.com/memberlist/memberlist/cluster"
	"github.com/memberlist/memberlist/discover"
	"github.com/memberlist/memberlist/memberlisttest"
)

// newWorker creates a node on an in-memory network, whose seed is "a". Programs
// use memberlist.DefaultLANConfig as it is, and the addresses of some members.
func newWorker(network *memberlisttest.Network, name string, tags map[string]string) *cluster.Node {
	conf := memberlist.DefaultLANConfig()
	conf.Name, conf.Transport, conf.LogOutput = name, network.Transport(name), io.Discard
	conf.ProbeInterval, conf.ProbeTimeout = 200*time.Millisecond, 100*time.Millisecond // the first shards wait for 5 intervals
	conf.MayStartEmpty = true                                                          // no cluster is running yet, so "a" need not look for one
	return cluster.New(conf, cluster.Options{Seeds: discover.Static(network.Addr("a")), Tags: tags})
}

// A job that runs on one member continues at its position when that member
// stops or crashes.
func ExampleShards_Run() {
	network := memberlisttest.NewNetwork(nil)
	defer network.Close()
	started := make(chan string, 8)
	run := func(name string) *cluster.Node {
		node := newWorker(network, name, nil)
		positions := cluster.OpenMap[int](node, "positions")
		importer := cluster.OpenShards(node, "importer", 1, cluster.WithSplitBrain())
		start(node)
		go importer.Run(context.Background(), func(ctx context.Context, shard cluster.Shard) {
			position, _, err := positions.Lookup("orders")
			if err != nil { // it cannot be decoded: do not start again from 0
				log.Print(err)
				return
			}
			started <- fmt.Sprint(name, " starts at ", position)
			// After each step of the work. With Sync, it also survives a crash.
			if err := errors.Join(positions.Put("orders", position+100), node.Sync(ctx)); err != nil {
				log.Print(err)
			}
			<-ctx.Done()
		})
		return node
	}

	a := run("a")
	fmt.Println(<-started)
	b := run("b")
	defer b.Close()
	if err := errors.Join(a.Drain(context.Background()), a.Close()); err != nil {
		log.Fatal(err)
	}
	fmt.Println(<-started)
	// Output:
	// a starts at 0
	// b starts at 100
}

// A gateway sends each request to the member that has the state of its key.
func ExampleShardQuery() {
	network := memberlisttest.NewNetwork(nil)
	defer network.Close()
	worker, gateway := newWorker(network, "a", nil), newWorker(network, "gateway", nil)
	defer worker.Close()
	defer gateway.Close()
	counts := cluster.OpenMap[int](worker, "counts")
	cluster.OpenMap[int](gateway, "counts") // so it has a copy
	start(worker, gateway)
	add := cluster.ShardQuery[int, int]{Name: "add"}

	go cluster.OpenShards(worker, "counters", 16, cluster.WithSplitBrain()).Run(context.Background(), func(ctx context.Context, shard cluster.Shard) {
		err := add.Handle(shard, func(ctx context.Context, key string, n int) (total int, err error) {
			err = counts.Update(key, func(old int, _ bool) (int, error) {
				total = old + n
				return total, nil
			})
			if err != nil {
				return 0, err
			}
			return total, worker.Sync(ctx) // the next owner sees it even after a crash
		})
		if err != nil {
			log.Fatal(err)
		}
		<-ctx.Done()
	})

	counters := cluster.OpenShards(gateway, "counters", 16, cluster.WithSplitBrain())
	fmt.Println(add.Call(context.Background(), counters, "customer-17", 1))
	// Output: 1 <nil>
}

// An HTTP handler serves a key if its shard runs here, and otherwise redirects.
func ExampleShards_Do() {
	network := memberlisttest.NewNetwork(nil)
	defer network.Close()
	node := newWorker(network, "a", map[string]string{"http-port": "8080"})
	defer node.Close()
	carts := cluster.OpenShards(node, "carts", 16, cluster.WithSplitBrain())
	start(node)

	var visits [16]atomic.Int64 // the state of each shard
	go carts.Run(context.Background(), func(ctx context.Context, shard cluster.Shard) {
		visits[shard.Index].Store(41) // load the state
		shard.Ready()
		<-ctx.Done()
	})
	handler := func(w http.ResponseWriter, r *http.Request) {
		err := carts.Do(r.Context(), r.FormValue("cart"), func(_ context.Context, shard cluster.Shard) {
			io.WriteString(w, strconv.FormatInt(visits[shard.Index].Add(1), 10))
		})
		if other, ok := errors.AsType[*cluster.NotOwnerError](err); ok {
			owner := net.JoinHostPort(other.Owner.Addr.Addr().String(), other.Owner.Tags["http-port"])
			http.Redirect(w, r, "http://"+owner+r.URL.RequestURI(), http.StatusTemporaryRedirect)
		} else if err != nil {
			http.Error(w, err.Error(), http.StatusServiceUnavailable)
		}
	}

	response := httptest.NewRecorder()
	handler(response, httptest.NewRequest("GET", "/?cart=17", nil))
	fmt.Println(response.Code, response.Body)
	// Output: 200 42
}

// A long poll returns as soon as a handoff of its shard begins.
func ExampleShard_Ending() {
	network := memberlisttest.NewNetwork(nil)
	defer network.Close()
	node := newWorker(network, "a", nil)
	defer node.Close()
	rooms := cluster.OpenShards(node, "rooms", 16, cluster.WithSplitBrain())
	start(node)
	go rooms.Run(context.Background(), func(ctx context.Context, shard cluster.Shard) {
		shard.Ready()
		<-ctx.Done()
	})

	events := make(chan string)
	err := rooms.Do(context.Background(), "lobby", func(ctx context.Context, shard cluster.Shard) {
		go node.Drain(context.Background()) // a rolling deploy begins
		select {
		case event := <-events:
			fmt.Println(event)
		case <-shard.Ending():
			fmt.Println("ask again")
		case <-ctx.Done():
		}
	})
	if err != nil {
		log.Fatal(err)
	}
	// Output: ask again
}

func ExampleNode_Owners() {
	network := memberlisttest.NewNetwork(nil)
	defer network.Close()
	a, b := newWorker(network, "a", nil), newWorker(network, "b", nil)
	defer a.Close()
	defer b.Close()
	start(a, b)
	fmt.Println(b.Owners("customer-17", 2)) // the main owner, and its fallback
	// Output: [a b]
}

func ExampleNode_Drain() {
	network := memberlisttest.NewNetwork(nil)
	defer network.Close()
	a, b := newWorker(network, "a", nil), newWorker(network, "b", nil)
	defer a.Close()
	defer b.Close()
	start(a, b)
	ctx, cancel := context.WithTimeout(context.Background(), 15*time.Second)
	defer cancel()
	if err := b.Drain(ctx); err != nil {
		log.Print(err) // close the node in any case
	}
	fmt.Println(a.Owners("customer-17", 2))
	// Output: [a]
}

func ExampleNode_OwnersWithTags() {
	network := memberlisttest.NewNetwork(nil)
	defer network.Close()
	caches := map[string]string{"role": "cache"}
	cache, gateway := newWorker(network, "a", caches), newWorker(network, "gateway", nil)
	defer cache.Close()
	defer gateway.Close()
	start(cache, gateway)
	fmt.Println(gateway.OwnersWithTags("customer-17", 2, caches))
	// Output: [a]
}

func ExampleNode_WatchMembers() {
	network := memberlisttest.NewNetwork(nil)
	defer network.Close()
	a, b := newWorker(network, "a", nil), newWorker(network, "b", nil)
	defer a.Close()
	defer b.Close()
	start(a, b)
	if err := b.Drain(context.Background()); err != nil {
		log.Fatal(err)
	}
	for change := range a.WatchMembers(context.Background(), cluster.Filter{Status: cluster.Draining}) {
		fmt.Println(change.Name, "is", change.Status)
		break
	}
	// Output: b is draining
}

// A whole program, which hands its shards off when it is interrupted.
func ExampleShards() {
	stopped, stop := signal.NotifyContext(context.Background(), os.Interrupt)
	defer stop()
	node := cluster.New(memberlist.DefaultLANConfig(), cluster.Options{Seeds: discover.Static("workers.example.com")})
	jobs := cluster.OpenShards(node, "jobs", 256, cluster.WithSplitBrain())
	if err := node.Start(stopped); err != nil {
		log.Fatal(err)
	}
	defer node.Close()
	go jobs.Run(context.Background(), func(ctx context.Context, shard cluster.Shard) {
		fmt.Println("shard", shard.Index, "runs here with epoch", shard.Epoch)
		<-ctx.Done() // work until the shard moves
	})

	<-stopped.Done()
	ctx, cancel := context.WithTimeout(context.Background(), 20*time.Second)
	defer cancel()
	if err := node.Drain(ctx); err != nil {
		log.Print(err)
	}
}
