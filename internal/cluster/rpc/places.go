package rpc

// This file has the rule for overload. A request that finds no free place
// queues for its patience. For each request in the queue, one handler whose
// caller has given up is canceled, the oldest first.

import (
	"container/list"
	"context"
	"sync"
	"time"
)

const (
	// maxPatience is the longest time that a request waits for a place. It is
	// half the usual timeout of a call.
	maxPatience = 5 * time.Second
	// maxWaitingBytes limits the memory of the requests that wait for one
	// handler. Those in progress can hold as much. Each counts waitingOverhead
	// more than its length, for its goroutine.
	maxWaitingBytes = 256 * MaxValue
	waitingOverhead = 4 << 10
	// reclaimInterval is how often the queue looks for abandoned handlers again.
	// A canceled handler has this long to return before the next one is
	// canceled. It is short against the timeout of a call.
	reclaimInterval = 20 * time.Millisecond
)

// patience returns how long a request may wait for a place: half of its call's
// timeout, which leaves the other half to the handler.
func patience(timeout time.Duration) time.Duration { return min(timeout/2, maxPatience) }

// ticket is a request's claim to a place. places.mu guards the last group of
// fields.
type ticket struct {
	size    int           // memory of the request while it waits
	timeout time.Duration // of the call, or 0 if it is not known
	record  *record       // nil if this member calls itself

	since   time.Time     // when it joined the queue, and then when it got its place
	granted chan struct{} // closed when it leaves the queue with a place; nil if it never queued
	cancel  func()        // cancels the handler's context
	element *list.Element // in places.waiting or places.cancelable, or nil
}

func (t *ticket) hasQueued() bool { return t.granted != nil }

// places limits the requests that a handler has in progress. It is safe for
// concurrent use.
type places struct {
	limit int

	mu           sync.Mutex
	used         int       // equals limit while requests wait
	waiting      list.List // of *ticket, the oldest first
	waitingBytes int       // the sum of their sizes
	cancelable   list.List // of *ticket: running and not canceled, the oldest first
	hasTimer     bool      // reclaimAgain will be called; true while requests wait
	allAreWanted bool      // no abandoned handler was left earlier in this interval
}

// enter takes a place, or else joins the queue. It returns false if that is
// full. Otherwise await must follow.
func (p *places) enter(t *ticket) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	t.since = time.Now()
	switch {
	case p.used < p.limit:
		p.used++
		return true
	case p.waitingBytes+t.size > maxWaitingBytes:
		return false
	}
	t.granted, t.element = make(chan struct{}), p.waiting.PushBack(t)
	p.waitingBytes += t.size
	p.reclaim(1)
	return true
}

// await reports whether a ticket gets a place within patience, and before ctx
// is done. If so, leave must follow.
func (p *places) await(ctx context.Context, t *ticket, patience time.Duration) bool {
	if !t.hasQueued() {
		return true
	}
	select {
	case <-t.granted:
	case <-time.After(patience):
	case <-ctx.Done():
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	if t.element == nil {
		return true
	}
	p.dequeue(t)
	return false
}

// allowCancel lets the queue cancel the handler that has a ticket's place. The
// ticket must have a record.
func (p *places) allowCancel(t *ticket, cancel func()) {
	p.mu.Lock()
	defer p.mu.Unlock()
	t.cancel, t.element = cancel, p.cancelable.PushBack(t)
}

// leave passes a ticket's place to a request in the queue, or frees it.
func (p *places) leave(t *ticket) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if t.element != nil {
		p.cancelable.Remove(t.element)
	}
	if p.waiting.Len() == 0 {
		p.used--
		return
	}
	next := p.next(time.Since(t.since))
	next.since = time.Now()
	p.dequeue(next)
	close(next.granted)
}

// next returns the oldest request in the queue. If that would time out in a
// handler that takes this long, it returns the newest: otherwise a lasting
// overload could make every response late. p.mu is held.
func (p *places) next(work time.Duration) *ticket {
	oldest := p.waiting.Front().Value.(*ticket)
	if oldest.timeout > 0 && time.Since(oldest.since)+work >= oldest.timeout {
		return p.waiting.Back().Value.(*ticket)
	}
	return oldest
}

// dequeue removes a ticket from the queue. p.mu is held.
func (p *places) dequeue(t *ticket) {
	p.waiting.Remove(t.element)
	p.waitingBytes -= t.size
	t.element = nil
}

// reclaim cancels up to count abandoned handlers. p.mu is held.
func (p *places) reclaim(count int) {
	if !p.hasTimer {
		p.hasTimer = true
		time.AfterFunc(reclaimInterval, p.reclaimAgain)
	}
	if p.allAreWanted { // an overloaded member must not search for each request
		return
	}
	now := time.Now()
	for next := p.cancelable.Front(); next != nil && count > 0; {
		t := next.Value.(*ticket)
		next = next.Next()
		if t.record.isAbandoned(now) {
			p.cancelable.Remove(t.element)
			t.element = nil
			t.cancel()
			count--
		}
	}
	p.allAreWanted = count > 0
}

// reclaimAgain reclaims places for the requests that still wait.
func (p *places) reclaimAgain() {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.hasTimer, p.allAreWanted = false, false
	if count := p.waiting.Len(); count > 0 {
		p.reclaim(count)
	}
}
