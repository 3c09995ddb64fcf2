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
	Epoch    uint64
	job      *job
}

// LeaseOf returns the lease of the shard that ctx, or its handler, belongs to. ok
// is false if that is no shard of this group with voters, or if it has ended as
// planned: its state then follows in a transfer.
func (g *Group) LeaseOf(ctx context.Context) (l Lease, ok bool) {
	l, ok = g.OwnLease(ctx)
	return l, ok && (l.job.ctx.Err() == nil || l.Err() != nil)
}

// OwnLease is like LeaseOf, but also returns the lease of a shard that ends as planned.
func (g *Group) OwnLease(ctx context.Context) (l Lease, ok bool) {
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
	return Lease{Voters: s.opts.Voters, Duration: s.opts.Lease, Epoch: j.epoch, job: j}, true
}

// Err returns an ErrShardLost if another member may have started the shard.
func (l Lease) Err() error {
	l.job.run.shards.refresh() // the process may have been paused
	return l.lost()
}

// lost is Err as of the latest input of the machine. It takes no lock of the shards.
func (l Lease) lost() error {
	if cause := context.Cause(l.job.ctx); errors.Is(cause, ErrShardLost) {
		return cause
	}
	return nil
}
