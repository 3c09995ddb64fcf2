package task

import (
	"sync/atomic"
	"time"
)

// A Watchdog notices calls of a function that do not return. A call needs no
// timer, lock or clock: it is only counted, in the current of two generations.
// Check switches generations whenever the previous one has ended. The zero value is
// ready for use.
type Watchdog struct {
	running  [2]atomic.Int32 // number of calls of each generation that have not returned
	current  atomic.Int32    // the generation of new calls
	switched time.Time       // all calls of the other generation have begun before
}

// A Call is a call that a Watchdog watches.
type Call struct{ running *atomic.Int32 }

// Begin is called before the function. It is safe for concurrent use.
func (w *Watchdog) Begin() Call {
	c := Call{&w.running[w.current.Load()]}
	c.running.Add(1)
	return c
}

// End is called after the function.
func (c Call) End() { c.running.Add(-1) }

// Check returns a lower bound for the age of the oldest call that has not
// returned. One goroutine calls it periodically. While one call blocks, those that
// begin later count only from its end.
func (w *Watchdog) Check(now time.Time) time.Duration {
	previous := 1 - w.current.Load()
	if w.running[previous].Load() > 0 {
		return now.Sub(w.switched)
	}
	w.current.Store(previous)
	w.switched = now
	return 0
}
