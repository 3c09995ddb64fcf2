//go:build unix

package countertest

// This file is the program of the members, as a user would write it. It has no
// retry, sleep or polling.

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"net"
	"net/http"
	"os"
	"os/signal"
	"strconv"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/memberlist/memberlist"
	"github.com/memberlist/memberlist/cluster"
	"github.com/memberlist/memberlist/discover"
)

// settingsEnv makes the test program run a member, with these settings in JSON.
const settingsEnv = "COUNTERTEST_MEMBER"

type settings struct {
	Name          string
	Seeds         []string
	ProbeInterval time.Duration
	Voters        []string // none: no quorum
	Store         string   // the URL of a store; "": the counts are in a shared map
	Sync          bool     // each count is put into the map, and confirmed
}

func TestMain(m *testing.M) {
	encoded := os.Getenv(settingsEnv)
	if encoded == "" {
		os.Exit(m.Run())
	}
	var s settings
	err := json.Unmarshal([]byte(encoded), &s)
	if err == nil {
		err = runMember(s)
	}
	if err != nil {
		fmt.Fprintln(os.Stderr, err)
		os.Exit(1)
	}
}

const numShards = 32

// add counts a request for a key, and returns the count.
var add = cluster.ShardQuery[struct{}, int]{Name: "add"}

// runMember serves until SIGTERM. When it has started, it prints the addresses
// of its node and of its HTTP server.
func runMember(s settings) error {
	stopped, stop := signal.NotifyContext(context.Background(), syscall.SIGTERM)
	defer stop()
	transport, err := newFirewall()
	if err != nil {
		return err
	}
	conf := memberlist.DefaultLANConfig()
	conf.Name, conf.Transport = s.Name, transport
	conf.ProbeInterval, conf.ProbeTimeout = s.ProbeInterval, s.ProbeInterval/2
	node := cluster.New(conf, cluster.Options{Seeds: discover.Static(s.Seeds...)})
	options := []cluster.ShardOption{cluster.WithSplitBrain()}
	if len(s.Voters) > 0 {
		options[0] = cluster.WithQuorum(s.Voters, 0)
	}
	counters := cluster.OpenShards(node, "counters", numShards, options...)
	count := countInMap(cluster.OpenMap[map[string]int](node, "counts"))
	switch {
	case s.Store != "":
		count = countInStore(s.Store)
	case s.Sync:
		count = countWithSync(node, cluster.OpenMap[int](node, "confirmed"))
	}
	if err := node.Start(stopped); err != nil {
		return err
	}
	go counters.Run(context.Background(), count)

	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		return err
	}
	server := &http.Server{Handler: routes(node, counters, transport)}
	go server.Serve(listener)
	fmt.Println(node.Self().Addr, listener.Addr())

	<-stopped.Done()
	ctx, cancel := context.WithTimeout(context.Background(), patience)
	defer cancel()
	return errors.Join(node.Drain(ctx), server.Shutdown(ctx), node.Close())
}

func routes(node *cluster.Node, counters *cluster.Shards, transport *firewall) http.Handler {
	mux := http.NewServeMux()
	mux.HandleFunc("/add/{key}", func(w http.ResponseWriter, r *http.Request) {
		ctx, cancel := context.WithTimeout(r.Context(), patience)
		defer cancel()
		count, err := add.Call(ctx, counters, r.PathValue("key"), struct{}{})
		if err != nil {
			http.Error(w, err.Error(), http.StatusServiceUnavailable)
			return
		}
		fmt.Fprint(w, count)
	})
	mux.HandleFunc("/running", func(w http.ResponseWriter, _ *http.Request) { fmt.Fprint(w, len(node.InspectShards()[0].Running)) })
	mux.HandleFunc("/block", func(_ http.ResponseWriter, r *http.Request) { transport.block(r.URL.Query()["addr"]) })
	return mux
}

// countInMap returns the function of a shard that counts in its memory, and
// stores the counts in a map when it ends.
func countInMap(stored *cluster.Map[map[string]int]) func(context.Context, cluster.Shard) {
	return func(ctx context.Context, shard cluster.Shard) {
		var mu sync.Mutex
		counts := make(map[string]int)
		before, _ := stored.Get(strconv.Itoa(shard.Index))
		maps.Copy(counts, before)
		mustSucceed(add.Handle(shard, func(_ context.Context, key string, _ struct{}) (int, error) {
			mu.Lock()
			defer mu.Unlock()
			counts[key]++
			return counts[key], nil
		}))
		<-ctx.Done()
		mu.Lock()
		defer mu.Unlock()
		mustSucceed(stored.Put(strconv.Itoa(shard.Index), counts))
	}
}

// countWithSync returns the function of a shard that answers with a count when
// another member has it.
func countWithSync(node *cluster.Node, counts *cluster.Map[int]) func(context.Context, cluster.Shard) {
	return func(ctx context.Context, shard cluster.Shard) {
		var mu sync.Mutex
		mustSucceed(add.Handle(shard, func(ctx context.Context, key string, _ struct{}) (int, error) {
			mu.Lock()
			count, _ := counts.Get(key)
			err := counts.Put(key, count+1)
			mu.Unlock()
			if err != nil {
				return 0, err
			}
			return count + 1, node.Sync(ctx)
		}))
		<-ctx.Done()
	}
}

// countInStore returns the function of a shard that writes each count to a
// store which checks epochs. It trusts its memory, so a second owner would
// repeat counts.
func countInStore(url string) func(context.Context, cluster.Shard) {
	return func(ctx context.Context, shard cluster.Shard) {
		self := owner{Epoch: shard.Epoch, PID: os.Getpid(), Began: time.Now().UnixNano()}
		claimed, err := write{Shard: shard.Index, Owner: self}.send(url)
		if err != nil {
			return
		}
		if claimed.Epoch != shard.Epoch {
			mustSucceed(shard.RestartAbove(claimed.Epoch))
			return
		}
		counts := claimed.Counts
		var mu sync.Mutex
		mustSucceed(add.Handle(shard, func(_ context.Context, key string, _ struct{}) (int, error) {
			mu.Lock()
			defer mu.Unlock()
			counts[key]++
			result, err := write{Shard: shard.Index, Owner: self, Counts: counts}.send(url)
			if err == nil && result.Epoch != shard.Epoch {
				err = errors.New("the store knows a later owner")
			}
			return counts[key], err
		}))
		<-ctx.Done()
	}
}

func mustSucceed(err error) {
	if err != nil {
		fmt.Fprintln(os.Stderr, err)
		os.Exit(1)
	}
}
