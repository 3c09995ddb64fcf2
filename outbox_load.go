package memberlist

// This file keeps a new member from forwarding the state that it loads, which the
// other members have already.
//
// Forward ignores only the goroutine of MergeRemoteState. Another one may have a
// write that nobody else passes on, such as that of a direct message. If
// MergeRemoteState forwards on another goroutine, that only costs traffic. A load
// calls Forward for each entry, so with the goroutine's ID instead of a task.Mark,
// a large state would take several times as long (outboxtest.BenchmarkLoad).
//
// The latest writes in the state are still on their way. When their bundles arrive,
// they are not new to the Delegate, and would stop at this node. So it relays all
// bundled messages itself for a while.

import (
	"time"

	"github.com/memberlist/memberlist/internal/core/outbox"
	"github.com/memberlist/memberlist/internal/util/task"
)

// relayTime is how long the relay continues after an ignored Forward. By then, the
// bundle with that write has arrived, even after a short outage.
const relayTime = 3 * time.Second

// stateLoad follows the loads: the calls of MergeRemoteState with what the members have.
type stateLoad struct {
	mark      task.Mark   // of their goroutines
	ignoredAt task.Latest // when one last called Forward
}

// forward implements Forward.
func (s *outboxSender) forward(key string, msg []byte) {
	switch {
	case s == nil:
	case s.load.mark.IsSet():
		s.load.ignoredAt.Note(time.Now())
	default:
		_ = s.add(outbox.Message{Key: key, Body: msg}) // add counts it
	}
}

// relay is called after NotifyMsg for each bundled message. One that the Delegate
// has just forwarded is recent, and so is not sent twice.
func (s *outboxSender) relay(msg []byte) {
	if s != nil && time.Since(s.load.ignoredAt.Time()) <= relayTime {
		_ = s.add(outbox.Message{Body: msg}) // add counts it
	}
}
