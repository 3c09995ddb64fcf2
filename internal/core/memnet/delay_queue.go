package memnet

import (
	"container/heap"
	"net"
	"time"
)

// datagram is a datagram that has been sent.
type datagram struct {
	b       []byte
	from    net.Addr
	arrival time.Time
	seq     uint64 // orders datagrams with the same time of arrival
}

// delayQueue holds the datagrams in transit to one node. It is not safe for
// concurrent use.
type delayQueue struct {
	deliver   func()      // called by the timer
	datagrams arrivalHeap // the first to arrive is at index 0
	count     uint64      // number of datagrams added so far
	timer     *time.Timer // fires when the first datagram arrives
}

// add adds a datagram.
func (q *delayQueue) add(d datagram) {
	q.count++
	d.seq = q.count
	heap.Push(&q.datagrams, d)
	if q.datagrams[0].seq == d.seq { // d is the first to arrive
		q.setTimer()
	}
}

// next removes and returns the first datagram if it has arrived. Otherwise it
// returns false and sets the timer.
func (q *delayQueue) next() (datagram, bool) {
	if len(q.datagrams) == 0 {
		return datagram{}, false
	}
	if q.datagrams[0].arrival.After(time.Now()) {
		q.setTimer()
		return datagram{}, false
	}
	return heap.Pop(&q.datagrams).(datagram), true
}

// setTimer sets the timer to the arrival of the first datagram.
func (q *delayQueue) setTimer() {
	wait := time.Until(q.datagrams[0].arrival)
	if q.timer == nil {
		q.timer = time.AfterFunc(wait, q.deliver)
		return
	}
	q.timer.Reset(wait)
}

// clear removes all datagrams and stops the timer.
func (q *delayQueue) clear() {
	q.datagrams = nil
	if q.timer != nil {
		q.timer.Stop()
	}
}

// arrivalHeap is a heap of datagrams, ordered by time of arrival. It implements
// heap.Interface.
type arrivalHeap []datagram

// Len implements heap.Interface.
func (h arrivalHeap) Len() int { return len(h) }

// Less implements heap.Interface.
func (h arrivalHeap) Less(i, j int) bool {
	if !h[i].arrival.Equal(h[j].arrival) {
		return h[i].arrival.Before(h[j].arrival)
	}
	return h[i].seq < h[j].seq
}

// Swap implements heap.Interface.
func (h arrivalHeap) Swap(i, j int) { h[i], h[j] = h[j], h[i] }

// Push implements heap.Interface.
func (h *arrivalHeap) Push(x any) { *h = append(*h, x.(datagram)) }

// Pop implements heap.Interface.
func (h *arrivalHeap) Pop() any {
	last := len(*h) - 1
	d := (*h)[last]
	(*h)[last] = datagram{} // releases the memory of the datagram
	*h = (*h)[:last]
	return d
}
