package sim

import "time"

// event is something that happens at a certain time, for example the arrival of
// a packet or a timer.
type event interface {
	run(s *Sim)
}

// queuedEvent is one entry of the event queue. Entries are values, so the queue
// does not allocate.
type queuedEvent struct {
	at    time.Duration // when the event runs, since the start of the simulation
	tie   uint64        // sequence number: events with the same time run in the order in which they were added
	event event
}

// before reports whether e runs before o.
func (e *queuedEvent) before(o *queuedEvent) bool {
	return e.at < o.at || e.at == o.at && e.tie < o.tie
}

// eventQueue contains all future events. It is a heap in which each node has
// four children. Such a heap is half as deep as a binary one and touches less
// memory.
type eventQueue struct {
	heap []queuedEvent
	ties uint64 // number of events added so far
}

// children is the number of children per node of the heap.
const children = 4

// add adds an event.
func (a *eventQueue) add(at time.Duration, what event) {
	a.ties++
	e := queuedEvent{at: at, tie: a.ties, event: what}
	i := len(a.heap)
	a.heap = append(a.heap, e)
	for i > 0 {
		parent := (i - 1) / children
		if !e.before(&a.heap[parent]) {
			break
		}
		a.heap[i] = a.heap[parent]
		i = parent
	}
	a.heap[i] = e
}

// next returns the time of the next event. ok is false if there is none.
func (a *eventQueue) next() (at time.Duration, ok bool) {
	if len(a.heap) == 0 {
		return 0, false
	}
	return a.heap[0].at, true
}

// pop removes the next event.
func (a *eventQueue) pop() queuedEvent {
	first := a.heap[0]
	last := len(a.heap) - 1
	e := a.heap[last]
	a.heap[last] = queuedEvent{}
	a.heap = a.heap[:last]
	if last > 0 {
		a.siftDown(e)
	}
	return first
}

// siftDown inserts e into the heap after the first entry was removed. It moves
// earlier events up until it finds the place of e.
func (a *eventQueue) siftDown(e queuedEvent) {
	i := 0
	for {
		first, end := children*i+1, min(children*i+children+1, len(a.heap)) // the children of i
		if first >= end {
			break
		}
		earliest := first
		for c := first + 1; c < end; c++ {
			if a.heap[c].before(&a.heap[earliest]) {
				earliest = c
			}
		}
		if !a.heap[earliest].before(&e) {
			break
		}
		a.heap[i] = a.heap[earliest]
		i = earliest
	}
	a.heap[i] = e
}
