package statesync

// This file answers the pulls of newcomers: see catchup.go.
//
// If many nodes join through one seed, a call of Delegate.LocalState for each pull
// would double its load, and delay the joins. So pulls share calls. The newcomers
// do not ask each other instead, because they may lack the same writes.

import (
	"context"
	"sync"
	"time"

	"github.com/memberlist/memberlist/internal/core/stream"
)

// pullInterval is the shortest time between two calls of Delegate.LocalState for
// pulls. A pull that comes sooner waits for the next call, because the previous
// one may lack writes that it needs.
const pullInterval = time.Second

// A pullBatch is the pulls that share one call of Delegate.LocalState.
type pullBatch struct {
	done chan struct{} // closed when user and err are set
	user []byte
	err  error
}

// pullBatches groups the pulls of other nodes. The zero value is ready for use.
type pullBatches struct {
	mu     sync.Mutex // no other lock is taken while it is held
	open   *pullBatch // its call has not begun; nil if there is none
	closed time.Time  // when the latest call has begun
}

// enter adds a pull to the open batch. The first pull must close the batch. since
// is when the previous one was closed.
func (p *pullBatches) enter() (b *pullBatch, isFirst bool, since time.Time) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if isFirst = p.open == nil; isFirst {
		p.open = &pullBatch{done: make(chan struct{})}
	}
	return p.open, isFirst, p.closed
}

// close makes further pulls enter a new batch.
func (p *pullBatches) close() {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.open, p.closed = nil, time.Now()
}

// stateForPull returns this node's state for the response to a pull.
func (s *Syncer) stateForPull(ctx context.Context) (stream.State, error) {
	const join = false
	b, isFirst, since := s.pulls.enter()
	if isFirst {
		select {
		case <-time.After(min(pullInterval, s.Timeout/4) - time.Since(since)):
		case <-s.Tasks.Closed():
		}
		s.pulls.close()
		b.user, b.err = s.userState(ctx, join, stream.OwnFeatures)
		close(b.done)
	}
	if <-b.done; b.err != nil { // the first pull has the earliest deadline
		return stream.State{}, b.err
	}
	return s.encodeState(b.user, join, stream.OwnFeatures), nil
}
