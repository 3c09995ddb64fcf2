package cluster_test

// This file has the services and their clients that the histories of shards
// run.

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"sync"
	"sync/atomic"
	"time"

	"github.com/memberlist/memberlist/cluster"
)

// add counts the requests for a key.
var add = cluster.ShardQuery[struct{}, int]{Name: "add"}

// countRequests makes the shards of a worker count per key. They keep the
// counts in memory, and store them in a map when they end, but only if they
// have changed.
func countRequests(w *worker) {
	stored, work := cluster.OpenMap[map[string]int](w.Node, "counts"), w.work
	w.work = func(ctx context.Context, shard cluster.Shard) {
		var mu sync.Mutex
		counts := make(map[string]int)
		before, _ := stored.Get(fmt.Sprint(shard.Index))
		maps.Copy(counts, before)
		add.Handle(shard, func(_ context.Context, key string, _ struct{}) (int, error) {
			time.Sleep(30 * time.Millisecond) // so that moves meet requests
			mu.Lock()
			defer mu.Unlock()
			counts[key]++
			return counts[key], nil
		})
		work(ctx, shard)
		mu.Lock()
		defer mu.Unlock()
		if !maps.Equal(counts, before) {
			stored.Put(fmt.Sprint(shard.Index), counts)
		}
	}
}

// wantExactCounts calls add for some keys until stop is called. Each request
// must succeed, and count once.
func (f *fleet) wantExactCounts() (stop func()) {
	gateway := f.startGateway("gateway")
	f.mu.Lock()
	delete(f.workers, gateway.name) // so that the history does not stop it
	f.mu.Unlock()
	stopClients := repeat(16, func(key, i int) bool {
		got, err := add.Call(context.Background(), gateway.jobs, fmt.Sprint(key), struct{}{})
		if got != i+1 || err != nil {
			f.t.Errorf("%s: request %d for key %d returns %d, %v", time.Now().Format("04:05.000"), i+1, key, got, err)
			return false
		}
		time.Sleep(time.Duration(key) * 20 * time.Millisecond) // some shards move twice between two requests
		return true
	})
	return func() {
		stopClients()
		f.remove(gateway)
	}
}

// repeat starts clients that each call f with 0, 1, 2 and so on, until it
// returns false or stop is called.
func repeat(clients int, f func(client, i int) bool) (stop func()) {
	var stopped atomic.Bool
	var running sync.WaitGroup
	for client := range clients {
		running.Go(func() {
			for i := 0; !stopped.Load() && f(client, i); i++ {
			}
		})
	}
	return func() {
		stopped.Store(true)
		running.Wait()
	}
}

// once has a request that differs in each call.
var once = cluster.ShardQuery[string, struct{}]{Name: "once"}

// ledger records the requests of once that have run, or must never run.
type ledger struct {
	fleet *fleet
	seen  sync.Map
}

// record fails the test if a request has been recorded before.
func (l *ledger) record(request, event string) {
	if before, known := l.seen.LoadOrStore(request, event); known {
		l.fleet.t.Errorf("request %s %s, and %s", request, before, event)
	}
}

// serve makes the shards of a worker handle once.
func (l *ledger) serve(w *worker) {
	work := w.work
	w.work = func(ctx context.Context, shard cluster.Shard) {
		once.Handle(shard, func(_ context.Context, _, request string) (struct{}, error) {
			l.record(request, "has run on "+w.name)
			time.Sleep(300 * time.Millisecond) // so that faults meet requests
			return struct{}{}, nil
		})
		work(ctx, shard)
	}
}

// wantAtMostOnce calls once from each worker until stop is called. Calls may
// fail, but their results must be true.
func (l *ledger) wantAtMostOnce() (stop func()) {
	workers := l.fleet.all()
	return repeat(len(workers), func(client, i int) bool {
		request := fmt.Sprint(client, "/", i)
		_, err := once.Call(context.Background(), workers[client].jobs, request, request)
		if _, hasRun := l.seen.Load(request); err == nil && !hasRun {
			l.fleet.t.Errorf("request %s has succeeded, but not run", request)
		}
		if errors.Is(err, cluster.ErrNotAdmitted) {
			l.record(request, "was not admitted")
		}
		time.Sleep(100 * time.Millisecond)
		return true
	})
}
