package runner

// A gate that ends waits for its requests, and these may wait for other shards
// that end as well. If no ending gate admitted anything, two transfers in
// opposite directions would wait for each other. So a call from a handler, a
// nested request, has a time: the earliest of its own begin, the end of the
// gate of its handler, and the time of the request of that handler.
//
//	A gate that waits for requests still admits the nested ones from before its
//	end.
//
// A handler at an ending gate thus waits only for gates that have ended earlier,
// so there is no cycle. And no gate waits for ever, because the calls that
// handlers at open gates begin later are too young.

import (
	"context"
	"sync/atomic"
	"time"
)

// Gate admits the requests for one call of the function of a shard. It opens
// and ends at most once.
type Gate struct {
	Index int
	Epoch uint64

	admission *admission
	ctx       context.Context // ends the contexts of the requests; a child of that of the shard
	cancel    context.CancelCauseFunc
	ending    chan struct{} // closed when endedAt is set
	emptied   chan struct{} // closed when the gate has ended, and admitted is 0

	// guarded by admission.mu
	opened   bool               // the function has loaded its state
	endedAt  time.Time          // when the shard began to end, or the function returned; zero before
	handlers map[string]Handler // by the name of their ShardQuery
	admitted int                // requests that have not returned
}

// Handler handles an encoded request for a key.
type Handler func(ctx context.Context, key string, request []byte) ([]byte, error)

// Register sets the handler of a query. It returns false if there is one.
func (g *Gate) Register(query string, h Handler) bool {
	g.admission.mu.Lock()
	defer g.admission.mu.Unlock()
	if g.handlers[query] != nil {
		return false
	}
	if g.handlers == nil {
		g.handlers = make(map[string]Handler)
	}
	g.handlers[query] = h
	g.admission.isCalled = true
	return true
}

// Open begins the admission, when the function has loaded its state.
func (g *Gate) Open() {
	g.admission.mu.Lock()
	defer g.admission.mu.Unlock()
	g.opened = true
	g.admission.opened.notify()
}

// Ending returns a channel that is closed when the gate ends.
func (g *Gate) Ending() <-chan struct{} { return g.ending }

// leave records that an admitted request has returned.
func (g *Gate) leave() {
	g.admission.mu.Lock()
	defer g.admission.mu.Unlock()
	g.admitted--
	if g.hasEnded() && g.admitted == 0 {
		close(g.emptied)
	}
}

// end stops the admission of new requests. Further calls have no effect.
func (g *Gate) end() {
	g.admission.mu.Lock()
	defer g.admission.mu.Unlock()
	if g.hasEnded() {
		return
	}
	g.endedAt = time.Now()
	close(g.ending)
	if g.admitted == 0 {
		close(g.emptied)
	}
}

// isBusy reports whether an admitted request has not returned.
func (g *Gate) isBusy() bool {
	g.admission.mu.Lock()
	defer g.admission.mu.Unlock()
	return g.admitted > 0
}

// The callers of the next three methods hold admission.mu.

func (g *Gate) hasEnded() bool { return !g.endedAt.IsZero() }

// handles reports whether the function has become ready for a query.
func (g *Gate) handles(query string) bool {
	return g.opened && (query == doQuery || g.handlers[query] != nil)
}

// awaitsRequests reports whether the gate has ended, and gives its requests
// time to return.
func (g *Gate) awaitsRequests() bool { return g.hasEnded() && g.admitted > 0 && g.ctx.Err() == nil }

// Pass stands for a request that a gate has admitted. It must be used once.
type Pass struct {
	Gate     *Gate
	handler  Handler   // nil for Shards.Do
	nestedAt time.Time // zero unless the request is nested
	returned atomic.Bool
}

// passKey is the key of the *Pass in the context of a handler.
type passKey struct{}

// Use calls f with a context that also ends with that of the gate.
func (p *Pass) Use(ctx context.Context, f func(context.Context)) {
	defer func() {
		p.returned.Store(true)
		p.Gate.leave()
	}()
	ctx, cancel := context.WithCancelCause(context.WithValue(ctx, passKey{}, p))
	defer cancel(nil)
	stop := context.AfterFunc(p.Gate.ctx, func() { cancel(context.Cause(p.Gate.ctx)) })
	defer stop()
	f(ctx)
}

// nestedTime returns the time of a request that begins now, or zero if ctx is
// not from a handler in progress. No gate waits for work that outlives its
// handler, so that must not keep other gates from ending.
func nestedTime(ctx context.Context) time.Time {
	p, ok := ctx.Value(passKey{}).(*Pass)
	if !ok || p.returned.Load() {
		return time.Time{}
	}
	at := time.Now()
	select {
	case <-p.Gate.ending: // so endedAt does not change any more
		at = p.Gate.endedAt
	default:
	}
	if !p.nestedAt.IsZero() && p.nestedAt.Before(at) {
		return p.nestedAt
	}
	return at
}
