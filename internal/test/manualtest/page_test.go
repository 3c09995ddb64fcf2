package manualtest

// This file has the functions of the pages, as they stand there.

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"strconv"
	"sync"
	"time"

	"github.com/memberlist/memberlist/cluster"
)

var add = cluster.ShardQuery[int, int]{Name: "add"} // request, response

// count serves the keys of one shard.
func count(ctx context.Context, shard cluster.Shard, node *cluster.Node, counts *cluster.Map[int]) {
	add.Handle(shard, func(ctx context.Context, key string, n int) (total int, err error) { // admits requests
		err = counts.Update(key, func(old int, _ bool) (int, error) { // fails if the count cannot be decoded
			total = old + n
			return total, nil
		})
		if err != nil {
			return 0, err
		}
		return total, node.Sync(ctx) // with the handler's context, it waits for the quorum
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
				w.WriteHeader(http.StatusNoContent) // the client retries, and reaches the next owner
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

// consume is a shard's callback that takes one step per second.
func consume(ctx context.Context, shard cluster.Shard, db database) {
	last, err := db.claim(ctx, shard)
	if err != nil {
		return // the callback is retried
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
	for sleep(ctx, 30*time.Second) { // fenced: do not write, and do not return
		now, err := db.claim(ctx, shard) // is rejected, so it only reads
		if err == nil && now == last {   // the newer owner has stopped
			shard.RestartAbove(now.epoch)
		}
		last = now
	}
}

// sleep waits for d. It returns false if ctx is canceled first.
func sleep(ctx context.Context, d time.Duration) bool {
	select {
	case <-time.After(d):
		return true
	case <-ctx.Done():
		return false
	}
}

// retire deletes all keys of a map that the program no longer uses.
func retire(ctx context.Context, node *cluster.Node, name string) error {
	old := cluster.OpenMap[[]byte](node, name) // any value can be read as bytes
	if _, err := old.Wait(ctx); err != nil {
		return err
	}
	for key := range old.All() {
		if err := old.Delete(key); err != nil {
			return err
		}
	}
	return node.Sync(ctx)
}

type user struct {
	ID   userID // was int
	Name string
}

type userID string

// UnmarshalJSON reads both forms. Keep it while old values exist.
func (id *userID) UnmarshalJSON(data []byte) error {
	var old int
	if json.Unmarshal(data, &old) == nil {
		*id = userID(strconv.Itoa(old))
		return nil
	}
	return json.Unmarshal(data, (*string)(id))
}

// MarshalJSON writes the old form where it can. Use only numeric IDs until the
// first deploy is complete, and delete this method in the second.
func (id userID) MarshalJSON() ([]byte, error) {
	if old, err := strconv.Atoi(string(id)); err == nil && strconv.Itoa(old) == string(id) {
		return json.Marshal(old)
	}
	return json.Marshal(string(id))
}

const idleTimeout = 30 * time.Minute

type session struct {
	User    string
	Cart    []string
	Version int // for compare-and-set
}

type request struct {
	Op      string  // "login", "get", "set" or "logout"
	Session session // for login and set
}

// sessionOp returns the session, or nil if there is none or a set has lost.
var sessionOp = cluster.ShardQuery[request, *session]{Name: "session"}

// serveSessions serves the tokens of one shard.
func serveSessions(ctx context.Context, shard cluster.Shard, node *cluster.Node, sessions *cluster.Map[session]) {
	var mu sync.Mutex
	sessionOp.Handle(shard, func(ctx context.Context, token string, req request) (*session, error) {
		mu.Lock()
		s, err := apply(sessions, token, req)
		mu.Unlock() // before Sync, so that requests wait for the network together
		if err != nil {
			return nil, err
		}
		return s, node.Sync(ctx)
	})
	<-ctx.Done()
}

// apply runs one request. Each use of a session extends its TTL.
func apply(sessions *cluster.Map[session], token string, req request) (*session, error) {
	if req.Op == "logout" {
		return nil, sessions.Delete(token)
	}
	s, ok, err := sessions.Lookup(token)
	switch {
	case err != nil: // it cannot be decoded, so leave it alone
		return nil, err
	case req.Op == "login" && !ok:
		s = req.Session
	case !ok, req.Op == "set" && req.Session.Version != s.Version:
		return nil, nil
	case req.Op == "set":
		s = req.Session
		s.Version++
	}
	return &s, sessions.PutTTL(token, s, idleTimeout)
}

// addToCart returns nil if the user is not logged in.
func addToCart(ctx context.Context, owners *cluster.Shards, token, item string) (*session, error) {
	for {
		s, err := sessionOp.Call(ctx, owners, token, request{Op: "get"})
		if s == nil || err != nil {
			return nil, err
		}
		s.Cart = append(s.Cart, item)
		if s, err = sessionOp.Call(ctx, owners, token, request{Op: "set", Session: *s}); s != nil || err != nil {
			return s, err
		}
	}
}
