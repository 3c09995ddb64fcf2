package rpc

// This file has the rules for members of earlier releases.
//
// Before protocol.Slots, each request has a record of its own, and there is
// neither statusBusy nor statusUnknown. Before protocol.CallContext, a request
// has no timeout.

import (
	"time"

	"github.com/memberlist/memberlist/internal/cluster/link"
)

const (
	// olderPatience is the patience of a request without a slot. Its caller does
	// not say how long it waits, but retries.
	olderPatience = time.Second
	// olderCopyAttempt is the first attempt that sends an acknowledged request
	// again, after a second. The request may be large.
	olderCopyAttempt = 3
)

// retryOlder retries a request without a slot. It takes a whole copy, because
// the member silently drops what it has no place for.
func (s *sender) retryOlder() {
	mayStillRespond := s.delivery == arrived && s.endpoint.opts.Link.PacketsPass(s.member)
	if !mayStillRespond || s.attempt.Number >= olderCopyAttempt {
		s.sendRequest()
	}
}

// answersOlderReminder reports whether a response may be about a reminder
// without a slot. To the member, that is a request for a query with no name.
// Such reminders begin when the retry window ends.
func (c *call) answersOlderReminder(r response) bool {
	return r.status == statusNoHandler && c.isOlder.Load() && time.Since(c.began) >= minRetryWindow
}

// historyOf returns the history of the requests with or without a slot.
func (e *Endpoint) historyOf(hasSlot bool) *history {
	if hasSlot {
		return &e.history
	}
	return &e.olderHistory
}

// acceptOlder is accept for a request without a slot. These fill their history,
// so only those with a handler are remembered. e.mu is held.
func (e *Endpoint) acceptOlder(now time.Time, id messageID, r *request) {
	if e.handlers[r.query] == nil {
		go e.refuse(id, r.answer, response{status: statusNoHandler})
		return
	}
	e.accept(now, id, r)
}

// dropOlder forgets a request without a slot that got no place, so that its
// caller's next copy counts as new.
func (e *Endpoint) dropOlder(rec *record) {
	e.mu.Lock()
	defer e.mu.Unlock()
	e.olderHistory.remove(rec)
}

// olderNeed returns the need of the first response to a request without a slot.
// If it is late, the caller may have stopped retrying.
func olderNeed(rec *record) link.Need {
	if time.Since(rec.acceptedAt) > maxBackoff {
		return link.Repeated
	}
	return link.Cheap
}

// olderTransit returns how long this member may take to read a request: the
// usual TCPTimeout, and the extra time of package stream. With maxTransit, short
// requests without a slot would fill their history at a tenth of the rate.
func olderTransit(length int) time.Duration {
	const timeout, bytesPerSecond = 10 * time.Second, 4 << 10
	return timeout + time.Duration(length/bytesPerSecond)*time.Second
}

// olderTimeout returns an upper bound for the timeout of a request that has
// none, or 0. A patience below the maximum is half the timeout, rounded down.
func olderTimeout(r *request) time.Duration {
	if !r.hasSlot || r.patience >= maxPatience {
		return 0
	}
	return 2 * (r.patience + time.Millisecond)
}
