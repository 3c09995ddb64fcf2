package stream

// order says which waiter goes first in a full window.
type order int

const (
	// fifo admits the oldest waiter, so that no worker of a pool starves.
	fifo order = iota
	// adaptiveLIFO is fifo until a turn is wasted: a call has waited, and its context
	// is canceled in flight. That also costs a connection, and under overload it
	// would happen to each call. So a wasted turn gives a few turns to the newest
	// waiters. This does not suit long messages: each of their turns takes so long
	// that the oldest would waste theirs, too.
	adaptiveLIFO
)

// lifoShare is the part of a window that one wasted turn gives to the newest
// waiters. That is 27 messages: enough to outweigh the waste, but hardly a delay
// for the others.
const lifoShare = 32

// A waiter is a call of windows.acquire that waits.
type waiter struct {
	units    int
	admitted chan struct{} // closed when the units count as in flight
	gaveUp   bool
}

// waitQueue holds the waiters of one window.
type waitQueue struct {
	waiters   []*waiter // the oldest first
	lifoUnits int       // so many units go to the newest waiters; 0 if none waits
}

func (q *waitQueue) push(w *waiter) { q.waiters = append(q.waiters, w) }

// turnWasted gives turns to the newest waiters. They get at most one window, so
// that the oldest do not starve after a pause of the receiver.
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
