package stream

// This file makes a burst of user messages wait at the sender, so that it stays
// within the receiver's limits. A retry after "busy" would not do: it sends a
// blocked receiver the same bytes many times.

import (
	"context"
	"fmt"
	"sync"
	"time"

	"github.com/memberlist/memberlist/internal/core/swim"
	"github.com/memberlist/memberlist/internal/util/task"
)

const (
	// MaxSending is the number of user messages that are in flight to one node.
	// The rest of its MaxStreams is for pings, push/pulls and other senders. A
	// lower limit would slow down the messages to a distant node.
	MaxSending = MaxStreams - MaxStreams/8
	// maxSendingBytes limits the total length of the messages in flight to one node,
	// without those of up to maxShort bytes. It is less than a third of the
	// receiver's MaxServedBytes, because the receiver may hold each message three
	// times: encrypted, compressed and plain.
	maxSendingBytes = MaxServedBytes/3 - 1<<20
	// maxShort is the length up to which a message does not wait for long ones.
	maxShort = 16 << 10
	// maxAsking is the number of pings that run beside first messages to one node:
	// half of what MaxSending leaves.
	maxAsking = (MaxStreams - MaxSending) / 2
	// maxUncounted short messages, to all nodes together, bypass the windows. That
	// saves a program without bursts 1 % of a message's CPU time.
	maxUncounted = 8
)

var errWindowFull = fmt.Errorf("too many earlier messages to the node are in flight: %w", errTimeout)

// withinWindow waits until the receiver has room for a message, at most until the
// deadline, and then calls send.
func (s *Server) withinWindow(ctx context.Context, m *outgoing, deadline time.Time, send func() error) error {
	isShort := len(m.body) <= maxShort
	if isShort && s.uncounted.Take(1, false) {
		defer s.uncounted.Release(1)
		return send()
	}
	if features, known := s.featuresOf(m.to); known && features == 0 { // hashicorp/memberlist accepts any number
		return send()
	}
	if !isShort {
		switch release, err := s.sendingBytes.acquire(ctx, m.to, len(m.body), deadline); err {
		case nil:
			defer release()
		case errWindowFull: // the limit assumes the worst, so the receiver may well have room
		default:
			return err
		}
	}
	release, err := s.sending.acquire(ctx, m.to, 1, deadline)
	if err != nil {
		return err
	}
	defer release()
	return send()
}

// windows limits the units, such as messages or bytes, that are in flight to each
// node. A call whose units fit does not wait. The others take turns.
type windows struct {
	size  int         // of each window
	order order       // of the turns
	tasks *task.Group // its Close ends all waits

	mu   sync.Mutex           // no other lock is taken while it is held
	open map[swim.Peer]window // those with units in flight; the keys are results of addressKey
}

// window is the state of one node.
type window struct {
	inFlight int
	waiting  waitQueue
}

func newWindows(size int, order order, tasks *task.Group) *windows {
	return &windows{size: size, order: order, tasks: tasks, open: make(map[swim.Peer]window)}
}

// acquire waits until so many units fit into the window of a node, at most until
// the deadline. Unless it returns an error, the caller must call release.
func (ws *windows) acquire(ctx context.Context, to swim.Peer, units int, deadline time.Time) (release func(), err error) {
	key := addressKey(to)
	w := ws.enter(key, units)
	waits := w != nil
	if waits {
		if err := ws.await(ctx, w, deadline); err != nil {
			ws.giveUp(key, w)
			return nil, err
		}
	}
	return func() { ws.release(key, units, waits && hasExpired(ctx)) }, nil
}

// hasExpired reports whether ctx is canceled, or its deadline has passed. A
// connection with the same deadline can time out a moment before ctx.
func hasExpired(ctx context.Context) bool {
	deadline, limited := ctx.Deadline()
	return ctx.Err() != nil || limited && !time.Now().Before(deadline)
}

// enter counts the units as in flight and returns nil, or queues a waiter.
func (ws *windows) enter(key swim.Peer, units int) (w *waiter) {
	ws.mu.Lock()
	defer ws.mu.Unlock()
	win := ws.open[key]
	if win.inFlight+units <= ws.size {
		win.inFlight += units
	} else {
		w = &waiter{units: units, admitted: make(chan struct{})}
		win.waiting.push(w)
	}
	ws.open[key] = win
	return w
}

// await waits until a waiter is admitted, at most until the deadline.
func (ws *windows) await(ctx context.Context, w *waiter, deadline time.Time) error {
	limit := time.NewTimer(time.Until(deadline))
	defer limit.Stop()
	select {
	case <-w.admitted:
		return nil
	case <-limit.C:
		return errWindowFull
	case <-ctx.Done():
		return ctx.Err()
	case <-ws.tasks.Closed():
		return ErrClosed
	}
}

// giveUp withdraws a waiter, which may just have been admitted.
func (ws *windows) giveUp(key swim.Peer, w *waiter) {
	ws.mu.Lock()
	defer ws.mu.Unlock()
	win := ws.open[key]
	select {
	case <-w.admitted:
		win.inFlight -= w.units
	default:
		w.gaveUp = true
	}
	ws.advance(key, win)
}

// release returns the units of a call of acquire.
func (ws *windows) release(key swim.Peer, units int, turnWasted bool) {
	ws.mu.Lock()
	defer ws.mu.Unlock()
	win := ws.open[key]
	win.inFlight -= units
	if turnWasted && ws.order == adaptiveLIFO {
		win.waiting.turnWasted(ws.size)
	}
	ws.advance(key, win)
}

// advance admits the waiters that fit, and stores the window. The lock must be
// held.
func (ws *windows) advance(key swim.Peer, win window) {
	for {
		w := win.waiting.pop(ws.size - win.inFlight)
		if w == nil {
			break
		}
		win.inFlight += w.units
		close(w.admitted)
	}
	if win.inFlight == 0 {
		delete(ws.open, key)
	} else {
		ws.open[key] = win
	}
}
