package runner

import (
	"cmp"
	"slices"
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

// Inspect describes the shards as this member sees them.
func (s *Shards) Inspect() Info {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.moves.update(s.machine)
	a := s.machine.Assignment()
	info := Info{
		Name: s.opts.Name, Count: s.opts.Count, Owners: make([]string, cmp.Or(len(a.Owners), s.opts.Count)),
		Waiting: slices.Collect(s.machine.Unstarted().All), Problem: s.monitor.summary, Moves: slices.Clone(s.moves.moves),
	}
	for shard := range info.Owners {
		info.Owners[shard] = a.Owner(shard)
	}
	s.jobs.describe(&info)
	return info
}
