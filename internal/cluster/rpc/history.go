package rpc

import (
	"container/list"
	"sync/atomic"
	"time"

	"github.com/memberlist/memberlist/internal/cluster/link"
)

const (
	// RequestTTL is the least time for which the receiver remembers a request
	// after its latest copy or its response, and how long its handler's context
	// lasts. It is three times the usual timeout of a call.
	RequestTTL = 30 * time.Second
	// minRetryWindow applies if the receiver does not know the timeout. The rest
	// of RequestTTL is for the last copy or a reminder to arrive.
	minRetryWindow = RequestTTL / 2
	// maxTransit is the longest time that a stream works on one message, with
	// the usual TCPTimeout.
	maxTransit = 5 * time.Minute
	// maxRetryWindow keeps calls with huge timeouts from filling a history.
	maxRetryWindow = 10 * time.Minute
	// maxRequests limits the memory of a history to about 80 MB. When it is
	// reached, new requests are dropped.
	maxRequests = 1 << 18
	// lastingRequests is the number of requests that a history remembers beyond
	// RequestTTL, in about 2 MB. A copy of a request can wait for any time, for
	// example in the socket buffer of a process that has stalled. It can run
	// twice if more requests than these have pushed it out meanwhile.
	lastingRequests = 8192
	// maxResponseBytes limits the memory of the responses that may have been
	// lost: 16 of the longest. Above it, the oldest ones are discarded. Their
	// requests are still remembered, so that no handler runs twice.
	maxResponseBytes = 16 * MaxValue
)

// retryWindow returns for how long the caller may send a request that has this
// timeout. The receiver must remember it until the last copy has arrived.
func retryWindow(timeout time.Duration) time.Duration {
	return min(max(timeout, minRetryWindow), maxRetryWindow)
}

// history remembers the requests of other members. The zero value is empty.
type history struct {
	lasting       int // so many records do not expire
	records       map[key]*record
	byUse         list.List // of *record, in the order of usedAt
	answered      list.List // of the *record that have a response, the oldest first
	responseBytes int       // total size of these responses
	receivedAt    time.Time // of the latest request, even if it was a copy
	keepUntil     time.Time // no record expires before
}

// key identifies a slot of a process.
type key struct {
	from   string
	caller uint64 // its process
	slot   uint32
}

func keyOf(id messageID, r *request) key { return key{id.from, r.caller, r.slot} }

// record is the latest request with a key. Endpoint.mu guards the fields that
// change and are not atomic.
type record struct {
	key        key
	number     uint64
	acceptedAt time.Time
	timeout    time.Duration // of the call, or 0 if it is not known
	usedAt     time.Time
	sentAt     time.Time // when the link last had the response
	need       link.Need // of the first response

	// At most one of these is not nil. Both are nil before the response, and
	// after it has arrived or was discarded.
	sending  []byte // the response, while the link has it
	response []byte // the response, while it may have been lost

	isRunning   atomic.Bool // the request waits for its handler or is handled, so it does not expire
	isForgotten atomic.Bool // it has expired, or a later call has its slot
	isCanceled  atomic.Bool // its caller has said so, or is gone

	inByUse, inAnswered *list.Element
}

// isAbandoned reports whether the caller is known to have given up.
func (r *record) isAbandoned(now time.Time) bool {
	hasTimedOut := r.timeout > 0 && now.Sub(r.acceptedAt) > r.timeout
	return hasTimedOut || r.isCanceled.Load() || r.isForgotten.Load()
}

// isNeeded reports whether the request is in progress, or a copy may still
// arrive.
func (r *record) isNeeded(now time.Time) bool {
	return now.Sub(r.acceptedAt) <= retryWindow(r.timeout)+maxTransit || r.isRunning.Load()
}

// find is called for each request that is received. It returns nil if its key is
// new.
func (h *history) find(now time.Time, k key) *record {
	// After a long pause, the process may have been suspended. Copies of
	// earlier requests may then still wait in the buffers of the operating
	// system.
	if now.Sub(h.receivedAt) > minRetryWindow {
		h.keepUntil = now.Add(maxBackoff)
	}
	h.receivedAt = now
	r := h.records[k]
	if r != nil {
		h.touch(now, r)
	}
	return r
}

// add remembers a new request in place of the previous one with its key. It
// returns nil if there is no room.
func (h *history) add(now time.Time, k key, number uint64) *record {
	if previous := h.records[k]; previous != nil {
		h.remove(previous)
	}
	h.expire(now)
	if len(h.records) >= maxRequests {
		return nil
	}
	if h.records == nil {
		h.records = make(map[key]*record)
	}
	r := &record{key: k, number: number, acceptedAt: now, usedAt: now}
	r.isRunning.Store(true)
	r.inByUse = h.byUse.PushBack(r)
	h.records[k] = r
	return r
}

// touch postpones the expiry of a record.
func (h *history) touch(now time.Time, r *record) {
	if !r.isForgotten.Load() {
		r.usedAt = now
		h.byUse.MoveToBack(r.inByUse)
	}
}

// expire forgets the requests that were not used for RequestTTL, except for the
// latest h.lasting ones, and those that are needed.
func (h *history) expire(now time.Time) {
	for h.byUse.Len() > h.lasting && !now.Before(h.keepUntil) {
		switch oldest := h.byUse.Front().Value.(*record); {
		case now.Sub(oldest.usedAt) <= RequestTTL:
			return
		case oldest.isNeeded(now):
			h.touch(now, oldest)
		default:
			h.remove(oldest)
		}
	}
}

// abandon records that a caller is gone.
func (h *history) abandon(caller string) {
	for k, r := range h.records {
		if k.from == caller {
			r.isCanceled.Store(true)
		}
	}
}

// remove forgets a request that is remembered.
func (h *history) remove(r *record) {
	r.isForgotten.Store(true)
	h.takeResponse(r)
	h.byUse.Remove(r.inByUse)
	delete(h.records, r.key)
}

// keepResponse stores the response to a request, unless that is forgotten.
func (h *history) keepResponse(r *record, msg []byte) {
	if r.isForgotten.Load() {
		return
	}
	r.response, r.inAnswered = msg, h.answered.PushBack(r)
	h.responseBytes += len(msg)
	for h.responseBytes > maxResponseBytes {
		h.takeResponse(h.answered.Front().Value.(*record))
	}
}

// takeResponse removes the response of a record, and returns it. It may be nil.
func (h *history) takeResponse(r *record) []byte {
	msg := r.response
	if msg != nil {
		h.responseBytes -= len(msg)
		h.answered.Remove(r.inAnswered)
		r.response, r.inAnswered = nil, nil
	}
	return msg
}
