package cluster

import (
	"slices"
	"strings"
	"time"
)

// ShardsInfo describes Shards as one node sees them.
type ShardsInfo struct {
	Name   string
	Count  int      // as opened on this node
	Owners []string // the member to which each shard is assigned, or ""

	Running []Shard // on this node, sorted
	Ending  []int   // they stop on this node, but their requests or their callback have not returned
	Waiting []int   // assigned to this node, but not started yet

	Problem string      // the texts that Memberlist.Problems has about these shards, or ""
	Moves   []ShardMove // the latest 32, oldest first

	Starts       uint64 // shards that have started on this node
	EarlyReturns uint64 // callbacks that have returned or panicked before their context was canceled
}

// ShardMove says that shards have gone to another member. A node lists only the
// moves since it has joined, and may list those in quick succession as one. A
// failover in which it takes no shard appears ten probe intervals late.
type ShardMove struct {
	Time     time.Time
	From, To string // "" for no member
	Shards   int    // their number
}

// InspectShards describes all Shards that are open on this node, sorted by
// name. The status page uses it.
func (n *Node) InspectShards() (all []ShardsInfo) {
	for _, s := range n.serving.opened() {
		all = append(all, s.inspect())
	}
	slices.SortFunc(all, func(a, b ShardsInfo) int { return strings.Compare(a.Name, b.Name) })
	return all
}

func (s *Shards) inspect() ShardsInfo {
	from := s.runner.Inspect()
	info := ShardsInfo{
		Name: from.Name, Count: from.Count, Owners: from.Owners, Ending: from.Ending, Waiting: from.Waiting,
		Problem: from.Problem, Starts: from.Starts, EarlyReturns: from.EarlyReturns,
	}
	info.Problem = strings.TrimSpace(info.Problem + " " + s.node.shardsProblem(s))
	for _, g := range from.Running {
		info.Running = append(info.Running, s.shardAt(g))
	}
	for _, m := range from.Moves {
		info.Moves = append(info.Moves, ShardMove(m))
	}
	return info
}
