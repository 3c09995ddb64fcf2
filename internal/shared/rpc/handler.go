package rpc

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"runtime/debug"
	"sync/atomic"
	"time"
)

const (
	// maxPatience is the longest time that a request waits for a place of its
	// handler. It absorbs a burst, and still tells the callers of an overloaded
	// member soon.
	maxPatience = time.Second
	// patienceShare limits the wait to a quarter of the time of the call. So an
	// overloaded member does not work only for callers that have given up.
	patienceShare = 4
	// maxWaitingBytes limits the memory of the requests that wait for one handler.
	// Each counts waitingOverhead more than its value, for its goroutine.
	maxWaitingBytes = 64 << 20
	waitingOverhead = 4 << 10
)

// HandlerFunc handles a request of the member from.
type HandlerFunc func(ctx context.Context, from string, request []byte) (response []byte, err error)

// handler is the registered handler of a query.
type handler struct {
	query        string
	f            HandlerFunc
	places       chan struct{} // has an element for each request in progress
	waitingBytes atomic.Int64  // of the requests of other members that wait for a place
}

// Handle registers the handler of a query, which then handles up to limit
// requests at once. It returns false if the query has a handler already.
func (e *Endpoint) Handle(query string, limit int, f HandlerFunc) bool {
	e.mu.Lock()
	defer e.mu.Unlock()
	if e.handlers[query] != nil {
		return false
	}
	e.handlers[query] = &handler{query: query, f: f, places: make(chan struct{}, limit)}
	return true
}

// patience returns how long the request of a call may wait for a place.
func patience(ctx context.Context) time.Duration {
	deadline, ok := ctx.Deadline()
	if !ok {
		return maxPatience
	}
	return max(0, min(time.Until(deadline)/patienceShare, maxPatience))
}

// enter takes a place if one is free.
func (h *handler) enter() bool {
	select {
	case h.places <- struct{}{}:
		return true
	default:
		return false
	}
}

// await takes a place after the requests that wait already. It returns false if
// it has none by the deadline, or when ctx is done.
func (h *handler) await(ctx context.Context, deadline time.Time) bool {
	timer := time.NewTimer(time.Until(deadline))
	defer timer.Stop()
	select {
	case h.places <- struct{}{}:
		return true
	case <-timer.C:
	case <-ctx.Done():
	}
	return false
}

// awaitWith is await for a request of another member, whose memory is limited.
func (h *handler) awaitWith(ctx context.Context, deadline time.Time, value []byte) bool {
	size := int64(len(value)) + waitingOverhead
	defer h.waitingBytes.Add(-size)
	return h.waitingBytes.Add(size) <= maxWaitingBytes && h.await(ctx, deadline)
}

// leave frees a place.
func (h *handler) leave() { <-h.places }

// run calls a handler. It returns an error if the handler panics, or if its
// response is too large.
func (e *Endpoint) run(ctx context.Context, h *handler, from string, value []byte) (out []byte, err error) {
	defer func() {
		if p := recover(); p != nil {
			err = errors.New("the handler panicked")
			e.opts.Log.Warn("panic "+h.query, "a query handler panicked", slog.String("query", h.query),
				slog.String("panic", fmt.Sprint(p)), slog.String("stack", string(debug.Stack())))
		}
	}()
	out, err = h.f(ctx, from, value)
	if err == nil && len(out) > MaxValue {
		return nil, fmt.Errorf("the response is too large: it has %d bytes, and the maximum is %d", len(out), MaxValue)
	}
	return out, err
}
