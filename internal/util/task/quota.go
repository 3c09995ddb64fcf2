package task

import "sync/atomic"

// Quota limits the number of units that several tasks hold together. A unit is
// a byte, or an item such as a message. All methods are safe for concurrent
// use.
type Quota struct {
	Limit int64 // must not be changed after the first use
	held  atomic.Int64
}

// Take reserves n units and returns true. If this would exceed the limit, it
// reserves nothing and returns false. If force is set, it ignores the limit.
func (q *Quota) Take(n int, force bool) bool {
	if force {
		q.held.Add(int64(n))
		return true
	}
	return q.TakeWithin(n, q.Limit)
}

// TakeWithin is Take with a lower limit, and without force.
func (q *Quota) TakeWithin(n int, limit int64) bool {
	for { // a refused request must not count, or it could cause the refusal of another
		held := q.held.Load()
		if held+int64(n) > limit {
			return false
		}
		if q.held.CompareAndSwap(held, held+int64(n)) {
			return true
		}
	}
}

// TakeOrFirst reserves n units like Take, but ignores the limit if nothing is
// reserved. So an item that is larger than the limit can also be processed.
func (q *Quota) TakeOrFirst(n int) bool { return q.Take(n, q.held.Load() == 0) }

// Release releases n reserved units.
func (q *Quota) Release(n int) { q.held.Add(int64(-n)) }

// Held returns the number of reserved units.
func (q *Quota) Held() int64 { return q.held.Load() }
