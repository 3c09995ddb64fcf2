package runner

// This file says what follows for the other shards of a node when one is overdue.
// The node then refuses all changes of maps (fence.go), so it takes no shards.

import "time"

// isOverdue reports whether a shard has outlived its lease. It takes no lock.
func (s *Shards) isOverdue() bool { return s.fence.Load().Until == 0 }

// hasMaps reports whether this node has a map open.
func (s *Shards) hasMaps() bool { return s.host.AreShared(s.opts.Self) }

// announceRuns is called when shards have become overdue, or no longer are.
func (g *Group) announceRuns() {
	for _, s := range g.opened() {
		s.announceRuns()
	}
}

// withRefusalLocked adds to a problem, which may be "", that writes are refused.
// Shards that end soon after a pause of the process are no problem.
func (s *Shards) withRefusalLocked(problem string) string {
	if !s.isOverdue() || time.Since(s.fencedAt) < s.opts.ProbeInterval || !s.hasMaps() {
		return problem
	}
	refusal := s.subject().Say("a callback or handler has outlived its lease, so this node refuses all changes of maps and takes no shards until that returns",
		"a call has outlived its lease, so this node takes no keys until that returns")
	if problem == "" {
		return refusal
	}
	return problem + "; " + refusal
}
