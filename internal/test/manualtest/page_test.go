package manualtest

// This file has the functions of the page, as they stand there.

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"sync"
	"time"

	"github.com/memberlist/memberlist/cluster"
)

var add = cluster.ShardQuery[int, int]{Name: "add"} // request, response

// count serves the keys of one shard.
func count(ctx context.Context, shard cluster.Shard, node *cluster.Node, counts *cluster.Map[int]) {
	var mu sync.Mutex
	add.Handle(shard, func(ctx context.Context, key string, n int) (int, error) { // admits requests
		mu.Lock()
		total, _ := counts.Get(key)
		err := counts.Put(key, total+n)
		mu.Unlock()
		if err != nil {
			return 0, err
		}
		return total + n, node.Sync(ctx) // answer only when another member has it
	})
	<-ctx.Done()
}

// longPoll answers GET /events/{key} with the next event of the key.
func longPoll(rooms *cluster.Shards, events func(key string) <-chan string) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		key := r.PathValue("key")
		err := rooms.Do(r.Context(), key, func(ctx context.Context, shard cluster.Shard) {
			select {
			case event := <-events(key):
				fmt.Fprint(w, event)
			case <-shard.Ending():
				w.WriteHeader(http.StatusNoContent) // the client asks again, and reaches the next owner
			case <-ctx.Done(): // the client is gone
				w.WriteHeader(http.StatusNoContent)
			}
		})
		if other := new(cluster.NotOwnerError); errors.As(err, &other) {
			http.Redirect(w, r, "http://"+other.Owner.Tags["http"]+r.URL.RequestURI(), http.StatusTemporaryRedirect)
		} else if err != nil {
			http.Error(w, err.Error(), http.StatusServiceUnavailable)
		}
	}
}

type row struct {
	epoch    uint64
	position int
}

// database runs the two statements, and returns the row as it is afterwards.
type database interface {
	claim(ctx context.Context, shard cluster.Shard) (row, error)
	store(ctx context.Context, shard cluster.Shard, position int) (row, error)
}

// consume is the function of a shard that takes a step in each second.
func consume(ctx context.Context, shard cluster.Shard, db database) {
	last, err := db.claim(ctx, shard)
	if err != nil {
		return // the function is called again
	}
	if last.epoch > shard.Epoch { // an earlier owner had a faster clock
		shard.RestartAbove(last.epoch)
		return
	}
	for last.epoch == shard.Epoch && sleep(ctx, time.Second) {
		if last, err = db.store(ctx, shard, last.position+1); err != nil {
			return
		}
	}
	for sleep(ctx, 30*time.Second) { // a later owner has claimed the shard: do not write, and do not return
		now, err := db.claim(ctx, shard) // is refused, so it only reads
		if err == nil && now == last {   // that owner has stopped
			shard.RestartAbove(now.epoch)
		}
		last = now
	}
}

// sleep waits for d. It returns false if ctx ends before.
func sleep(ctx context.Context, d time.Duration) bool {
	select {
	case <-time.After(d):
		return true
	case <-ctx.Done():
		return false
	}
}
