package memberlist

import (
	"context"
	"log/slog"
	"sync/atomic"
	"time"

	"github.com/memberlist/memberlist/internal/core/diagnose"
	"github.com/memberlist/memberlist/internal/core/engine"
	"github.com/memberlist/memberlist/internal/core/swim"
	"github.com/memberlist/memberlist/internal/util/logging"
	"github.com/memberlist/memberlist/internal/util/task"
)

// notifier calls the delegates for events.
type notifier struct {
	delegates      *atomic.Pointer[delegates]
	reportSuspects bool // Config.ReportSuspects
	engine         *engine.Engine
	calls          *task.Group      // runs the delegate calls, until Shutdown
	limiter        *logging.Limiter // logs a limited number of records of each kind
	history        *diagnose.History

	watchdog     task.Watchdog          // of all callbacks, which run one at a time
	latestMethod atomic.Pointer[string] // the name of the latest one
}

// blockedAfter is how long an event callback may take before a warning is
// logged. A callback that writes to a disk or makes a request returns sooner.
const blockedAfter = 5 * time.Second

const blockedCallbackWarning = "an event callback is blocked, which delays all further events: it must not wait for Join, Leave, " +
	"UpdateNode or Shutdown, and an event channel needs a receiver"

// deliver calls the delegate for an event.
func (n *notifier) deliver(e *engine.Event) {
	name, node, callback := n.callback(e, n.delegates.Load())
	if callback == nil {
		return
	}
	warning := time.AfterFunc(blockedAfter, func() {
		n.calls.Do(func() { n.logBlocked(name, node) }) // Do has no effect after Shutdown
	})
	defer warning.Stop()
	n.latestMethod.Store(&name)
	defer n.watchdog.Begin().End()
	background := task.Caller{Group: n.calls} // the callback may end its goroutine
	_ = background.Call(context.Background(), callback)
}

// callback returns the name of the method of d for an event, the node that the
// event is about, and a function that calls the method. call is nil if there is no
// EventDelegate. d must have the delegate for a conflict or a ping result.
func (n *notifier) callback(e *engine.Event, d *delegates) (name string, node *Node, call func()) {
	n.engine.View(func(*swim.Machine) { // View holds the lock that publicNode requires
		if e.Kind == swim.Departed {
			node = departedNode(e.Member)
		} else {
			node = publicNode(e.Member, n.reportSuspects)
		}
	})
	switch {
	case e.Kind == swim.Conflict:
		other := newNode(e.Other, StateAlive)
		return "NotifyConflict", node, func() { d.conflict.NotifyConflict(node, other) }
	case e.Kind == swim.Pinged:
		return "NotifyPingComplete", node, func() { d.ping.NotifyPingComplete(node, e.RTT, e.Payload) }
	case d.events == nil:
		return "", node, nil
	case e.Kind == swim.Joined:
		return "NotifyJoin", node, func() { d.events.NotifyJoin(node) }
	case e.Kind == swim.Updated, e.Kind == swim.Returned:
		return "NotifyUpdate", node, func() { d.events.NotifyUpdate(node) }
	default:
		return "NotifyLeave", node, func() { d.events.NotifyLeave(node) }
	}
}

// logBlocked logs that a callback has not returned within blockedAfter.
func (n *notifier) logBlocked(callback string, about *Node) {
	n.limiter.Warn("blocked callback", blockedCallbackWarning,
		slog.String("callback", callback), slog.String("member", logging.Name(about.Name)),
		slog.Duration("for", blockedAfter), slog.Int("waiting", n.engine.Inbox.Len()))
}

// flushEvents waits until all events queued so far are delivered, ctx is done
// or the node shuts down.
func (m *Memberlist) flushEvents(ctx context.Context) {
	m.engine.Inbox.Flush(ctx, m.calls.Closed())
}
