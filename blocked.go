package memberlist

// This file warns of delegate methods that do not return. The event methods have
// a shorter limit: see notifier.

import (
	"log/slog"
	"time"

	"github.com/memberlist/memberlist/internal/util/task"
)

const (
	// stuckAfter is how long a delegate method may take before a warning is
	// logged, and the time between further warnings. NotifyMsg may block during a
	// burst, and MergeRemoteState may take tens of seconds for a large state.
	stuckAfter = time.Minute
	// stuckCheckInterval is the longest delay of that warning.
	stuckCheckInterval = 10 * time.Second
)

// watchdogs has a task.Watchdog for each delegate method.
type watchdogs struct {
	nodeMeta, notifyMsg, getBroadcasts, localState, mergeRemoteState task.Watchdog
	notifyAlive, notifyMerge, ackPayload, selectNodes                task.Watchdog
}

// watchDelegates logs methods that are stuck, and messages that have waited for
// long although no further ones arrive. It returns when the node shuts down.
func (m *Memberlist) watchDelegates() {
	w := &m.watchdogs
	methods := map[string]*task.Watchdog{
		"NodeMeta": &w.nodeMeta, "NotifyMsg": &w.notifyMsg, "GetBroadcasts": &w.getBroadcasts,
		"LocalState": &w.localState, "MergeRemoteState": &w.mergeRemoteState, "NotifyAlive": &w.notifyAlive,
		"NotifyMerge": &w.notifyMerge, "AckPayload": &w.ackPayload, "SelectNodes": &w.selectNodes,
	}
	ticker := time.NewTicker(stuckCheckInterval)
	defer ticker.Stop()
	for {
		select {
		case now := <-ticker.C:
			for name, watchdog := range methods {
				if age := watchdog.Check(now); age >= stuckAfter && age%stuckAfter < stuckCheckInterval {
					m.log.Warn("a delegate method has not returned", slog.String("method", name), slog.Duration("for", age))
				}
			}
			m.engine.Inbox.CheckBacklog()
		case <-m.calls.Closed():
			return
		}
	}
}

// watchedDelegate is a Delegate whose calls are watched.
type watchedDelegate struct {
	app Delegate
	*watchdogs
}

// NodeMeta implements Delegate.
func (d watchedDelegate) NodeMeta(limit int) []byte {
	defer d.nodeMeta.Begin().End()
	return d.app.NodeMeta(limit)
}

// NotifyMsg implements Delegate.
func (d watchedDelegate) NotifyMsg(msg []byte) {
	defer d.notifyMsg.Begin().End()
	if !isHiddenFrom(d.app, msg) {
		d.app.NotifyMsg(msg)
	}
}

// GetBroadcasts implements Delegate.
func (d watchedDelegate) GetBroadcasts(overhead, limit int) [][]byte {
	defer d.getBroadcasts.Begin().End()
	return d.app.GetBroadcasts(overhead, limit)
}

// LocalState implements Delegate.
func (d watchedDelegate) LocalState(join bool) []byte {
	defer d.localState.Begin().End()
	return d.app.LocalState(join)
}

// MergeRemoteState implements Delegate.
func (d watchedDelegate) MergeRemoteState(state []byte, join bool) {
	defer d.mergeRemoteState.Begin().End()
	d.app.MergeRemoteState(state, join)
}
