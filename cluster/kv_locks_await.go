package cluster

// This file passes a lock on. Each waiting member keeps one request open at the key's
// owner, which responds when the lock is free. The members then race with their Create.
// Those near the owner would always win, so the owner briefly reserves the lock for a
// member that has waited long, as sync.Mutex does in its starvation mode.
//
// Both are only hints. So they need neither a lease nor a majority, and delay no handoff.

import (
	"context"
	"encoding/binary"
	"errors"
	"maps"
	"sync"
	"time"

	"github.com/memberlist/memberlist/internal/cluster/kv"
	"github.com/memberlist/memberlist/internal/cluster/replica"
)

const (
	// maxLockAwait is how long a request waits. It limits the delay after a wrong hint.
	maxLockAwait = callTimeout / 2
	// maxLockAwaits is the number of requests that wait at once for the locks of a KV.
	// Each change is compared with all of them. Further requests queue.
	maxLockAwaits = 4096

	// starvationDivisor is the part of a probe interval after which a member gets a
	// reservation. So calls that give up soon leave no lock unused.
	starvationDivisor = 10
	// reservationDivisor is the part of a probe interval for which a reservation lasts. It
	// covers a round trip, and is all that a member that has given up can cost.
	reservationDivisor = 4
)

// lockWaiter is the request of a waiting member.
type lockWaiter struct {
	waited time.Duration
	key    string
	value  string // of its Create
}

// encode returns the time in 8 bytes, the key's length in one, the key and the value.
func (w lockWaiter) encode() []byte {
	return append(append(binary.BigEndian.AppendUint64(nil, uint64(w.waited)), byte(len(w.key))), w.key+w.value...)
}

func decodeLockWaiter(b []byte) (lockWaiter, error) {
	if len(b) < 9 || len(b) < 9+int(b[8]) {
		return lockWaiter{}, errors.New("the request for a lock is truncated")
	}
	end := 9 + int(b[8])
	return lockWaiter{time.Duration(binary.BigEndian.Uint64(b)), string(b[9:end]), string(b[end:])}, nil
}

// awaitQuery returns the name of the query. Its response is empty if the lock may be free.
func (l *lockSet) awaitQuery() string { return "\x00l/" + l.store.name }

// await waits for a while, until the lock of a key may be free. isStillHeld is false also
// if the owner does not say, as one that has opened the name with OpenKV.
func (l *lockSet) await(ctx context.Context, key string, waited time.Duration) (isStillHeld bool) {
	owner := l.store.shards.runner.Owner(key)
	if owner == nil {
		return false
	}
	ctx, cancel := context.WithTimeout(ctx, l.awaitTime()+l.store.node.probeInterval())
	defer cancel()
	response, err := l.store.node.call(ctx, owner.Name, l.awaitQuery(), lockWaiter{waited, key, l.value}.encode())
	return err == nil && len(response) > 0
}

func (l *lockSet) awaitTime() time.Duration { return min(l.times.request, maxLockAwait) }

// handleAwait lets a member that stores the locks answer await.
func (l *lockSet) handleAwait() {
	if !l.store.opts.Client {
		l.store.node.rpc.Handle(l.awaitQuery(), maxLockAwaits, l.serveAwait) // the name is not in use
	}
}

// serveAwait is the handler of awaitQuery.
func (l *lockSet) serveAwait(ctx context.Context, _ string, request []byte) ([]byte, error) {
	waiter, err := decodeLockWaiter(request)
	if err != nil {
		return nil, err
	}
	n, space := l.store.node, l.store.data.space
	w := &lockWatcher{lockWaiter: waiter, set: l, since: time.Now().Add(-waiter.waited), done: make(chan struct{}, 1)}
	defer n.subscribe(ctx, space, w)()
	n.mu.Lock()
	if _, isHeld := space.Get(w.key); !isHeld {
		w.free()
	}
	n.mu.Unlock()
	select {
	case <-w.done:
		return nil, nil
	case <-time.After(l.awaitTime()):
		return []byte{1}, nil
	}
}

// lockWatcher waits until a key is deleted or has expired, or its subscription ends.
// Node.mu guards it.
type lockWatcher struct {
	lockWaiter
	set      *lockSet
	since    time.Time // when the member began to wait
	done     chan struct{}
	hasFreed bool
}

// changed implements watcher.
func (w *lockWatcher) changed(_ time.Duration, c replica.Change) {
	if !c.Has && c.Key == w.key {
		w.free()
	}
}

// free lets the member try, once.
func (w *lockWatcher) free() {
	interval := w.set.store.node.probeInterval()
	if !w.hasFreed && w.waited >= interval/starvationDivisor {
		w.set.reserved.add(w.key, lockReservation{w.value, w.since, time.Now().Add(interval / reservationDivisor)})
	}
	w.hasFreed = true
	w.end()
}

// end implements watcher.
func (w *lockWatcher) end() { signal(w.done) }

// lockReservation lets only the Create with one value take a lock.
type lockReservation struct {
	value        string
	since, until time.Time
}

// lockReservations has the reservations of an owner. It takes no other lock.
type lockReservations struct {
	mu    sync.Mutex
	byKey map[string]lockReservation
}

// add reserves a key, unless it is reserved for a member that has waited longer.
func (all *lockReservations) add(key string, r lockReservation) {
	all.mu.Lock()
	defer all.mu.Unlock()
	now := time.Now()
	maps.DeleteFunc(all.byKey, func(_ string, r lockReservation) bool { return now.After(r.until) })
	if all.byKey == nil {
		all.byKey = make(map[string]lockReservation)
	}
	if other, isReserved := all.byKey[key]; !isReserved || r.since.Before(other.since) {
		all.byKey[key] = r
	}
}

var errLockReserved = errors.New("the lock is reserved for a member that has waited longer")

// admit returns an error if a call must give way to a reservation. Otherwise a Create
// ends the reservation.
func (all *lockReservations) admit(c kv.Call) error {
	if c.Op != kv.Create {
		return nil
	}
	all.mu.Lock()
	defer all.mu.Unlock()
	if r, isReserved := all.byKey[c.Key]; isReserved && r.value != c.Value && time.Now().Before(r.until) {
		return errLockReserved
	}
	delete(all.byKey, c.Key)
	return nil
}
