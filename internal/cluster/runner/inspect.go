package runner

import (
	"cmp"
	"maps"
	"slices"
	"time"

	"github.com/memberlist/memberlist/internal/cluster/shards"
)

// Info describes Shards. cluster.ShardsInfo explains the fields.
type Info struct {
	Name         string
	Count        int
	Owners       []string
	Running      []*Gate
	Ending       []int
	Waiting      []int
	Problem      string
	Moves        []Move
	Starts       uint64
	EarlyReturns uint64
}

// Move says that a number of shards were assigned to another member.
type Move struct {
	Time     time.Time
	From, To string
	Shards   int
}

// Inspect describes the shards as this member sees them.
func (s *Shards) Inspect() Info {
	s.mu.Lock()
	defer s.mu.Unlock()
	a := s.machine.Assignment()
	info := Info{
		Name: s.opts.Name, Count: s.opts.Count, Owners: make([]string, cmp.Or(len(a.Owners), s.opts.Count)),
		Waiting: slices.Collect(s.machine.Unstarted().All), Problem: s.monitor.summary, Moves: slices.Clone(s.moves),
	}
	for shard := range info.Owners {
		info.Owners[shard] = a.Owner(shard)
	}
	s.jobs.describe(&info)
	return info
}

// maxMoves is the length of Info.Moves. It is enough for a member that
// joins or leaves a cluster of that size.
const maxMoves = 32

// appendMoves appends the differences between two assignments, and keeps the
// latest maxMoves.
func appendMoves(moves []Move, before, after *shards.Assignment) []Move {
	if before == after {
		return moves
	}
	moved := make(map[[2]string]int)
	for shard := range max(len(before.Owners), len(after.Owners)) {
		if from, to := before.Owner(shard), after.Owner(shard); from != to {
			moved[[2]string{from, to}]++
		}
	}
	now := time.Now()
	for _, m := range slices.SortedFunc(maps.Keys(moved), func(a, b [2]string) int { return slices.Compare(a[:], b[:]) }) {
		moves = append(moves, Move{now, m[0], m[1], moved[m]})
	}
	return slices.Delete(moves, 0, max(0, len(moves)-maxMoves))
}
