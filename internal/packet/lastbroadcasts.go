package packet

import (
	"context"
	"time"
)

// This file sends the broadcasts that the application has queued when the node
// is about to leave.

const (
	// maxLastIntervals limits the wait, in gossip intervals, because some
	// applications always have broadcasts. A burst needs about three, and the
	// pause after it another one.
	maxLastIntervals = 5
	// lastSendsPerInterval is the pace of the last sends. It is that of new
	// broadcasts at any other time.
	lastSendsPerInterval = 8
)

// userProgress is the state of the user broadcasts after a send.
type userProgress struct {
	finished bool      // nothing is left to send, or nobody to send it to
	lastAt   time.Time // when a message of the application was last sent; zero if never
}

// SendLastBroadcasts sends user broadcasts until there are none, and the last
// one of the application is a gossip interval old. Without this pause the leave
// message could overtake it, because hashicorp/memberlist handles the newest
// packets first. Serf would then report an orderly leave as a failure.
//
// SendLastBroadcasts returns at once if there are no recent broadcasts. It
// takes at most maxLastIntervals, and half the time until the deadline of ctx.
// The other half is left for the leave message.
func (e *Endpoint) SendLastBroadcasts(ctx context.Context, interval time.Duration) {
	u := e.queues.Load().app
	if u == nil || interval <= 0 || currentSender() == u.sender { // GetBroadcasts cannot wait for itself
		return
	}
	limit := maxLastIntervals * min(interval, time.Hour) // prevents an overflow
	if deadline, ok := ctx.Deadline(); ok {
		limit = min(limit, time.Until(deadline)/2)
	}
	ctx, cancel := context.WithTimeout(ctx, limit)
	defer cancel()
	for ctx.Err() == nil {
		progress, ok := u.requestLastSend(ctx)
		if !ok || progress.finished && time.Since(progress.lastAt) >= interval {
			return
		}
		select {
		case <-time.After(interval / lastSendsPerInterval):
		case <-ctx.Done():
		case <-u.Calls.Closed():
			return
		}
	}
}

// requestLastSend makes run call lastSend, and waits for the result. ok is
// false if ctx is done or the node shuts down first.
func (u *userBroadcasts) requestLastSend(ctx context.Context) (_ userProgress, ok bool) {
	result := make(chan userProgress, 1)
	request := u.lastSends
	for {
		select {
		case request <- result:
			request = nil
		case progress := <-result:
			return progress, true
		case <-ctx.Done():
			return userProgress{}, false
		case <-u.Calls.Closed():
			return userProgress{}, false
		}
	}
}

// lastSend sends user broadcasts without the usual delay. It also finds those
// of which the application has not notified the node.
func (u *userBroadcasts) lastSend() userProgress {
	if !u.engine.SendUserNow() {
		return userProgress{finished: true}
	}
	select {
	case request := <-u.sends:
		u.send(request)
		u.sendUser(u.prefetched, request.targets[0]) // they would follow in the packets of the leave
	default: // postponed, because many bytes were sent just now
		return userProgress{}
	}
	progress := userProgress{finished: u.drained && !u.prefetched.Waiting(), lastAt: u.lastAt}
	if taken := u.prefetched.lastTaken(); taken.After(progress.lastAt) {
		progress.lastAt = taken
	}
	if u.Large != nil {
		transfers, _ := u.Large.Pending()
		progress.finished = progress.finished && transfers == 0
	}
	return progress
}
