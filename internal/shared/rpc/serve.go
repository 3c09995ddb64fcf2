package rpc

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"runtime/debug"
	"strings"
	"time"
)

// maxErrorText is the length of the longest text of an error in a response.
// Such a response still fits into a packet.
const maxErrorText = 1024

// HandlerFunc handles a request of the member from.
type HandlerFunc func(ctx context.Context, from string, request []byte) (response []byte, err error)

// handler is the registered handler of a query.
type handler struct {
	query   string
	f       HandlerFunc
	limit   int
	running int // calls of f that have not returned, at most limit; guarded by Endpoint.mu
}

// Handle registers the handler of a query, which then handles up to limit
// requests at once. It returns false if the query has a handler already.
func (e *Endpoint) Handle(query string, limit int, f HandlerFunc) bool {
	e.mu.Lock()
	defer e.mu.Unlock()
	if e.handlers[query] != nil {
		return false
	}
	e.handlers[query] = &handler{query: query, f: f, limit: limit}
	return true
}

// receiveRequest starts the handler of a new request. The response to a copy
// goes over a stream, because the first one may have been lost in a packet.
func (e *Endpoint) receiveRequest(id messageID, r request) {
	if !r.anyProcess && r.process != e.opts.Process {
		self := successor{e.opts.Process, e.opts.Uptime()}
		e.refuse(id, response{statusRestarted, self.encode()})
		return
	}
	e.mu.Lock()
	defer e.mu.Unlock()
	known, h := e.history.find(time.Now(), id), e.handlers[r.query]
	switch {
	case known != nil && known.response != nil:
		e.streamResponse(id.from, known, known.response)
	case known != nil:
	case h == nil:
		e.refuse(id, response{status: statusNoHandler})
	case !e.startHandler(h, id, r.value):
		e.opts.Dropped() // the caller repeats the request
	}
}

// refuse answers a request without a handler. It does not wait for the network.
func (e *Endpoint) refuse(id messageID, r response) {
	go e.opts.Network.Send(id.from, e.encodeResponse(id, r))
}

func (e *Endpoint) encodeResponse(to messageID, r response) []byte {
	return r.append(header{kindResponse, messageID{e.opts.Self, to.number}}.append(nil))
}

// startHandler handles a new request on a goroutine of its own. It returns
// false if there is no room. e.mu is held.
func (e *Endpoint) startHandler(h *handler, id messageID, value []byte) bool {
	if h.running >= h.limit {
		return false
	}
	rec := e.history.add(time.Now(), id)
	if rec == nil {
		return false
	}
	h.running++
	go e.serve(h, id, rec, value)
	return true
}

// serve runs the handler of a request, and sends its response.
func (e *Endpoint) serve(h *handler, id messageID, rec *record, value []byte) {
	defer e.endHandler(h) // also if the handler calls runtime.Goexit
	ctx, cancel := context.WithTimeout(e.opts.Closing, RequestTTL)
	defer cancel()
	out, err := e.run(ctx, h, id.from, value)
	r := response{statusOK, out}
	if err != nil {
		text := err.Error()
		text = strings.ToValidUTF8(text[:min(len(text), maxErrorText)], "")
		r = response{statusError, []byte(text)}
	}
	msg := e.encodeResponse(id, r)
	e.mu.Lock()
	e.history.keepResponse(rec, msg)
	takesPacket := e.opts.TakesPacket(msg, false)
	if !takesPacket {
		e.streamResponse(id.from, rec, msg)
	}
	e.mu.Unlock()
	if takesPacket {
		e.opts.Network.Send(id.from, msg)
	}
}

// streamResponse sends a response over a stream of its own, unless it is on its
// way already. e.mu is held.
func (e *Endpoint) streamResponse(to string, rec *record, msg []byte) {
	if rec.isSending {
		return
	}
	rec.isSending = true
	go func() {
		_ = e.opts.Network.Stream(e.opts.Closing, to, msg) // the caller repeats its request
		e.mu.Lock()
		defer e.mu.Unlock()
		rec.isSending = false
	}()
}

// endHandler records that a call of a handler has returned.
func (e *Endpoint) endHandler(h *handler) {
	e.mu.Lock()
	defer e.mu.Unlock()
	h.running--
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
