package runner

// This file tells the node which writes the shards with voters permit: see
// shards.Fence. A write does not say whether it comes from a shard, so the fences of
// all shards apply to it.

import (
	"cmp"
	"context"
	"fmt"
	"time"

	"github.com/memberlist/memberlist/internal/cluster/shards"
)

// CheckWrite returns the least version of a write at some time, or 0 if there is none.
// The error is an ErrShardLost. It takes no lock.
func (g *Group) CheckWrite(now time.Duration) (version uint64, err error) {
	var idle uint64 // counts only if no shard runs, because the next owner may not know it
	for _, s := range g.opened() {
		fence := s.fence.Load()
		switch least, err := s.checkWrite(fence, now); {
		case err != nil:
			return 0, err
		case s.opts.WritesByLease:
		case fence.IsIdle:
			idle = max(idle, least)
		default:
			version = max(version, least)
		}
	}
	return cmp.Or(version, idle), nil
}

func (s *Shards) checkWrite(fence *shards.Fence, now time.Duration) (version uint64, err error) {
	if now < fence.Until {
		return fence.Version(now), nil
	}
	if _, isKV := s.subject().KV(); isKV {
		return 0, lostError(fmt.Sprintf("cluster: a call of the %v has outlived its owner's lease", s.subject()))
	}
	return 0, fmt.Errorf("%w: a callback or handler of %q has outlived its lease, so this node changes no map until that returns",
		ErrShardLost, s.opts.Name)
}

// AwaitOverdue is for a write that CheckWrite has refused. It gives the overdue shards
// a moment to end, and reports whether they have. The write then came from none of
// them, because a shard does not end while it waits for a write.
func (g *Group) AwaitOverdue() (haveEnded bool) {
	for _, s := range g.opened() {
		if !s.awaitOverdue() {
			return false
		}
	}
	return true
}

// awaitOverdue implements AwaitOverdue. All writes share one wait, so that a function
// which ignores their errors is not held up by each.
func (s *Shards) awaitOverdue() (haveEnded bool) {
	s.Tick() // the process may have been paused
	s.mu.Lock()
	deadline := s.fencedAt.Add(usualMove(s.opts.ProbeInterval))
	s.mu.Unlock()
	ctx, cancel := context.WithDeadline(s.closing, deadline)
	defer cancel()
	return s.changed.await(ctx, &s.mu, func() bool { return s.fence.Load().Until > 0 })
}

// publishFenceLocked must precede the start of a shard, which may write at once.
func (s *Shards) publishFenceLocked() {
	before, fence := *s.fence.Load(), s.machine.Fence()
	if fence == before {
		return
	}
	if before.Until > 0 && fence.Until == 0 {
		s.fencedAt = time.Now()
	}
	s.fence.Store(new(fence))
}

// CheckWrite is like Group.CheckWrite, but for a write that is known to come from the
// lease's shard.
func (l Lease) CheckWrite(now time.Duration) (version uint64, err error) {
	if err := l.lost(); err != nil {
		return 0, err
	}
	s := l.job.run.shards
	return s.checkWrite(s.fence.Load(), now)
}
