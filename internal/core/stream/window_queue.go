package stream

// lifoShare is the part of a window that one wasted turn gives to the newest
// waiters: 27 messages, so that little is wasted, but only 2 MiB, so that long
// messages hardly wait longer.
const lifoShare = 32

// A waiter is a call of windows.acquire that waits.
type waiter struct {
	units    int
	admitted chan struct{} // closed when the units count as in flight
	gaveUp   bool
}

// waitQueue decides whose turn it is in a full window. The oldest waiter goes
// first, so that no worker of a pool starves.
//
// Under overload, each call would then begin just before its context is canceled,
// fail, and lose a connection. So each turn that is wasted in this way gives a few
// turns to the newest waiters (adaptive LIFO).
type waitQueue struct {
	waiters   []*waiter // the oldest first
	lifoUnits int       // so many units go to the newest waiters; 0 if none waits
}

func (q *waitQueue) push(w *waiter) { q.waiters = append(q.waiters, w) }

// turnWasted records that a waiter's context was canceled after its admission. The
// newest get at most one window, or the oldest would fail in turn, without end.
func (q *waitQueue) turnWasted(windowSize int) {
	q.lifoUnits = min(q.lifoUnits+windowSize/lifoShare, windowSize)
}

// pop removes the waiter whose turn it is. It returns nil if there is none, or
// if that one needs more units than there is room for.
func (q *waitQueue) pop(room int) *waiter {
	q.trim()
	if len(q.waiters) == 0 {
		q.lifoUnits = 0
		return nil
	}
	w, rest := q.waiters[0], q.waiters[1:]
	if last := len(q.waiters) - 1; q.lifoUnits > 0 {
		w, rest = q.waiters[last], q.waiters[:last]
	}
	if w.units > room {
		return nil
	}
	q.waiters, q.lifoUnits = rest, max(q.lifoUnits-w.units, 0)
	return w
}

// trim removes the waiters at both ends that have given up.
func (q *waitQueue) trim() {
	for len(q.waiters) > 0 && q.waiters[0].gaveUp {
		q.waiters = q.waiters[1:]
	}
	for len(q.waiters) > 0 && q.waiters[len(q.waiters)-1].gaveUp {
		q.waiters = q.waiters[:len(q.waiters)-1]
	}
}
