package runner

// This file admits requests to the shards that run on this member.

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/memberlist/memberlist/internal/shared/rpc"
	"github.com/memberlist/memberlist/internal/shared/shards"
)

// ErrNotAdmitted means that a request has waited for its shard until its
// context ended.
var ErrNotAdmitted = errors.New("cluster: the shard has not admitted the request")

// Gate admits the requests for one call of the function of a shard. It opens
// and closes at most once.
type Gate struct {
	Shards *Shards
	Index  int
	Epoch  uint64

	// guarded by Shards.mu
	opened   bool               // the function has loaded its state
	closed   bool               // the shard ends, or the function has returned
	handlers map[string]Handler // by the name of their ShardQuery
	admitted int                // requests that have not returned
	emptied  chan struct{}      // closed when the gate is closed, and admitted is 0
}

func (s *Shards) newGate(index int, epoch uint64) *Gate {
	return &Gate{Shards: s, Index: index, Epoch: epoch, emptied: make(chan struct{})}
}

// admits reports whether the gate admits a query, or for "" a call of
// Shards.Do.
func (g *Gate) admits(query string) bool {
	return g.opened && !g.closed && (query == "" || g.handlers[query] != nil)
}

// leave records that an admitted request has returned.
func (g *Gate) leave() {
	g.admitted--
	if g.closed && g.admitted == 0 {
		close(g.emptied)
	}
}

// close stops the admission.
func (g *Gate) close() {
	if !g.closed && g.admitted == 0 {
		close(g.emptied)
	}
	g.closed = true
}

// Open begins the admission, when the function has loaded its state.
func (g *Gate) Open() {
	g.Shards.mu.Lock()
	defer g.Shards.mu.Unlock()
	g.opened = true
	g.Shards.gateOpened.notify()
}

// Do calls f if this member admits a request for a key. If
// the request belongs to another member, Do returns that member. The errors are
// ErrNotAdmitted and rpc.ErrClosed.
func (s *Shards) Do(ctx context.Context, key string, f func(context.Context, *Gate)) (other *Member, err error) {
	p, other, err := s.awaitPass(ctx, key)
	if other == nil && err == nil {
		p.use(ctx, func(ctx context.Context) { f(ctx, p.gate) })
	}
	return other, err
}

// pass stands for a request that a gate has admitted. It must be used once.
type pass struct {
	gate     *Gate
	shardCtx context.Context
	handler  Handler // nil for Shards.Do
}

// admit admits a query, or for "" a call of Do. s.mu is held by lockCurrent.
func (s *Shards) admit(query, key string) (p pass, ok bool) {
	j := s.jobs.running[s.index(key)]
	if j == nil || !j.gate.admits(query) {
		return p, false
	}
	j.gate.admitted++
	return pass{j.gate, j.ctx, j.gate.handlers[query]}, true
}

// use calls f with a context that also ends with that of the shard.
func (p pass) use(ctx context.Context, f func(context.Context)) {
	defer func() {
		p.gate.Shards.mu.Lock()
		defer p.gate.Shards.mu.Unlock()
		p.gate.leave()
	}()
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	stop := context.AfterFunc(p.shardCtx, func() { cancel(context.Cause(p.shardCtx)) })
	defer stop()
	f(ctx)
}

// lockCurrent locks s.mu when the machine knows the current members and time. A
// process that wakes from a pause thus ends its shards before it admits a
// request.
func (s *Shards) lockCurrent() {
	s.mu.Lock()
	at, hasTimer := s.machine.Next()
	if s.view != s.host.Members.View() || hasTimer && at <= s.now().Now {
		s.mu.Unlock()
		s.Tick()
		s.mu.Lock()
	}
}

// awaitPass waits until a call of Do is admitted, or belongs to another member.
func (s *Shards) awaitPass(ctx context.Context, key string) (p pass, other *Member, err error) {
	ctx, cancel := s.host.WithTimeout(ctx)
	defer cancel()
	isHeldUp := false
	for {
		s.lockCurrent()
		if p, ok := s.admit("", key); ok {
			s.mu.Unlock()
			return p, nil, nil
		}
		other := s.redirection(key, isHeldUp)
		opened, outdated := s.gateOpened.next(), s.view.Outdated
		s.mu.Unlock()
		if other != nil {
			return pass{}, other, nil
		}
		select {
		case <-opened:
		case <-outdated:
		case <-time.After(s.host.usualMove()):
			isHeldUp = true
		case <-s.host.Closing.Done():
			return pass{}, nil, rpc.ErrClosed
		case <-ctx.Done():
			return pass{}, nil, s.notAdmitted(ctx, key)
		}
	}
}

// redirection returns the other member that should get a request which was not
// admitted here, or nil. That is the owner. If a move to this member is held
// up, it is the member that keeps running the shard meanwhile. s.mu is held.
func (s *Shards) redirection(key string, isHeldUp bool) *Member {
	owner := s.Owner(key)
	switch {
	case owner == nil:
		return nil
	case owner.Name != s.opts.Self:
		return owner
	case !isHeldUp:
		return nil
	}
	name := runnerOf(s.sightings.recent(), s.index(key))
	ending, _ := s.machine.Obstacles()
	if m := s.view.find(name); m != nil && !slices.Contains(ending, name) {
		return m
	}
	return nil
}

// notAdmitted returns the error for a request that has waited until ctx ended.
func (s *Shards) notAdmitted(ctx context.Context, key string) error {
	owner := s.Owner(key)
	if owner == nil {
		return fmt.Errorf("%w: no member takes the shards %q: %w", ErrNotAdmitted, s.opts.Name, ctx.Err())
	}
	return fmt.Errorf("%w: shard %d of %q is assigned to %q, where it does not run or its function is not ready for the request: %w",
		ErrNotAdmitted, s.index(key), s.opts.Name, owner.Name, ctx.Err())
}

// admitting returns the shards that admit a query. s.mu is held.
func (s *Shards) admitting(query string) shards.Set {
	var list []int
	for shard, j := range s.jobs.running {
		if j.gate.admits(query) {
			list = append(list, shard)
		}
	}
	return shards.SetOf(list...)
}

// notifier wakes the goroutines that wait for an event. Its user has the lock.
// The zero value is ready for use.
type notifier struct {
	waiting chan struct{} // nil if nobody waits
}

// next returns a channel that the next call of notify closes.
func (n *notifier) next() <-chan struct{} {
	if n.waiting == nil {
		n.waiting = make(chan struct{})
	}
	return n.waiting
}

func (n *notifier) notify() {
	if n.waiting != nil {
		close(n.waiting)
		n.waiting = nil
	}
}
