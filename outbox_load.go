package memberlist

// This file keeps a new member from forwarding the state that it loads, which the
// other members have already.
//
// Forward ignores all calls during a load, also those from NotifyMsg. And the
// latest writes in the state are still on their way: when their bundles arrive,
// they are not new to the Delegate. Either would stop a write at this node. So it
// relays all bundled messages itself, during a load and just after it.
//
// A message of SendReliable is in no bundle, and may be private, so it cannot be
// relayed. While NotifyMsg handles one, Forward looks at the goroutine instead. That
// takes 30 µs, too long to do it for each entry of each load.

import (
	"sync"
	"sync/atomic"
	"time"

	"github.com/memberlist/memberlist/internal/core/outbox"
	"github.com/memberlist/memberlist/internal/util/task"
)

// relayTime is how long the relay continues after a load. By then, the bundles with
// the latest writes in the state have arrived, even after a short outage.
const relayTime = 3 * time.Second

// stateLoad follows the loads: the calls of MergeRemoteState before the node is ready.
type stateLoad struct {
	running    atomic.Int64
	goroutines sync.Map // the IDs of the running ones
	endedAt    task.Latest
	hasIgnored atomic.Bool // Forward has ignored a call; otherwise the relay ends with the load
}

// beginMerge is called before MergeRemoteState, and end after it.
func (s *outboxSender) beginMerge() (end func()) {
	if s == nil || s.node.CheckReady() == nil {
		return func() {}
	}
	id, _ := task.GoroutineID() // without IDs, all goroutines count as loading
	s.load.goroutines.Store(id, nil)
	s.load.running.Add(1)
	return func() {
		s.load.endedAt.Note(time.Now())
		s.load.running.Add(-1)
		s.load.goroutines.Delete(id)
	}
}

// forward implements Forward.
func (s *outboxSender) forward(key string, msg []byte) {
	switch {
	case s == nil:
	case s.load.running.Load() > 0 && (!s.node.streams.IsNotifying() || s.load.isCaller()):
		s.load.hasIgnored.Store(true)
	default:
		_ = s.add(outbox.Message{Key: key, Body: msg}) // add counts it
	}
}

// isCaller reports whether this goroutine runs a load.
func (l *stateLoad) isCaller() bool {
	id, _ := task.GoroutineID()
	_, ok := l.goroutines.Load(id)
	return ok
}

// relay is called after NotifyMsg for each bundled message. One that the Delegate
// has just forwarded is recent, and so is not sent twice.
func (s *outboxSender) relay(msg []byte) {
	if s != nil && s.load.needsRelay() {
		_ = s.add(outbox.Message{Body: msg}) // add counts it
	}
}

func (l *stateLoad) needsRelay() bool {
	return l.running.Load() > 0 || l.hasIgnored.Load() && time.Since(l.endedAt.Time()) <= relayTime
}
