package cluster

// This file lets a client of a KV stand in as a voter. While a deploy adds or removes
// a voter, that member can be a client by its own list, and a voter by the list of
// others. Without its confirmations, those would have no majority while one more voter
// restarts.

import (
	"slices"

	"github.com/memberlist/memberlist/internal/cluster/kv"
	"github.com/memberlist/memberlist/internal/cluster/replica"
)

// standBy makes a client replicate the KV from when another member lists it as a voter.
// It returns when the node closes.
func (s *kvStore) standBy() {
	n, name := s.node, s.shardsName()
	listsThisOne := func(m listed) bool { return slices.Contains(m.profile.Shards[name].Voters, n.conf.Name) }
	for {
		v := n.view()
		if slices.ContainsFunc(v.members, listsThisOne) {
			n.updateStore(func(store *replica.Member, t replica.Time) { store.Replicate(t, kv.MapName(s.name)) })
		}
		select {
		case <-v.outdated:
		case <-n.closing.Done():
			return
		}
	}
}
