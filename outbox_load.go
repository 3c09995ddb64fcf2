package memberlist

// This file keeps a new member from forwarding the state that it loads, which the
// other members have already.
//
// Forward cannot see who calls it, and must not ignore a NotifyMsg that runs at the
// same time. So it looks at the goroutine. If MergeRemoteState forwards on another
// one, that only costs traffic.
//
// The latest writes in that state are still on their way. When their bundles arrive,
// they are not new to the Delegate, so the node must pass them on itself.

import (
	"sync"
	"sync/atomic"
	"time"

	"github.com/memberlist/memberlist/internal/core/outbox"
	"github.com/memberlist/memberlist/internal/core/wire"
	"github.com/memberlist/memberlist/internal/util/task"
)

// relayTime is how long after a load the writes in its state may be on their way,
// even after a short outage. For so long, a missing Forward would go unnoticed.
const relayTime = 3 * time.Second

// stateLoad follows the calls of MergeRemoteState before the node is ready.
type stateLoad struct {
	calls      atomic.Int64 // without any, the goroutine's ID is not needed
	goroutines sync.Map     // the IDs of theirs
	ignoredAt  task.Latest  // when they last called Forward
}

// beginMerge is called on the goroutine of MergeRemoteState, and end after it.
func (s *outboxSender) beginMerge() (end func()) {
	if s == nil || s.node.CheckReady() == nil {
		return func() {}
	}
	id, ok := task.GoroutineID()
	if !ok {
		return func() {}
	}
	s.load.goroutines.Store(id, nil)
	s.load.calls.Add(1)
	return func() {
		s.load.calls.Add(-1)
		s.load.goroutines.Delete(id)
	}
}

// ignoresCaller reports whether a call of Forward is part of a load, and records that.
func (l *stateLoad) ignoresCaller() bool {
	if l.calls.Load() == 0 {
		return false
	}
	id, _ := task.GoroutineID() // beginMerge stores nothing without an ID
	_, isLoading := l.goroutines.Load(id)
	if isLoading {
		l.ignoredAt.Note(time.Now())
	}
	return isLoading
}

// relayAfterLoad forwards all messages of a bundle that follows a load. Those that
// the Delegate has just forwarded are recent, and so are not sent twice.
func (s *outboxSender) relayAfterLoad(b wire.Bundle) {
	if s == nil || time.Since(s.load.ignoredAt.Time()) > relayTime {
		return
	}
	for msg := range b.All {
		_ = s.add(outbox.Message{Body: msg}) // add counts it
	}
}
