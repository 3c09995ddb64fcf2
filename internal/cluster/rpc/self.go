package rpc

import (
	"bytes"
	"cmp"
	"context"
)

// CallSelf is Call for a request to this member. The handler gets ctx. When
// that is done, CallSelf returns even if the handler still runs.
func (e *Endpoint) CallSelf(ctx context.Context, query string, value []byte) ([]byte, error) {
	t := &ticket{timeout: timeoutOf(ctx)}
	h, err := e.enterHandler(ctx, query, t)
	if err != nil {
		return nil, err
	}
	r := &request{value: bytes.Clone(value), headers: headersOf(ctx)}
	ctx, cancel := context.WithCancel(withoutHeaders(ctx))
	defer cancel()
	done := make(chan result, 1)
	go func() {
		growStack()
		defer h.places.leave(t)
		res := e.run(ctx, h, e.opts.Self, r)
		res.value = bytes.Clone(res.value)
		done <- result{response: res}
	}()
	out, err := e.wait(ctx, done).unpack()
	if err != nil {
		return nil, cmp.Or(e.interruption(ctx), err) // the handler may have noticed it first
	}
	return out, nil
}

// enterHandler takes a place for a call of this member.
func (e *Endpoint) enterHandler(ctx context.Context, query string, t *ticket) (*handler, error) {
	e.mu.Lock()
	h := e.handlers[query]
	e.mu.Unlock()
	switch err := e.interruption(ctx); {
	case err != nil:
		return nil, err
	case h == nil:
		return nil, ErrNoHandler
	case !h.places.enter(t):
		return nil, ErrBusy
	case !t.hasQueued():
		return h, nil
	}
	waiting, cancel := context.WithCancel(ctx)
	defer cancel()
	defer context.AfterFunc(e.opts.Closing, cancel)()
	if !h.places.await(waiting, t, patience(t.timeout)) {
		return nil, cmp.Or(e.interruption(ctx), ErrBusy)
	}
	return h, nil
}
