package memberlist

// This file reports delegate methods that do not return.

import (
	"log/slog"
	"slices"
	"strings"
	"time"

	"github.com/memberlist/memberlist/internal/core/diagnose"
	"github.com/memberlist/memberlist/internal/util/task"
)

// stuckAfter is how long a delegate method may take before that is a problem, and
// the time between its warnings. NotifyMsg may block during a burst, and
// MergeRemoteState may take tens of seconds for a large state.
const stuckAfter = time.Minute

// watchdogs has a task.Watchdog for each delegate method, except those that the
// notifier calls.
type watchdogs struct {
	nodeMeta, notifyMsg, getBroadcasts, localState, mergeRemoteState task.Watchdog
	notifyAlive, notifyMerge, ackPayload, selectNodes                task.Watchdog
}

func (w *watchdogs) byMethod() map[string]*task.Watchdog {
	return map[string]*task.Watchdog{
		"NodeMeta": &w.nodeMeta, "NotifyMsg": &w.notifyMsg, "GetBroadcasts": &w.getBroadcasts,
		"LocalState": &w.localState, "MergeRemoteState": &w.mergeRemoteState, "NotifyAlive": &w.notifyAlive,
		"NotifyMerge": &w.notifyMerge, "AckPayload": &w.ackPayload, "SelectNodes": &w.selectNodes,
	}
}

// checkDelegates reports the methods that are stuck. They are one problem, because
// they usually wait for the same lock.
func (m *Memberlist) checkDelegates(now time.Time) {
	var stuck []string
	for name, watchdog := range m.watchdogs.byMethod() {
		age := watchdog.Check(now)
		if age < stuckAfter {
			continue
		}
		stuck = append(stuck, name)
		if age%stuckAfter < diagnose.SampleInterval {
			m.log.Warn("a delegate method has not returned", slog.String("method", name), slog.Duration("for", age))
		}
	}
	if m.notifier.watchdog.Check(now) >= stuckAfter { // the notifier has logged it
		stuck = append(stuck, *m.notifier.latestMethod.Load())
	}
	slices.Sort(stuck)
	m.reportIf(len(stuck) > 0, diagnose.DelegateBlocked, "The application has been blocked for over a minute in %s. "+
		"A goroutine dump shows what it waits for: release that, or move the work to another goroutine.", strings.Join(stuck, ", "))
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
