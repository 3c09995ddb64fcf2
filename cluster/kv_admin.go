package cluster

// This file lets the command memberlist call a KV: see package admin.

import (
	"context"
	"errors"
	"maps"
	"slices"
	"strings"

	"github.com/memberlist/memberlist/internal/cluster/admin"
	"github.com/memberlist/memberlist/internal/cluster/kv"
	"github.com/memberlist/memberlist/internal/cluster/runner"
)

var _ admin.KVs = (*delegate)(nil)

// openedKVs returns the KVs of the node, sorted by name.
func (n *Node) openedKVs() []*kvStore {
	n.kvs.opening.Lock()
	defer n.kvs.opening.Unlock()
	return slices.SortedFunc(maps.Values(n.kvs.byName), func(a, b *kvStore) int { return strings.Compare(a.name, b.name) })
}

// VisitKV implements admin.KVs. A visitor stores nothing, so unlike OpenKV it need not
// precede Start.
func (d *delegate) VisitKV(name string) (admin.KVClient, error) {
	n := d.node
	if !n.opts.Visitor {
		return nil, errors.New("cluster: the node is no visitor")
	}
	s := &kvStore{node: n, name: name}
	offer, isOpen := n.findOffer(s.shardsName())
	if !isOpen {
		return nil, nil
	}
	s.opts = KVOptions{Voters: offer.Voters, AllowSplitBrain: len(offer.Voters) == 0, Client: true}
	if len(offer.Voters) > 0 {
		s.opts.Lease = n.probeInterval() // a client holds none
	}
	return kvVisit{s}, s.open()
}

// findOffer returns what a member announces about the shards of a KV. It prefers an
// owner, and then a voter, because the others may list wrong voters.
func (n *Node) findOffer(name string) (found runner.Offer, ok bool) {
	for _, m := range n.view().members {
		switch o := m.profile.Shards[name]; {
		case o.Count != kvShards || m.Status == Visiting:
		case o.Runs && !o.Idle:
			return o, true
		case !found.Runs:
			found, ok = o, true
		}
	}
	return found, ok
}

// kvVisit implements admin.KVClient.
type kvVisit struct{ *kvStore }

// Call implements admin.KVClient.
func (v kvVisit) Call(ctx context.Context, key string, req kv.Request) (kv.State, error) {
	return v.call(ctx, key, req)
}

// Owner implements admin.KVClient.
func (v kvVisit) Owner(key string) string {
	if m := v.shards.runner.Owner(key); m != nil {
		return m.Name
	}
	return ""
}
