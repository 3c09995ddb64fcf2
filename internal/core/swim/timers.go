package swim

import (
	"container/heap"
	"time"
)

// timer is the time at which its owner is due. It is a field of the owner, so
// that it can be cleared when the owner is dropped. Machine.due lists the owners
// and what they do.
type timer struct {
	owner any
	at    instant
	tie   uint64 // of timers with the same time, the one with the lowest tie fires first
	slot  int    // index in the heap, counted from 1; 0: not set
}

// isSet reports whether the timer is set.
func (t *timer) isSet() bool { return t.slot > 0 }

// timers are all timers that are set.
type timers struct {
	heap timerHeap
	sets uint64 // number of calls of set; each call uses it as the tie of its timer
}

// set sets a timer, or changes its time.
func (ts *timers) set(t *timer, owner any, at instant) {
	ts.sets++
	t.owner, t.at, t.tie = owner, at, ts.sets
	if t.isSet() {
		heap.Fix(&ts.heap, t.slot-1)
	} else {
		heap.Push(&ts.heap, t)
	}
}

// clear clears a timer. It has no effect on one that is not set.
func (ts *timers) clear(t *timer) {
	if t.isSet() {
		heap.Remove(&ts.heap, t.slot-1)
	}
}

// next returns the time of the earliest timer. ok is false if no timer will
// fire: none is set, or all are set to never.
func (ts *timers) next() (at instant, ok bool) {
	if len(ts.heap) == 0 || ts.heap[0].at == never {
		return 0, false
	}
	return ts.heap[0].at, true
}

// pop clears the earliest timer that is due, and returns its owner, or nil.
func (ts *timers) pop(now instant) any {
	if at, ok := ts.next(); !ok || at > now {
		return nil
	}
	owner := ts.heap[0].owner
	ts.clear(ts.heap[0])
	return owner
}

// timerHeap implements heap.Interface. The earliest timer is the first one.
type timerHeap []*timer

func (h timerHeap) Len() int { return len(h) }
func (h timerHeap) Less(i, j int) bool {
	return h[i].at < h[j].at || h[i].at == h[j].at && h[i].tie < h[j].tie
}
func (h timerHeap) Swap(i, j int) {
	h[i], h[j] = h[j], h[i]
	h[i].slot, h[j].slot = i+1, j+1
}

func (h *timerHeap) Push(x any) {
	t := x.(*timer)
	*h = append(*h, t)
	t.slot = len(*h)
}

func (h *timerHeap) Pop() any {
	last := len(*h) - 1
	t := (*h)[last]
	(*h)[last] = nil
	*h = (*h)[:last]
	t.slot, t.owner = 0, nil
	return t
}

// ticker is the timer of a periodic action. Each run schedules the next one a
// full interval later, so runs that were missed are not made up for.
type ticker struct {
	timer
	period time.Duration // 0: disabled
}

// enabled reports whether the action is enabled.
func (t *ticker) enabled() bool { return t.period > 0 }
