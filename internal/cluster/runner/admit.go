package runner

import (
	"context"
	"sync"
	"time"

	"github.com/memberlist/memberlist/internal/cluster/shards"
)

// admission decides which requests the shards on this member get. It has their
// current gates, and is safe for concurrent use.
type admission struct {
	transit time.Duration // the longest that a request usually takes to get here

	mu        sync.Mutex    // also guards the gates
	gates     map[int]*Gate // by shard
	suspended bool          // no gate admits anything
	isCalled  bool          // there has been a handler or a request of a ShardQuery
	opened    notifier
}

// doQuery stands for a call of Shards.Do, in place of a ShardQuery's name.
const doQuery = ""

func newAdmission(transit time.Duration) *admission {
	return &admission{transit: transit, gates: make(map[int]*Gate)}
}

// newGate replaces a shard's gate with one that has not opened. ctx is the
// shard's context.
func (a *admission) newGate(ctx context.Context, shard int, epoch uint64) *Gate {
	g := &Gate{Index: shard, Epoch: epoch, admission: a, ending: make(chan struct{}), emptied: make(chan struct{})}
	g.ctx, g.cancel = context.WithCancelCause(ctx)
	a.mu.Lock()
	defer a.mu.Unlock()
	a.gates[shard] = g
	return g
}

// remove forgets the gate of a shard that has ended.
func (a *admission) remove(shard int) {
	a.mu.Lock()
	defer a.mu.Unlock()
	delete(a.gates, shard)
}

// setSuspended stops or resumes the admission at all gates.
func (a *admission) setSuspended(suspended bool) {
	a.mu.Lock()
	defer a.mu.Unlock()
	if a.suspended && !suspended {
		a.opened.notify()
	}
	a.suspended = suspended
}

// nextOpening returns a channel that is closed when a shard next begins to
// admit requests.
func (a *admission) nextOpening() <-chan struct{} {
	a.mu.Lock()
	defer a.mu.Unlock()
	return a.opened.next()
}

// admit admits a request, or returns nil. nestedAt is zero unless the request
// is nested.
func (a *admission) admit(shard int, query string, nestedAt time.Time) *Pass {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.isCalled = a.isCalled || query != doQuery
	if !a.admitsLocked(shard, query, nestedAt) {
		return nil
	}
	g := a.gates[shard]
	g.admitted++
	return &Pass{Gate: g, handler: g.handlers[query], nestedAt: nestedAt}
}

// admits reports whether admit would succeed.
func (a *admission) admits(shard int, query string, nestedAt time.Time) bool {
	a.mu.Lock()
	defer a.mu.Unlock()
	return a.admitsLocked(shard, query, nestedAt)
}

func (a *admission) admitsLocked(shard int, query string, nestedAt time.Time) bool {
	g := a.gates[shard]
	switch {
	case a.suspended || g == nil || !g.handles(query):
		return false
	case !g.hasEnded():
		return true
	}
	// A request looks younger by the time of its way here.
	isOlder := !nestedAt.IsZero() && nestedAt.Before(g.endedAt.Add(a.transit))
	return isOlder && g.awaitsRequests()
}

// admitting returns the shards that admit all requests of a query, and the
// shards that admit only some nested ones.
func (a *admission) admitting(query string) (all, nested shards.Set) {
	a.mu.Lock()
	defer a.mu.Unlock()
	var open, ending []int
	for shard, g := range a.gates {
		switch {
		case a.suspended || !g.handles(query):
		case !g.hasEnded():
			open = append(open, shard)
		case g.awaitsRequests():
			ending = append(ending, shard)
		}
	}
	return shards.SetOf(open...), shards.SetOf(ending...)
}

// expectsCalls reports whether other members may send requests to this one.
func (a *admission) expectsCalls() bool {
	a.mu.Lock()
	defer a.mu.Unlock()
	return a.isCalled
}
