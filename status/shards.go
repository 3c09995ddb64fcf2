package status

import (
	"slices"
	"time"

	"github.com/memberlist/memberlist/cluster"
	"github.com/memberlist/memberlist/internal/cluster/runner"
)

// shards is a cluster.ShardsInfo on the page.
type shards struct {
	Name   string           `json:"name"`
	Count  int              `json:"count"`
	Owners map[string][]int `json:"owners"` // the shards of each member
	Moves  []move           `json:"moves"`  // latest first

	// The numbers of shards on this node.
	Running int `json:"running"`
	Ending  int `json:"ending"`
	Waiting int `json:"waiting"`
}

// move is a cluster.ShardMove.
type move struct {
	Time   time.Time `json:"time"`
	From   string    `json:"from"`
	To     string    `json:"to"`
	Shards int       `json:"shards"`
}

// shardsOf returns the open shards of a node, except those that its KVs are made of.
func shardsOf(node *cluster.Node, kvs []kvStore) (all []shards) {
	for _, info := range node.InspectShards() {
		if slices.ContainsFunc(kvs, func(k kvStore) bool { return info.Name == runner.KVPrefix+k.Name }) {
			continue
		}
		s := shards{
			Name: info.Name, Count: len(info.Owners), Owners: make(map[string][]int), Moves: []move{},
			Running: len(info.Running), Ending: len(info.Ending), Waiting: len(info.Waiting),
		}
		for shard, owner := range info.Owners {
			if owner != "" {
				s.Owners[owner] = append(s.Owners[owner], shard)
			}
		}
		for _, m := range slices.Backward(info.Moves) {
			s.Moves = append(s.Moves, move(m))
		}
		all = append(all, s)
	}
	return all
}
