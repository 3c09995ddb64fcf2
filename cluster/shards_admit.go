package cluster

// This file admits requests to the shards that run on this member.

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/memberlist/memberlist"
	"github.com/memberlist/memberlist/internal/shared/shards"
)

// ErrNotAdmitted is returned by [ShardQuery.Call] and [Shards.Do] if their
// context has ended while the request waited for its shard. The request has not
// run, and never will. The error also wraps that of the context.
var ErrNotAdmitted = errors.New("cluster: the shard has not admitted the request")

// NotOwnerError is returned by [Shards.Do] if the request belongs to another
// member. It has not run.
type NotOwnerError struct {
	Owner Member // the member to which the request should be sent
}

// Error implements error.
func (e *NotOwnerError) Error() string {
	return fmt.Sprintf("cluster: the shard belongs to %q", e.Owner.Name)
}

// gate admits the requests for one call of the function of a shard. It opens
// and closes at most once. Shards.mu guards it.
type gate struct {
	opened   bool                    // the function has loaded its state
	closed   bool                    // the shard ends, or the function has returned
	handlers map[string]shardHandler // by the name of their ShardQuery
	admitted int                     // requests that have not returned
	emptied  chan struct{}           // closed when the gate is closed, and admitted is 0
}

func newGate() *gate { return &gate{emptied: make(chan struct{})} }

// admits reports whether the gate admits a query, or for "" a call of
// Shards.Do.
func (g *gate) admits(query string) bool {
	return g.opened && !g.closed && (query == "" || g.handlers[query] != nil)
}

// leave records that an admitted request has returned.
func (g *gate) leave() {
	g.admitted--
	if g.closed && g.admitted == 0 {
		close(g.emptied)
	}
}

// close stops the admission.
func (g *gate) close() {
	if !g.closed && g.admitted == 0 {
		close(g.emptied)
	}
	g.closed = true
}

// Ready says that the function of the shard has loaded its state. From now on,
// [Shards.Do] admits requests, until the shard ends or the function returns.
// [ShardQuery.Handle] calls Ready. Further calls have no effect.
func (s Shard) Ready() {
	if s.gate == nil {
		return
	}
	s.shards.mu.Lock()
	defer s.shards.mu.Unlock()
	s.gate.opened = true
	s.shards.gateOpened.notify()
}

// Do calls f if this member runs the shard of a key, and its function has
// called [Shard.Ready]. It is for requests that do not come from [ShardQuery],
// such as those of HTTP. A planned move waits until f has returned. If the
// shard must end at once, for example for lack of a quorum, the context of f
// ends.
//
// If the shard is about to start here, or has no owner, Do waits: until ctx
// ends, or for 10 seconds if it has no deadline.
//
// Do returns nil if it has called f. Otherwise the error is a [*NotOwnerError],
// [ErrNotAdmitted], memberlist.ErrShutdown, or that of [OpenShards].
func (s *Shards) Do(ctx context.Context, key string, f func(ctx context.Context, shard Shard)) error {
	if err := s.check(); err != nil {
		return err
	}
	if f == nil {
		return errNoFunc
	}
	p, err := s.awaitPass(ctx, key)
	if err != nil {
		return err
	}
	p.use(ctx, func(ctx context.Context) { f(ctx, p.shard) })
	return nil
}

// check returns an error if the shards are not open.
func (s *Shards) check() error {
	switch {
	case s == nil || s.node == nil && s.err == nil:
		return errNoNode
	case s.node == nil:
		return s.err
	case s.node.closing.Err() != nil:
		return memberlist.ErrShutdown
	}
	return nil
}

// pass stands for a request that a gate has admitted. It must be used once.
type pass struct {
	shard    Shard
	shardCtx context.Context
	handler  shardHandler // nil for Shards.Do
}

// admit admits a query, or for "" a call of Do. s.mu is held by lockCurrent.
func (s *Shards) admit(query, key string) (p pass, ok bool) {
	j := s.jobs.running[s.Index(key)]
	if j == nil || !j.shard.gate.admits(query) {
		return p, false
	}
	j.shard.gate.admitted++
	return pass{j.shard, j.ctx, j.shard.gate.handlers[query]}, true
}

// use calls f with a context that also ends with that of the shard.
func (p pass) use(ctx context.Context, f func(context.Context)) {
	defer func() {
		p.shard.shards.mu.Lock()
		defer p.shard.shards.mu.Unlock()
		p.shard.gate.leave()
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
	if s.view != s.node.serving.roster.view() || hasTimer && at <= s.now().Now {
		s.mu.Unlock()
		s.tick()
		s.mu.Lock()
	}
}

// awaitPass waits until a call of Do is admitted, or belongs to another member.
func (s *Shards) awaitPass(ctx context.Context, key string) (pass, error) {
	ctx, cancel := withCallTimeout(ctx)
	defer cancel()
	isHeldUp := false
	for {
		s.lockCurrent()
		if p, ok := s.admit("", key); ok {
			s.mu.Unlock()
			return p, nil
		}
		other := s.redirection(key, isHeldUp)
		opened, outdated := s.gateOpened.next(), s.view.outdated
		s.mu.Unlock()
		if other != nil {
			return pass{}, &NotOwnerError{*other}
		}
		select {
		case <-opened:
		case <-outdated:
		case <-time.After(s.node.serving.usualMove()):
			isHeldUp = true
		case <-s.node.closing.Done():
			return pass{}, memberlist.ErrShutdown
		case <-ctx.Done():
			return pass{}, s.notAdmitted(ctx, key)
		}
	}
}

// usualMove returns a time within which a shard moves unless something holds it
// up. It is a few round trips on any network for which the probe interval fits.
func (s *serving) usualMove() time.Duration { return s.node.probeInterval() / 4 }

// redirection returns the other member that should get a request which was not
// admitted here, or nil. That is the owner. If a move to this member is held
// up, it is the member that keeps running the shard meanwhile. s.mu is held.
func (s *Shards) redirection(key string, isHeldUp bool) *Member {
	owner, ok := s.Owner(key)
	switch {
	case !ok:
		return nil
	case owner.Name != s.opts.Self:
		return &owner
	case !isHeldUp:
		return nil
	}
	name := runnerOf(s.sightings.recent(), s.Index(key))
	ending, _ := s.machine.Obstacles()
	if m := s.view.find(name); m != nil && !slices.Contains(ending, name) {
		return &m.Member
	}
	return nil
}

// notAdmitted returns the error for a request that has waited until ctx ended.
func (s *Shards) notAdmitted(ctx context.Context, key string) error {
	owner, ok := s.Owner(key)
	if !ok {
		return fmt.Errorf("%w: no member takes the shards %q: %w", ErrNotAdmitted, s.opts.Name, ctx.Err())
	}
	return fmt.Errorf("%w: shard %d of %q is assigned to %q, where it does not run or its function is not ready for the request: %w",
		ErrNotAdmitted, s.Index(key), s.opts.Name, owner.Name, ctx.Err())
}

// admitting returns the shards that admit a query. s.mu is held.
func (s *Shards) admitting(query string) shards.Set {
	var list []int
	for shard, j := range s.jobs.running {
		if j.shard.gate.admits(query) {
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
