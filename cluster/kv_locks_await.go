package cluster

// This file tells the members that wait for a lock when it is free: each keeps one
// request open at the key's owner. The response is only a hint for the next Create, so
// it needs neither a lease nor a majority, and delays no handoff.

import (
	"context"
	"time"

	"github.com/memberlist/memberlist/internal/cluster/replica"
)

const (
	// maxLockAwait is how long a request waits. It limits the delay after a wrong hint.
	maxLockAwait = callTimeout / 2
	// maxLockAwaits is the number of requests that wait at once for the locks of a KV.
	// Each change is compared with all of them. Further requests queue.
	maxLockAwaits = 4096
)

// awaitQuery returns the name of the query. Its request is a key, and its response is
// empty if the lock may be free.
func (l *lockSet) awaitQuery() string { return "\x00l/" + l.store.name }

// await waits for a while, until the lock of a key may be free. isStillHeld is false also
// if the owner does not say, as one that has opened the name with OpenKV.
func (l *lockSet) await(ctx context.Context, key string) (isStillHeld bool) {
	owner := l.store.shards.runner.Owner(key)
	if owner == nil {
		return false
	}
	ctx, cancel := context.WithTimeout(ctx, l.awaitTime()+l.store.node.probeInterval())
	defer cancel()
	response, err := l.store.node.call(ctx, owner.Name, l.awaitQuery(), []byte(key))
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
func (l *lockSet) serveAwait(ctx context.Context, _ string, key []byte) ([]byte, error) {
	n, space := l.store.node, l.store.data.space
	w := &lockWatcher{key: string(key), isFree: make(chan struct{}, 1)}
	defer n.subscribe(ctx, space, w)()
	n.mu.Lock()
	_, isHeld := space.Get(w.key)
	n.mu.Unlock()
	if !isHeld {
		return nil, nil
	}
	select {
	case <-w.isFree:
		return nil, nil
	case <-time.After(l.awaitTime()):
		return []byte{1}, nil
	}
}

// lockWatcher waits until a key is deleted or has expired, or its subscription ends.
type lockWatcher struct {
	key    string
	isFree chan struct{}
}

// changed implements watcher.
func (w *lockWatcher) changed(_ time.Duration, c replica.Change) {
	if !c.Has && c.Key == w.key {
		signal(w.isFree)
	}
}

// end implements watcher.
func (w *lockWatcher) end() { signal(w.isFree) }
