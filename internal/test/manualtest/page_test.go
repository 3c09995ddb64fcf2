package manualtest

// This file has the functions of the pages, as they stand there.

import (
	"context"
	"iter"
	"net/url"
	"time"

	"github.com/memberlist/memberlist/cluster"
)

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
