package cluster

// This file takes, renews and releases one lock. The lock is a key with a TTL, and the
// token is the key's revision. Three rules keep holders apart:
//
//  1. A lock is taken only by a Create that has returned nil. A key that an uncertain
//     request has left behind is deleted, so no token is used twice.
//  2. The holder counts the TTL from when it has sent its latest confirmed request. Each
//     replica counts it from a later time, and only while it runs, so no wall clock matters.
//  3. The key is deleted only after the callback has returned, and only by its revision.

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"sync/atomic"
	"time"

	"github.com/memberlist/memberlist"
	"github.com/memberlist/memberlist/internal/cluster/kv"
)

// lockTimes are the times of a lock. The comments have the defaults.
type lockTimes struct {
	ttl     time.Duration // of the key: 15 s, and 1 % for the clocks' rates
	valid   time.Duration // until the callback is canceled: 12 s, which outlast a renewal's pause and a failover
	renewal time.Duration // between two renewals: 1.9 s
	request time.Duration // the timeout of a request: 3 s, so that a silent owner does not use up valid
}

func lockTimesOf(probeInterval, lease time.Duration) lockTimes {
	ttl := 10*probeInterval + 5*max(lease, probeInterval)
	return lockTimes{ttl: ttl + ttl/100, valid: ttl / 5 * 4, renewal: ttl / 8, request: ttl / 5}
}

// lockHold is the turn of one call of Do. Its requests have a goroutine of their own,
// because they must outlast the call: a canceled Create may still take the lock.
type lockHold struct {
	set   *lockSet
	store *kvStore
	times lockTimes
	key   string
	queue *lockQueue

	requests context.Context // has the caller's values, and is done when the set has stopped
	needed   context.Context // done when the callback has returned or will not be called, and with requests
	finish   context.CancelFunc
	lost     context.Context // done when the callback must return; its cause says why
	lose     context.CancelCauseFunc
	passTurn func()

	acquired  chan error    // gets the result of take
	token     uint64        // set before that result, unless it is an error
	confirmed atomic.Int64  // when the latest request was sent that has confirmed the lock, on Node.clock
	ended     chan struct{} // closed by passTurn
}

// newLockHold returns the hold of a call that has the turn.
func newLockHold(ctx context.Context, l *lockSet, key string, q *lockQueue) *lockHold {
	requests, cancel := context.WithCancel(context.WithoutCancel(ctx))
	unlink := context.AfterFunc(l.stopped, cancel)
	h := &lockHold{
		set: l, store: l.store, times: l.times, key: key, queue: q, requests: requests,
		acquired: make(chan error, 1), ended: make(chan struct{}),
	}
	h.needed, h.finish = context.WithCancel(requests)
	h.lost, h.lose = context.WithCancelCause(context.Background())
	h.passTurn = func() {
		unlink()
		cancel()
		<-q.turn
		l.leave(key, q)
		close(h.ended)
	}
	return h
}

// The reasons why a lock is lost.
var (
	errLockNotRenewed = errors.New("it was not renewed in time: this process has stalled, or reaches no majority of the voters")
	errLockDeleted    = errors.New("its key was deleted")
)

func (h *lockHold) now() time.Duration { return h.store.node.clock.now().Now }

// age returns the time since the lock was last confirmed.
func (h *lockHold) age() time.Duration { return h.now() - time.Duration(h.confirmed.Load()) }

// isFresh reports whether a callback would begin with at least half of the lock's time.
func (h *lockHold) isFresh() bool { return h.age() < h.times.valid/2 && h.lost.Err() == nil }

// checkAge loses a lock that is too old. A timer alone does not suffice: it fires late
// after a stall, and stands still while the host is suspended.
func (h *lockHold) checkAge() {
	if h.age() >= h.times.valid {
		h.lose(errLockNotRenewed)
	}
}

// use calls f, and waits for the release.
func (h *lockHold) use(ctx context.Context, f func(context.Context, uint64) error) (err error) {
	ctx, cancel := context.WithCancelCause(ctx)
	defer context.AfterFunc(h.lost, func() { cancel(ErrLockLost) })()
	unlink := context.AfterFunc(h.set.ending, func() { h.lose(memberlist.ErrShutdown) })
	defer func() {
		unlink()
		h.checkAge()
		cancel(nil) // before the release, for the goroutines that f has left
		h.finish()
		h.awaitRelease()
		err = h.result(err)
	}()
	return f(ctx, h.token)
}

// awaitRelease lets a program exit after Do without leaving the lock taken.
func (h *lockHold) awaitRelease() {
	select {
	case <-h.ended:
	case <-h.lost.Done():
	case <-time.After(h.times.request):
	}
}

// result returns the error of Do for that of its callback.
func (h *lockHold) result(err error) error {
	reason := context.Cause(h.lost)
	switch {
	case reason == nil:
		return err
	case err == nil, err == ErrLockLost:
		return fmt.Errorf("%w: %q: %w", ErrLockLost, h.key, reason)
	}
	return fmt.Errorf("%w: %q: %w; the callback has returned: %w", ErrLockLost, h.key, reason, err)
}

// run sends all requests.
func (h *lockHold) run() {
	defer h.passTurn()
	isInDoubt, err := h.take()
	h.queue.isHeld.Store(err == nil)
	h.acquired <- err
	switch {
	case err == nil:
		h.queue.obstacle.Store(nil)
		h.keep()
		h.queue.isHeld.Store(false)
		h.release()
	case isInDoubt:
		h.settle()
	}
}

// send sends a request for the key.
func (h *lockHold) send(ctx context.Context, req kv.Request) (kv.State, error) {
	ctx, cancel := context.WithTimeout(ctx, h.times.request)
	defer cancel()
	return h.store.call(ctx, h.key, req)
}

// create tries once to take the lock. With ErrConflict, it returns the state of another
// process's lock.
func (h *lockHold) create() (kv.State, error) {
	for {
		sent := h.now()
		state, err := h.send(h.requests, kv.Request{Op: kv.Create, TTL: h.times.ttl, Value: h.set.value})
		if err == nil {
			h.token = state.Revision
			h.confirmed.Store(int64(sent))
		}
		if !errors.Is(err, ErrConflict) || state.Value != h.set.value {
			return state, err
		}
		// No callback holds this key, because this call has the turn.
		if _, err := h.send(h.requests, kv.Request{Op: kv.CompareAndDelete, Revision: state.Revision}); err != nil && !isGone(err) {
			return kv.State{}, uncertain(err)
		}
	}
}

// isGone reports whether an error says that the key no longer has some revision.
func isGone(err error) bool { return errors.Is(err, ErrNotFound) || errors.Is(err, ErrConflict) }

// take waits for the lock while it is needed. isInDoubt says that it may have been taken
// despite the error.
func (h *lockHold) take() (isInDoubt bool, _ error) {
	var awaited uint64 // a revision that may be gone, for all that its owner has said
	for begun, retries := time.Now(), 0; h.needed.Err() == nil; {
		state, err := h.create()
		isInDoubt = errors.Is(err, ErrUncertain) || isInDoubt && !state.Exists()
		if err == nil || !state.Exists() && !h.isTransient(err) {
			return isInDoubt, certain(err)
		}
		h.queue.obstacle.Store(new(obstacleOf(state, err)))
		if state.Exists() && state.Revision != awaited {
			retries = 0
		} else {
			_ = h.store.backOff(h.needed, retries) // the loop checks the context
			retries++
		}
		awaited = 0
		if state.Exists() && !h.set.await(h.needed, h.key, time.Since(begun)) {
			awaited = state.Revision
		}
	}
	return isInDoubt, h.needed.Err()
}

// certain returns the error of Do for a request's lasting error. Do has not called its
// callback, whatever the request has changed.
func certain(err error) error {
	if errors.Is(err, ErrUncertain) {
		return memberlist.ErrShutdown // all other uncertain errors are transient
	}
	return err
}

// isTransient reports whether a request's error is that of an outage.
func (h *lockHold) isTransient(err error) bool {
	if h.requests.Err() != nil || errors.Is(err, memberlist.ErrShutdown) {
		return false
	}
	if _, isRefusal := errors.AsType[*memberlist.RemoteError](err); isRefusal && !errors.Is(err, ErrUncertain) {
		return h.store.checkAlone() == nil
	}
	return errors.Is(err, ErrUncertain) || errors.Is(err, context.DeadlineExceeded) || promisesNoRun(err)
}

// obstacleOf says why a Create has failed.
func obstacleOf(state kv.State, err error) string {
	if !state.Exists() {
		return strings.TrimPrefix(err.Error(), ErrUncertain.Error()+": ")
	}
	holder, _ := decode[lockHolder](state.Value)
	member, _, isLock := strings.CutLast(string(holder), " ")
	if !isLock || state.TTL == 0 {
		return "its key has a value that is no lock"
	}
	return fmt.Sprintf("%.255q holds it", member)
}

// keep renews the lock while it is needed. It goes on after the callback was canceled,
// because that may still run.
func (h *lockHold) keep() {
	expiry := time.AfterFunc(h.times.valid-h.age(), func() { h.lose(errLockNotRenewed) })
	defer expiry.Stop()
	for h.pause(h.times.renewal - h.age()) {
		h.checkAge()
		sent := h.now()
		switch state, err := h.send(h.needed, kv.Request{Op: kv.Touch, TTL: h.times.ttl}); {
		case err == nil && state.Revision == h.token:
			h.confirmed.Store(int64(sent))
			expiry.Reset(h.times.valid - h.age())
		case err == nil, isGone(err):
			h.checkAge()
			h.lose(errLockDeleted)
			<-h.needed.Done()
		default:
			h.pause(h.times.renewal / 10)
		}
	}
}

// pause waits for some time, and reports whether the lock is still needed.
func (h *lockHold) pause(d time.Duration) bool {
	select {
	case <-time.After(d):
	case <-h.needed.Done():
	}
	return h.needed.Err() == nil
}

// release deletes the key. It sends nothing after the set has stopped, when the callback
// may still run.
func (h *lockHold) release() {
	mayHaveDeleted := false
	h.persist(func() error {
		_, err := h.send(h.requests, kv.Request{Op: kv.CompareAndDelete, Revision: h.token})
		if isGone(err) && !mayHaveDeleted && h.age() < h.times.valid { // so it has not expired
			h.lose(errLockDeleted)
		}
		mayHaveDeleted = mayHaveDeleted || errors.Is(err, ErrUncertain)
		return err
	})
}

// settle frees a lock that an uncertain Create may have taken. A read would not
// suffice: only a later write keeps that Create from arriving with a former owner.
func (h *lockHold) settle() {
	h.persist(func() error {
		_, err := h.create()
		return err
	})
	if h.token != 0 {
		h.release()
	}
}

// persist retries a request through an outage, until the key would have expired. Close
// waits only as long as Do: if all voters stop, no retry can succeed.
func (h *lockHold) persist(request func() error) {
	for begun, retries := time.Now(), 0; h.requests.Err() == nil; retries++ {
		err, limit := request(), h.times.ttl
		if h.set.ending.Err() != nil {
			limit = h.times.request
		}
		if err == nil || !h.isTransient(err) || time.Since(begun) >= limit || h.store.backOff(h.requests, retries) != nil {
			return
		}
	}
}
