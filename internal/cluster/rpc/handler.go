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
	// handler. It is half the usual time of a call.
	maxPatience = 5 * time.Second
	// olderPatience applies to the requests of earlier versions. These do not say
	// how long their calls last, but are repeated.
	olderPatience = time.Second
	// maxTrial is the longest time for which a request waits before its prospects
	// are judged. So the callers of an overloaded member learn that soon.
	maxTrial = time.Second
	// maxWaitingBytes limits the memory of the requests that wait for one handler.
	// Those in progress can hold as much. Each counts waitingOverhead more than its
	// length, for its goroutine.
	maxWaitingBytes = 256 * MaxValue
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
	finished     atomic.Int64  // requests that have had a place
	staying      atomic.Int64  // requests that still wait after their trial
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

// patience returns how long the request of a call may wait for a place: half
// of its time, so that an overloaded member does not work only for callers that
// have given up.
func patience(ctx context.Context) time.Duration {
	deadline, ok := ctx.Deadline()
	if !ok {
		return maxPatience
	}
	return max(0, min(time.Until(deadline)/2, maxPatience))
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
// it has none in time, or when ctx is done.
//
// The first part of the wait is a trial that shows the pace of the handler. The
// request stays only if, at this pace, its turn comes within half of the time
// that is left. So a burst is served, and an overload is reported early.
func (h *handler) await(ctx context.Context, patience time.Duration) bool {
	ctx, giveUp := context.WithTimeout(ctx, patience)
	defer giveUp()
	trial, before := min(patience/2, maxTrial), h.finished.Load()
	verdict := time.AfterFunc(trial, func() {
		position, served := time.Duration(h.staying.Add(1)), time.Duration(h.finished.Load()-before)
		if served == 0 || position*trial/served > (patience-trial)/2 {
			giveUp()
		}
	})
	defer func() {
		if !verdict.Stop() {
			h.staying.Add(-1)
		}
	}()
	select {
	case h.places <- struct{}{}:
		return true
	case <-ctx.Done():
		return false
	}
}

// awaitWith is await for a request of another member, whose memory is limited.
func (h *handler) awaitWith(ctx context.Context, r *request) bool {
	size := int64(r.length) + waitingOverhead
	defer h.waitingBytes.Add(-size)
	return h.waitingBytes.Add(size) <= maxWaitingBytes && h.await(ctx, r.patience)
}

// leave frees a place.
func (h *handler) leave() {
	h.finished.Add(1)
	<-h.places
}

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
