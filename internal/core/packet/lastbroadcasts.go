package packet

import (
	"context"
	"time"
)

// This file sends the broadcasts that the application has queued when the node
// is about to leave, and finds out which remain.

const (
	// lastSendsPerInterval is the pace of the last sends. It is that of new
	// broadcasts at any other time.
	lastSendsPerInterval = 8
	// The last sends hurry after 1/calmParts of their time. Until then, they
	// spread a small burst as evenly as at any other time.
	calmParts = 5
)

// Remainder says which broadcasts the application still has. Those of package
// cluster do not count: it hands over its data itself.
type Remainder int32

// The remainders. The first three are in the order of their urgency.
const (
	NoneRemain   Remainder = iota
	SentRemain             // each has been sent more than once, but not often enough
	AtRiskRemain           // some have gone to one member at most, which may have failed
	NotKnown               // GetBroadcasts has not returned
)

// userProgress is the state of the user broadcasts after a send.
type userProgress struct {
	finished  bool      // nothing is left to send, or nobody to send it to
	lastAt    time.Time // when a message of the application was last sent; zero if never
	remainder Remainder
}

// lastSendRequest asks run for a call of lastSend.
type lastSendRequest struct {
	interval time.Duration // the gossip interval; without one, nothing is sent
	result   chan userProgress
}

// SendLastBroadcasts sends user broadcasts until there are none, and the last
// one of the application is a gossip interval old. Without this pause the leave
// message could overtake it, because hashicorp/memberlist handles the newest
// packets first. Serf would then report an orderly leave as a failure.
//
// SendLastBroadcasts returns at once if there are no recent broadcasts, and at
// the latest at the deadline of ctx. Some applications always have broadcasts.
// lastAt is when the latest one was sent, if that is known.
func (e *Endpoint) SendLastBroadcasts(ctx context.Context, interval time.Duration) (remainder Remainder, lastAt time.Time) {
	u := e.queues.Load().app
	if u == nil || currentSender() == u.sender { // GetBroadcasts cannot wait for itself
		return NoneRemain, lastAt
	}
	deadline, _ := ctx.Deadline()
	hurryAt := time.Now().Add(time.Until(deadline) / calmParts)
	defer u.hurries.Store(false)
	remainder = NotKnown
	for ctx.Err() == nil {
		u.hurries.Store(!time.Now().Before(hurryAt))
		progress, ok := u.requestLastSend(ctx, interval)
		if !ok {
			break
		}
		remainder, lastAt = progress.remainder, progress.lastAt
		if progress.finished && time.Since(progress.lastAt) >= interval {
			break
		}
		select {
		case <-time.After(interval / lastSendsPerInterval):
		case <-ctx.Done():
		case <-u.Calls.Closed():
			return remainder, lastAt
		}
	}
	return remainder, lastAt
}

// requestLastSend makes run call lastSend, and waits for the result. ok is
// false if ctx is done or the node shuts down first.
func (u *userBroadcasts) requestLastSend(ctx context.Context, interval time.Duration) (_ userProgress, ok bool) {
	result := make(chan userProgress, 1)
	request := u.lastSends
	for {
		select {
		case request <- lastSendRequest{interval, result}:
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

// lastSend answers a request of SendLastBroadcasts.
func (u *userBroadcasts) lastSend(r lastSendRequest) {
	progress := userProgress{finished: true}
	if r.interval > 0 {
		progress = u.sendNow()
	}
	progress.remainder = u.remainder(r.interval)
	r.result <- progress
}

// sendNow sends user broadcasts without the usual delay. It also finds those of
// which the application has not notified the node.
func (u *userBroadcasts) sendNow() userProgress {
	if !u.engine.SendUserNow() {
		return userProgress{finished: true}
	}
	select {
	case request := <-u.sends:
		u.send(request)
		u.sendUser(u.prefetched, request.targets[0]) // they would follow in the packets of the leave
	default: // postponed, because many bytes were sent just now
		return userProgress{lastAt: u.lastAt}
	}
	progress := userProgress{finished: u.drained && !u.prefetched.Waiting(), lastAt: u.lastAt}
	if taken := u.prefetched.lastTaken(); taken.After(progress.lastAt) {
		progress.lastAt = taken
	}
	progress.finished = progress.finished && !u.isSendingLarge()
	return progress
}

// isSendingLarge reports whether large broadcasts are being sent.
func (u *userBroadcasts) isSendingLarge() bool {
	if u.Large == nil {
		return false
	}
	transfers, _ := u.Large.Pending()
	return transfers > 0
}

// remainder returns which broadcasts remain. Only a TransmitLimitedQueue tells
// whether it has sent them before.
func (u *userBroadcasts) remainder(interval time.Duration) Remainder {
	inQueues := u.askQueues()
	returnsMore := !u.onlyQueues() && !u.drained && time.Since(u.lastAt) < interval
	if returnsMore && inQueues == NoneRemain || len(u.unsent) > 0 || u.prefetched.Waiting() || u.isSendingLarge() {
		return AtRiskRemain
	}
	return inQueues
}

// askQueues calls GetBroadcasts without room for a message. Each queue that is
// not empty then calls noteRemainder.
func (u *userBroadcasts) askQueues() Remainder {
	if !u.sender.hasQueue.Load() {
		return NoneRemain
	}
	reported := &u.sender.checker.remainder
	reported.Store(int32(NoneRemain))
	u.unsent = append(u.unsent, u.getBroadcasts(userOverhead, 0)...) // the application may ignore the limit
	return Remainder(reported.Load())
}

// noteRemainder records the report of a queue that is not empty.
func (q *queueChecker) noteRemainder(atRisk bool) {
	if atRisk {
		q.remainder.Store(int32(AtRiskRemain))
	} else {
		q.remainder.CompareAndSwap(int32(NoneRemain), int32(SentRemain))
	}
}
