package memberlist

// This file keeps Shutdown from discarding the last writes.

import (
	"context"
	"time"
)

// closeAfterLastWrites waits for a Leave in progress, saves the Outbox's writes
// that no Leave has covered, and then closes m.calls. It returns false if another
// call of Shutdown has closed it.
//
// Without Leave, other broadcasts are discarded, as in hashicorp/memberlist. Nothing
// shows whether they have arrived, so each Shutdown of a busy node would wait. A later
// Leave logs no warning, which would panic a finished test that logs to t.Log.
func (m *Memberlist) closeAfterLastWrites() bool {
	select {
	case m.leaving <- struct{}{}:
		defer func() { <-m.leaving }()
		if !m.isShutdown() && m.outbox.hasNewPutAtRisk() {
			m.saveWithoutLeave()
		}
	case <-m.leaveYields:
	case <-m.calls.Closed():
	}
	return m.calls.Close()
}

// saveWithoutLeave takes the first two steps of Leave, which log a loss.
func (m *Memberlist) saveWithoutLeave() {
	ctx, cancel := context.WithTimeout(context.Background(), shutdownTimeout)
	defer cancel()
	isHeir, end := m.syncer.BeginLeave()
	defer end()
	m.saveLastWrites(ctx, isHeir)
}

// yieldToShutdown lets Shutdown interrupt Leave after a delay, until stop is called.
func (m *Memberlist) yieldToShutdown(delay time.Duration) (stop func()) {
	stopped := make(chan struct{})
	timer := time.AfterFunc(delay, func() {
		select {
		case m.leaveYields <- struct{}{}:
		case <-stopped:
		}
	})
	return func() {
		timer.Stop()
		close(stopped)
	}
}
