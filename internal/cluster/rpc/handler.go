package rpc

import (
	"context"
	"fmt"
	"log/slog"
	"runtime/debug"
)

// HandlerFunc handles a request of the member from.
type HandlerFunc func(ctx context.Context, from string, request []byte) (response []byte, err error)

// handler is the registered handler of a query.
type handler struct {
	query  string
	f      HandlerFunc
	places places
}

// Handle registers the handler of a query, which then handles up to limit
// requests at once. It returns false if the query has a handler already.
func (e *Endpoint) Handle(query string, limit int, f HandlerFunc) bool {
	e.mu.Lock()
	defer e.mu.Unlock()
	if e.handlers[query] != nil {
		return false
	}
	e.handlers[query] = &handler{query: query, f: f, places: places{limit: limit}}
	return true
}

// run calls a handler. The response has statusError if the handler fails or
// panics, or if its value is too large.
func (e *Endpoint) run(ctx context.Context, h *handler, from string, r *request) (res response) {
	defer func() {
		if p := recover(); p != nil {
			res = response{status: statusError, value: []byte("the handler panicked")}
			e.opts.Log.Warn("panic "+h.query, "a query handler panicked", slog.String("query", h.query),
				slog.String("panic", fmt.Sprint(p)), slog.String("stack", string(debug.Stack())))
		}
	}()
	if len(r.headers) > 0 {
		ctx = e.opts.Extract(ctx, r.headers.decode())
	}
	out, err := h.f(ctx, from, r.value)
	if err == nil && len(out) > MaxValue {
		err = fmt.Errorf("the response is too large: it has %d bytes, and the maximum is %d", len(out), MaxValue)
	}
	if err != nil {
		return response{status: statusError, value: []byte(err.Error()), errorNames: e.opts.ErrorNames(err)}
	}
	return response{status: statusOK, value: out}
}
