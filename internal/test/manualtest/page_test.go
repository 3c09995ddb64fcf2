package manualtest

// This file has the functions of the pages, as they stand there.

import (
	"context"
	"iter"
	"net/url"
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

// share returns how many requests this member may admit in the next second.
func share(node *cluster.Node, demand *cluster.MemberMap[int], limit, asked int) (int, error) {
	own := asked + 1 // so that an idle member has a share, too
	total := own
	for member, n := range demand.All() {
		if _, alive := node.Member(member); alive && member != node.Self().Name {
			total += n
		}
	}
	return max(1, limit*own/total), demand.Set(own)
}

// addNote returns nil when the note is durable.
func addNote(ctx context.Context, node *cluster.Node, notes *cluster.Map[string], tenant, id, text string) error {
	if err := notes.Put(prefixOf(tenant)+id, text); err != nil {
		return err
	}
	return node.Sync(ctx)
}

// listNotes returns the keys and texts of a tenant's notes, sorted by key.
func listNotes(notes *cluster.Map[string], tenant string) iter.Seq2[string, string] {
	return notes.Prefix(prefixOf(tenant))
}

// prefixOf escapes the name, so that no tenant's prefix begins with another's.
func prefixOf(tenant string) string { return url.PathEscape(tenant) + "/" }
