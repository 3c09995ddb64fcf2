package runner

// This file admits requests to the shards that run on this member.

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/memberlist/memberlist/internal/cluster/rpc"
	"github.com/memberlist/memberlist/internal/cluster/shards"
)

// ErrNotAdmitted means that a request has waited for its shard until its
// context ended.
var ErrNotAdmitted = errors.New("cluster: the shard has not admitted the request")

// Do calls f if this member admits a request for a key. If the request belongs
// to another member, Do returns that member. The errors are ErrNotAdmitted and
// rpc.ErrClosed.
func (s *Shards) Do(ctx context.Context, key string, f func(context.Context, *Gate)) (other *Member, err error) {
	p, other, err := s.awaitPass(ctx, key)
	if p != nil {
		p.use(ctx, func(ctx context.Context) { f(ctx, p.gate) })
	}
	return other, err
}

// gateFor returns the gate that would admit a query, or for "" a call of Do. It
// returns nil if there is none. s.mu is held by lockCurrent.
func (s *Shards) gateFor(query, key string, nestedAt time.Time) *Gate {
	if j := s.jobs.running[s.index(key)]; j != nil && j.gate.admits(query, nestedAt) && !s.machine.InDoubt() {
		return j.gate
	}
	return nil
}

// admit admits a request at gateFor, or returns nil.
func (s *Shards) admit(query, key string, nestedAt time.Time) *pass {
	g := s.gateFor(query, key, nestedAt)
	if g == nil {
		return nil
	}
	g.admitted++
	return &pass{gate: g, handler: g.handlers[query], nestedAt: nestedAt}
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
func (s *Shards) awaitPass(ctx context.Context, key string) (p *pass, other *Member, err error) {
	ctx, cancel := s.host.WithTimeout(ctx)
	defer cancel()
	nestedAt, isHeldUp := nestedTime(ctx), false
	for {
		s.lockCurrent()
		if p := s.admit("", key, nestedAt); p != nil {
			s.mu.Unlock()
			return p, nil, nil
		}
		other := s.redirection(key, isHeldUp)
		opened, outdated := s.gateOpened.next(), s.view.Outdated
		s.mu.Unlock()
		if other != nil {
			return nil, other, nil
		}
		select {
		case <-opened:
		case <-outdated:
		case <-time.After(s.host.usualMove()):
			isHeldUp = true
		case <-s.host.Closing.Done():
			return nil, nil, rpc.ErrClosed
		case <-ctx.Done():
			return nil, nil, s.notAdmitted(ctx, key)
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

// admitting returns the shards that admit all requests of a query, and the
// shards that admit only some nested ones. s.mu is held.
func (s *Shards) admitting(query string) (all, nested shards.Set) {
	var open, ending []int
	for shard, j := range s.jobs.running {
		switch g := j.gate; {
		case !g.handles(query) || s.machine.InDoubt():
		case !g.hasEnded():
			open = append(open, shard)
		case g.awaitsRequests():
			ending = append(ending, shard)
		}
	}
	return shards.SetOf(open...), shards.SetOf(ending...)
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
