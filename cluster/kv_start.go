package cluster

// This file makes the first call of a KV work when Start returns.

import (
	"context"
	"maps"
	"slices"
	"sync"
)

// awaitKVs waits until the KVs serve calls, unless ctx ends before.
func (n *Node) awaitKVs(ctx context.Context) {
	n.kvs.opening.Lock()
	stores := slices.Collect(maps.Values(n.kvs.byName))
	n.kvs.opening.Unlock()
	var waits sync.WaitGroup
	for _, s := range stores {
		if s.delaysStart() {
			waits.Go(func() { s.shards.runner.AwaitServing(ctx, kvQuery.Name) })
		}
	}
	waits.Wait()
}

// delaysStart reports whether Start waits for the KV.
func (s *kvStore) delaysStart() bool {
	switch n := s.node; {
	case n.opts.Visitor: // it serves nobody, and its calls say why they wait
		return false
	case !s.opts.AllowSplitBrain:
		return true
	case n.opts.Seeds == nil: // the shards' wait is the program's time to call Join
		return false
	}
	return !s.opts.Client || s.shards.runner.Owner("") != nil
}
