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
	// maxSendingBytes is the total length of the long ones among them. The receiver
	// may need three times as much of its MaxServedBytes, to decrypt and
	// decompress them.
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
		switch err := s.sendingBytes.acquire(ctx, m.to, len(m.body), deadline); err {
		case nil:
			defer s.sendingBytes.release(m.to, len(m.body))
		case errWindowFull: // the limit assumes the worst, so the receiver may well have room
		default:
			return err
		}
	}
	if err := s.sending.acquire(ctx, m.to, 1, deadline); err != nil {
		return err
	}
	defer s.sending.release(m.to, 1)
	return send()
}

// windows limits the units, such as messages or bytes, that are in flight to each
// node. A call whose units fit does not wait. The others take turns: see next.
type windows struct {
	size  int         // of each window
	tasks *task.Group // its Close ends all waits

	mu   sync.Mutex           // no other lock is taken while it is held
	open map[swim.Peer]window // those with units in flight; the keys are results of addressKey
}

// window is the state of one node.
type window struct {
	inFlight int
	queue    []*waiter // the oldest first
}

// A waiter is a call of windows.acquire that waits.
type waiter struct {
	units    int
	lateAt   time.Time     // when half of the time of its context has passed; zero without a deadline
	admitted chan struct{} // closed when the units count as in flight
	gaveUp   bool
}

func newWindows(size int, tasks *task.Group) *windows {
	return &windows{size: size, tasks: tasks, open: make(map[swim.Peer]window)}
}

// acquire waits until so many units fit into the window of a node, at most until
// the deadline. Unless it returns an error, the caller must call release.
func (ws *windows) acquire(ctx context.Context, to swim.Peer, units int, deadline time.Time) (err error) {
	w := ws.enter(ctx, addressKey(to), units)
	if w == nil {
		return nil
	}
	limit := time.NewTimer(time.Until(deadline))
	defer limit.Stop()
	select {
	case <-w.admitted:
		return nil
	case <-limit.C:
		err = errWindowFull
	case <-ctx.Done():
		err = ctx.Err()
	case <-ws.tasks.Closed():
		err = ErrClosed
	}
	ws.giveUp(addressKey(to), w)
	return err
}

// enter counts the units as in flight and returns nil, or queues a waiter.
func (ws *windows) enter(ctx context.Context, key swim.Peer, units int) (w *waiter) {
	ws.mu.Lock()
	defer ws.mu.Unlock()
	win := ws.open[key]
	if win.inFlight+units <= ws.size {
		win.inFlight += units
	} else {
		w = &waiter{units: units, admitted: make(chan struct{})}
		if end, ok := ctx.Deadline(); ok {
			w.lateAt = time.Now().Add(time.Until(end) / 2)
		}
		win.queue = append(win.queue, w)
	}
	ws.open[key] = win
	return w
}

// giveUp withdraws a waiter, which may just have been admitted.
func (ws *windows) giveUp(key swim.Peer, w *waiter) {
	ws.mu.Lock()
	defer ws.mu.Unlock()
	select {
	case <-w.admitted:
		ws.advance(key, w.units)
	default:
		w.gaveUp = true
		ws.advance(key, 0)
	}
}

// release returns the units of a call of acquire.
func (ws *windows) release(to swim.Peer, units int) {
	ws.mu.Lock()
	defer ws.mu.Unlock()
	ws.advance(addressKey(to), units)
}

// advance frees units, and admits the waiters that fit. The lock must be held.
func (ws *windows) advance(key swim.Peer, freed int) {
	win := ws.open[key]
	win.inFlight -= freed
	for len(win.queue) > 0 {
		w, rest := win.next()
		if !w.gaveUp {
			if win.inFlight+w.units > ws.size {
				break
			}
			win.inFlight += w.units
			close(w.admitted)
		}
		win.queue = rest
	}
	if win.inFlight == 0 {
		delete(ws.open, key)
	} else {
		ws.open[key] = win
	}
}

// next returns the waiter whose turn it is, and the others. That is the oldest, or the
// newest while the oldest is late (adaptive LIFO). Under lasting overload, each call
// would otherwise begin just before its context ends, fail, and lose a connection.
func (win window) next() (w *waiter, rest []*waiter) {
	oldest, last := win.queue[0], len(win.queue)-1
	if !oldest.gaveUp && !oldest.lateAt.IsZero() && time.Now().After(oldest.lateAt) {
		return win.queue[last], win.queue[:last]
	}
	return oldest, win.queue[1:]
}
