package rpc

import (
	"time"

	"github.com/memberlist/memberlist/internal/recent"
)

const (
	// RequestTTL is how long the receiver remembers a request and its response,
	// and how long the context of its handler lasts. It is three times the
	// usual timeout of a call.
	RequestTTL = 30 * time.Second
	// maxRequests limits the memory of the history to about 40 MB. When it is
	// reached, new requests are dropped.
	maxRequests = 1 << 18
	// maxResponseBytes limits the memory of the responses: 16 of the longest.
	// Above it, the oldest ones are discarded. Their requests are still
	// remembered, so that no handler runs twice.
	maxResponseBytes = 16 * MaxValue
)

// history remembers the requests of other members. The zero value is empty.
type history struct {
	records       recent.Map[messageID, *record]
	answered      []*record // in the order of their responses; some may have expired
	responseBytes int       // total size of the responses
	receivedAt    time.Time // of the latest request, even if it was a copy
	keepUntil     time.Time // no record expires before
}

// record is a request for which the handler was called.
type record struct {
	receivedAt time.Time // zero when it has expired
	response   []byte    // nil while the handler runs, and after it was discarded
	isSending  bool      // the response is on a stream
}

// find is called for each request that is received. It returns nil if the
// request is new.
func (h *history) find(now time.Time, id messageID) *record {
	// After a long pause, the process may have been suspended. Copies of
	// earlier requests may then still wait in the buffers of the operating
	// system.
	if now.Sub(h.receivedAt) > repeatFor {
		h.keepUntil = now.Add(streamRetry)
	}
	h.receivedAt = now
	r, _ := h.records.Get(id)
	return r
}

// add remembers a new request. It returns nil if there is no room.
func (h *history) add(now time.Time, id messageID) *record {
	h.expire(now)
	if h.records.Len() >= maxRequests {
		return nil
	}
	r := &record{receivedAt: now}
	h.records.Add(id, r, maxRequests)
	return r
}

// expire forgets the requests that are older than RequestTTL.
func (h *history) expire(now time.Time) {
	for h.records.Len() > 0 && !now.Before(h.keepUntil) {
		_, oldest := h.records.Oldest()
		if now.Sub(oldest.receivedAt) <= RequestTTL {
			return
		}
		h.discardResponse(oldest)
		oldest.receivedAt = time.Time{}
		h.records.RemoveOldest()
	}
}

// keepResponse stores the response to a request, unless that has expired.
func (h *history) keepResponse(r *record, msg []byte) {
	if r.receivedAt.IsZero() {
		return
	}
	r.response = msg
	h.responseBytes += len(msg)
	h.answered = append(h.answered, r)
	for h.responseBytes > maxResponseBytes || h.answered[0].receivedAt.IsZero() {
		h.discardResponse(h.answered[0])
		h.answered[0] = nil
		h.answered = h.answered[1:]
	}
}

func (h *history) discardResponse(r *record) {
	h.responseBytes -= len(r.response)
	r.response = nil
}
