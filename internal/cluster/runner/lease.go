package runner

import (
	"context"
	"errors"
	"time"
)

// jobKey is the key of the *job in the context of a shard.
type jobKey struct{}

// Lease describes a shard with voters to those who write its state.
type Lease struct {
	Voters   []string // must not be modified
	Duration time.Duration
	job      *job
}

// LeaseOf returns the lease of the shard that ctx, or its handler, belongs to. ok
// is false if that is no shard of this group with voters, or if it has ended as
// planned: its state then follows in a transfer.
func (g *Group) LeaseOf(ctx context.Context) (l Lease, ok bool) {
	if p, ok := ctx.Value(passKey{}).(*Pass); ok {
		ctx = p.Gate.ctx
	}
	j, ok := ctx.Value(jobKey{}).(*job)
	if !ok {
		return l, false
	}
	s := j.run.shards
	if len(s.opts.Voters) == 0 || g.find(s.opts.Name) != s {
		return l, false
	}
	l = Lease{Voters: s.opts.Voters, Duration: s.opts.Lease, job: j}
	return l, j.ctx.Err() == nil || l.Err() != nil
}

// Err returns an ErrShardLost if another member may have started the shard.
func (l Lease) Err() error {
	l.job.run.shards.refresh() // the process may have been paused
	if cause := context.Cause(l.job.ctx); errors.Is(cause, ErrShardLost) {
		return cause
	}
	return nil
}
