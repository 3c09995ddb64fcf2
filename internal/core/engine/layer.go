package engine

// This file lets a layer, which is package cluster, go ahead of the application.
// The application's callbacks may wait for the layer, so the layer must get its
// events and messages while they block.

import (
	"bytes"
	"cmp"
	"context"
	"sync"
	"time"

	"github.com/memberlist/memberlist/internal/core/swim"
	"github.com/memberlist/memberlist/internal/core/wire"
)

// AddLayer makes b the queue of a layer. notify, which must not block, gets each
// event first. Then the event moves to a second queue for the application, and so
// do the messages that are not the layer's. Both see the order of reception.
//
// AddLayer must be called before any other method.
func (b *Inbox) AddLayer(notify func(*Event)) {
	b.conflicts, b.notifyLayer = true, notify
	b.app = newInbox(b.depth, b.drop, b.behind)
}

// DeliverEvents calls deliver for each event until closing is closed.
func (b *Inbox) DeliverEvents(closing <-chan struct{}, deliver func(*Event)) {
	if b.app == nil {
		b.deliverEvents(closing, deliver)
		return
	}
	var app sync.WaitGroup
	defer app.Wait()
	app.Go(func() { b.app.deliverEvents(closing, deliver) })
	joins := joinWaiter{app: b.app, handled: b.app.flushed()}
	b.deliverEvents(closing, func(e *Event) {
		b.notifyLayer(e)
		for range b.app.add([]swim.Event{e.Event}, 0) {
			b.drop(eventQueue, outdated)
		}
		if e.Kind == swim.Joined {
			joins.wait(closing)
		}
	})
}

const (
	// maxJoinWait is how long the layer waits for one call of NotifyJoin. A call that
	// takes longer may be waiting for the layer.
	maxJoinWait = 100 * time.Millisecond
	// maxLayerLag limits the sum of these waits when many members join at once. It
	// is short compared with the layer's timeouts.
	maxLayerLag = time.Second
)

// A joinWaiter holds the layer back during a quick NotifyJoin, in which an
// application may prepare for the member's messages.
type joinWaiter struct {
	app     *Inbox
	handled <-chan struct{} // closed when the application has had the event of the latest wait
	lag     time.Duration   // grows during the waits, and shrinks between them
	ended   time.Time       // of the latest wait
}

// wait waits for the application's queued events, unless it is behind already.
func (w *joinWaiter) wait(closing <-chan struct{}) {
	select {
	case <-w.handled:
	default:
		return
	}
	begun := time.Now()
	w.lag = max(w.lag-begun.Sub(w.ended), 0)
	w.handled = w.app.flushed()
	select {
	case <-w.handled:
	case <-time.After(min(maxJoinWait, maxLayerLag-w.lag)):
	case <-closing:
	}
	w.ended = time.Now()
	w.lag += w.ended.Sub(begun)
}

// DeliverMessages calls notify for each user message until closing is closed.
// Calls for the layer's messages may overlap those for the application's.
func (b *Inbox) DeliverMessages(closing <-chan struct{}, notify func([]byte)) {
	if b.app == nil {
		b.deliverMessages(closing, notify)
		return
	}
	var app sync.WaitGroup
	defer app.Wait()
	app.Go(func() { b.app.deliverMessages(closing, notify) })
	b.deliverMessages(closing, func(body []byte) {
		if bytes.HasPrefix(body, []byte(wire.SharedDataPrefix)) {
			notify(body)
		} else {
			b.app.Put(b.app.Reserve(), [][]byte{body})
		}
	})
}

// CheckBacklog calls Options.Behind if the application is far behind. Put does so,
// too, but messages also grow old while none arrive.
func (b *Inbox) CheckBacklog() { cmp.Or(b.app, b).checkBacklog() }

// Flush waits until the application has had all events queued so far. It returns
// early if ctx is done or closing is closed.
func (b *Inbox) Flush(ctx context.Context, closing <-chan struct{}) {
	b.flush(ctx, closing)
	if b.app != nil {
		b.app.flush(ctx, closing)
	}
}

// FlushFirst is Flush for the first receiver of the events: the layer, or without
// one the application.
func (b *Inbox) FlushFirst(ctx context.Context, closing <-chan struct{}) { b.flush(ctx, closing) }

// stuckAfter is how long a callback may take before FlushUnlessStuck gives up.
const stuckAfter = time.Second

// FlushUnlessStuck is Flush for a caller for which the application's callbacks may
// be waiting. It also returns if the same call is running at two checks, which are
// stuckAfter apart. b must have a layer.
func (b *Inbox) FlushUnlessStuck(ctx context.Context, closing <-chan struct{}) {
	b.flush(ctx, closing)
	done := b.app.flushed()
	for {
		running := b.app.running()
		select {
		case <-time.After(stuckAfter):
			if running != 0 && running == b.app.running() {
				return
			}
		case <-done:
			return
		case <-ctx.Done():
			return
		case <-closing:
			return
		}
	}
}

// running returns the place of the event that is being delivered, or 0.
func (b *Inbox) running() Place {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.delivering
}
