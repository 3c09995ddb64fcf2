package rpc

import (
	"bytes"
	"context"
	"errors"
	"time"
)

const (
	// packetRetry is the time after which a request in a packet is repeated. It
	// is above the round trip between most regions.
	packetRetry = 250 * time.Millisecond
	// streamRetry is the same for a stream, which repairs losses itself.
	streamRetry = 2 * time.Second
	// packetTries is how often a short request is sent in a packet. After that,
	// packets are probably blocked, and it takes a stream.
	packetTries = 3
	// repeatFor is how long a request is repeated. The rest of RequestTTL is
	// for the last copy to arrive: the receiver must not have forgotten the
	// first.
	repeatFor = RequestTTL / 2
)

// The errors of a call, besides a HandlerError and that of its context.
var (
	ErrClosed    = errors.New("this member is closing")
	ErrNoHandler = errors.New("the member has no handler for the query")
	ErrBusy      = errors.New("the handler has its limit of requests") // only from CallSelf
	ErrNoMember  = errors.New("the member was gone before the request was sent")
	ErrGone      = errors.New("the member is gone")
	ErrRestarted = errors.New("the member has restarted")
)

// HasNotRun reports whether an error of a call shows that the handler has not
// run. After ErrNoHandler, a late copy of the request could still reach a
// handler that is registered meanwhile.
func HasNotRun(err error) bool {
	return errors.Is(err, ErrNoHandler) || errors.Is(err, ErrBusy) || errors.Is(err, ErrNoMember)
}

// HandlerError is the text of the error that a handler has returned.
type HandlerError string

// Error implements error.
func (e HandlerError) Error() string { return string(e) }

// call is a request that waits for its response.
type call struct {
	member string
	done   chan result // has room for the only result
}

// result is the response to a call, or the reason why there is none.
type result struct {
	response
	err error
}

// unpack returns what a call with this result returns.
func (r result) unpack() ([]byte, error) {
	switch {
	case r.err != nil:
		return nil, r.err
	case r.status == statusOK:
		return r.value, nil
	case r.status == statusNoHandler:
		return nil, ErrNoHandler
	}
	return nil, HandlerError(r.value)
}

// Call sends a request to a process of another member, and waits for the
// response. If the member has restarted before the call, the new process
// handles the request. value has at most MaxValue bytes.
func (e *Endpoint) Call(ctx context.Context, member string, process uint64, query string, value []byte) ([]byte, error) {
	for {
		begun := time.Now()
		r := e.callProcess(ctx, member, request{query: query, value: value, process: process})
		if r.status != statusRestarted {
			return r.unpack()
		}
		next, ok := decodeSuccessor(r.value)
		if !ok || next.uptime <= time.Since(begun) || next.process == process {
			return nil, ErrRestarted // the previous process may have run the handler
		}
		process = next.process
	}
}

// callProcess sends a request that only one process of a member accepts.
func (e *Endpoint) callProcess(ctx context.Context, member string, r request) result {
	number, c := e.begin(member)
	defer e.forget(number)
	if !e.opts.Network.IsMember(member) { // from now on, MemberGone ends the call
		return result{err: ErrNoMember}
	}
	msg := e.buffers.Get().(*[]byte)
	*msg = r.append(header{kindRequest, messageID{e.opts.Self, number}}.append((*msg)[:0]))
	ended := make(chan struct{})
	defer close(ended)
	sending, abort := context.WithCancel(e.opts.Closing)
	go func() {
		defer abort()
		defer e.buffers.Put(msg)
		if gone := e.sendRepeatedly(sending, ended, member, *msg); gone {
			e.finish(messageID{member, number}, result{err: ErrGone})
		}
	}()
	res := e.wait(ctx, c.done)
	// A response often overtakes the acknowledgement of its request. To abort
	// then would close a connection that the next call can use.
	if res.err != nil {
		abort()
	}
	return res
}

// wait waits for the result of a call.
func (e *Endpoint) wait(ctx context.Context, done <-chan result) result {
	select {
	case res := <-done:
		return res
	case <-e.opts.Closing.Done():
		return result{err: ErrClosed}
	case <-ctx.Done():
		return result{err: ctx.Err()}
	}
}

// sendRepeatedly sends a request until the call has ended, but at most for
// repeatFor. A short request is sent in packets first, and then over streams.
// The result is true if the network has found that the process is gone.
func (e *Endpoint) sendRepeatedly(ctx context.Context, ended <-chan struct{}, member string, msg []byte) (gone bool) {
	begun := time.Now()
	for try := 0; ctx.Err() == nil && time.Since(begun) < repeatFor; try++ {
		pause := packetRetry
		if e.opts.TakesPacket(msg, try >= packetTries) {
			e.opts.Network.Send(member, msg)
		} else {
			if err := e.opts.Network.Stream(ctx, member, msg); errors.Is(err, ErrGone) {
				return true
			}
			pause = streamRetry
		}
		select {
		case <-time.After(pause):
		case <-ended:
			return false
		}
	}
	return false
}

// begin registers a call, so that its response can be received.
func (e *Endpoint) begin(member string) (number uint64, c *call) {
	e.mu.Lock()
	defer e.mu.Unlock()
	e.lastNumber++
	c = &call{member: member, done: make(chan result, 1)}
	e.calls[e.lastNumber] = c
	return e.lastNumber, c
}

// forget removes a call that has ended.
func (e *Endpoint) forget(number uint64) {
	e.mu.Lock()
	defer e.mu.Unlock()
	delete(e.calls, number)
}

// receiveResponse passes a response to the call that waits for it.
func (e *Endpoint) receiveResponse(id messageID, r response) { e.finish(id, result{response: r}) }

// finish passes a result to a call of the member id.from, if it still waits.
func (e *Endpoint) finish(id messageID, r result) {
	e.mu.Lock()
	defer e.mu.Unlock()
	if c := e.calls[id.number]; c != nil && c.member == id.from {
		c.done <- r
		delete(e.calls, id.number)
	}
}

// MemberGone ends all calls to a member with ErrGone.
func (e *Endpoint) MemberGone(name string) {
	e.mu.Lock()
	defer e.mu.Unlock()
	for number, c := range e.calls {
		if c.member == name {
			c.done <- result{err: ErrGone}
			delete(e.calls, number)
		}
	}
}

// CallSelf is Call for a request to this member. The handler gets ctx. When
// that is done, CallSelf returns even if the handler still runs.
func (e *Endpoint) CallSelf(ctx context.Context, query string, value []byte) ([]byte, error) {
	h, err := e.reserveHandler(query)
	if err != nil {
		return nil, err
	}
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	done := make(chan result, 1)
	value = bytes.Clone(value)
	go func() {
		defer e.endHandler(h)
		out, err := e.run(ctx, h, e.opts.Self, value)
		if err != nil {
			done <- result{err: HandlerError(err.Error())}
			return
		}
		done <- result{response: response{statusOK, bytes.Clone(out)}}
	}()
	return e.wait(ctx, done).unpack()
}

// reserveHandler counts a further call of a handler, which endHandler must end.
func (e *Endpoint) reserveHandler(query string) (*handler, error) {
	e.mu.Lock()
	defer e.mu.Unlock()
	h := e.handlers[query]
	switch {
	case e.opts.Closing.Err() != nil:
		return nil, ErrClosed
	case h == nil:
		return nil, ErrNoHandler
	case h.running >= h.limit:
		return nil, ErrBusy
	}
	h.running++
	return h, nil
}
