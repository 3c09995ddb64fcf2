package stream

import "time"

// A waiter is a call of windows.acquire that waits.
type waiter struct {
	units    int
	due      time.Time     // the deadline of its context, or zero
	admitted chan struct{} // closed when the units count as in flight
	gaveUp   bool
}

// waitQueue decides whose turn it is in a full window. The oldest waiter goes
// first, so that no worker of a pool starves.
//
// Under lasting overload, each call would then begin just before its deadline,
// fail, and lose a connection. So once a call has timed out in flight, the queue
// skips waiters that have less time left than the latest call needed. They still
// get a turn if calls become faster, or if nobody else waits.
type waitQueue struct {
	waiters []*waiter // the oldest first
	skipped []*waiter // a stack: the newest, which has the best chance, is last
	// cutoff is the expected end of the next call. It is zero unless a call has
	// timed out in flight since the queue was last empty.
	cutoff time.Time
}

func (q *waitQueue) push(w *waiter) { q.waiters = append(q.waiters, w) }

// callEnded learns from an admitted call how much time the next one needs.
func (q *waitQueue) callEnded(now, begun, due time.Time) {
	switch took := now.Sub(begun); {
	case isDue(due, now):
		q.cutoff = now.Add(2 * took) // the next call also needs a round trip to connect
	case !q.cutoff.IsZero():
		q.cutoff = now.Add(took)
	}
}

// pop removes the waiter whose turn it is. It returns nil if there is none, or
// if that one needs more units than there is room for.
func (q *waitQueue) pop(room int) (w *waiter) {
	q.skip()
	switch top := len(q.skipped) - 1; {
	case top >= 0 && (q.hasTime(q.skipped[top]) || len(q.waiters) == 0):
		if q.skipped[top].units <= room {
			w, q.skipped = q.skipped[top], q.skipped[:top]
		}
	case len(q.waiters) > 0:
		if q.waiters[0].units <= room {
			w, q.waiters = q.waiters[0], q.waiters[1:]
		}
	default:
		*q = waitQueue{}
	}
	return w
}

// skip advances to the first waiter that has time, and forgets those that have
// given up.
func (q *waitQueue) skip() {
	for len(q.waiters) > 0 && !q.hasTime(q.waiters[0]) {
		q.skipped, q.waiters = append(q.skipped, q.waiters[0]), q.waiters[1:]
	}
	for len(q.skipped) > 0 && q.skipped[0].gaveUp {
		q.skipped = q.skipped[1:]
	}
	for len(q.skipped) > 0 && q.skipped[len(q.skipped)-1].gaveUp {
		q.skipped = q.skipped[:len(q.skipped)-1]
	}
}

func (q *waitQueue) hasTime(w *waiter) bool { return !w.gaveUp && !isDue(w.due, q.cutoff) }

// isDue reports whether a deadline has passed at time t. Zero means no deadline.
func isDue(deadline, t time.Time) bool { return !deadline.IsZero() && !deadline.After(t) }
