package memberlist

// This file keeps a new member from forwarding the state that it loads, which the
// other members have already.
//
// The latest writes in that state are still on their way. When their bundles arrive,
// they are not new to the Delegate, and would stop at this node. So it relays all
// bundled messages itself, during a load and just after it. Forward can then ignore
// each call during a load, whoever makes it.
//
// A message outside of a bundle may be private, so it cannot be relayed. Once the
// Delegate has got one, Forward ignores only the calls from MergeRemoteState, at a
// cost of microseconds each. Most loads are over by then, because the messages in
// packets wait up to a second for a join.

import (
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
	running      atomic.Int64
	endedAt      task.Latest
	hasIgnored   atomic.Bool // Forward has ignored a call; otherwise the relay ends with the load
	hasUnbundled atomic.Bool // the Delegate has got a message outside of a bundle
}

// run runs a load.
func (l *stateLoad) run(merge func()) {
	l.running.Add(1)
	defer func() {
		l.endedAt.Note(time.Now())
		l.running.Add(-1)
	}()
	task.Mark(merge)
}

// noteUnbundled is called before NotifyMsg for each message outside of a bundle.
func (s *outboxSender) noteUnbundled() {
	if s != nil {
		s.load.hasUnbundled.Store(true)
	}
}

// forward implements Forward.
func (s *outboxSender) forward(key string, msg []byte) {
	switch {
	case s == nil:
	case s.load.running.Load() > 0 && (!s.load.hasUnbundled.Load() || task.IsMarked()):
		s.load.hasIgnored.Store(true)
	default:
		_ = s.add(outbox.Message{Key: key, Body: msg}) // add counts it
	}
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
