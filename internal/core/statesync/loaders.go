package statesync

// This file lets a leaving node finish sending its state to the nodes that load it.
//
// The end of a write does not show that the state has arrived. The kernel takes
// megabytes, which are lost if the link goes down with the process, and a large
// response can wait there for seconds (permits.go). So a response counts until the
// other node closes the stream. A newcomer keeps one stream open until it also has
// the writes that were made during its join (catchup.go).
//
// The newcomer could shorten this wait. But if it read all responses at once, each
// ordinary join would have a memory peak. If it fetched those writes while responses
// still wait, it would hold another state, and take longer on a slow link.
// See TestNewcomerCatchesUpAlthoughMembersLeave.

import (
	"context"
	"maps"
	"slices"
	"sync"

	"github.com/memberlist/memberlist/internal/core/wire"
)

// loaders are the push/pulls in which other nodes load this node's state. Each has
// a stream, which limits their number. The zero value is ready for use.
type loaders struct {
	mu   sync.Mutex                 // no other lock is taken while it is held
	open map[chan struct{}]struct{} // each is closed when its push/pull ends
}

// begin records a push/pull until end is called.
func (l *loaders) begin() (end func()) {
	ended := make(chan struct{})
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.open == nil {
		l.open = make(map[chan struct{}]struct{})
	}
	l.open[ended] = struct{}{}
	return func() {
		l.mu.Lock()
		defer l.mu.Unlock()
		delete(l.open, ended)
		close(ended)
	}
}

// inProgress returns a channel for each push/pull, which is closed when it ends.
func (l *loaders) inProgress() []chan struct{} {
	l.mu.Lock()
	defer l.mu.Unlock()
	return slices.Collect(maps.Keys(l.open))
}

// isLoad reports whether the sender of a request loads this node's state. A holder's
// join counts, too: each member may have its own part of the state.
func isLoad(theirs *wire.State) bool {
	return theirs.Features&wire.FeatureMembersOnly == 0 && (theirs.Join || theirs.Features&wire.FeaturePull != 0)
}

// NumLoaders returns the number of push/pulls in which nodes load this node's state.
func (s *Syncer) NumLoaders() int { return len(s.loaders.inProgress()) }

// AwaitLoaders waits until the nodes that are loading this node's state have it, or
// have failed. It does not wait for those that begin later, which could go on for
// ever. It returns false if ctx is done first.
func (s *Syncer) AwaitLoaders(ctx context.Context) bool {
	for _, ended := range s.loaders.inProgress() {
		select {
		case <-ended:
		case <-s.Calls.Closed():
		case <-ctx.Done():
			return false
		}
	}
	return true
}
