package cluster

// This file has the side of the member that drains or closes. drain_answer.go
// has that of the others.

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/memberlist/memberlist"
	"github.com/memberlist/memberlist/internal/shared/replica"
	"github.com/memberlist/memberlist/internal/shared/shards"
)

// Drain hands the work of this node over to other members. The node becomes
// [Draining], for good: it owns no keys any more, and its shards move. Drain
// returns nil when they run on other members, and all members know the status.
// If no other member takes these shards, they only end. The node still answers
// queries. Call Close next, also after an error.
//
// If a member has failed, Drain waits until that is detected. If ctx ends
// first, the error wraps that of ctx, and names the members or voters for which
// Drain waits. The shards continue to move. If they have ended and cannot start
// elsewhere because no majority of their voters is left, Drain returns an error
// without waiting. After Close, the error is memberlist.ErrShutdown.
func (n *Node) Drain(ctx context.Context) error {
	if !n.isCreated() {
		return errNoNode
	}
	if n.closing.Err() != nil {
		return memberlist.ErrShutdown
	}
	n.serving.beginDrain()
	d := newDrainer(&n.serving, n.serving.opened())
	err := d.awaitEnd(ctx)
	if err == nil {
		err = d.awaitTakeover(ctx)
	}
	switch {
	case err == nil:
		return nil
	case n.closing.Err() != nil:
		return memberlist.ErrShutdown
	}
	return fmt.Errorf("cluster: drain: %w", err)
}

// beginDrain announces that this node takes no work any more.
func (s *serving) beginDrain() {
	for _, sh := range s.opened() {
		sh.lockCurrent()
		sh.noteLeaving()
		sh.mu.Unlock()
	}
	s.setStatus(Draining, "")
	s.setDraining()
}

// noteLeaving records the shards of this member before it loses them. s.mu is
// held.
func (s *Shards) noteLeaving() {
	running := shards.SetOf(slices.Collect(maps.Keys(s.jobs.running))...)
	returned := shards.SetOf(s.jobs.returned...)
	s.leaving = s.leaving.Union(running).Union(returned).Union(s.machine.Waiting())
}

// successors returns the shards that leave this member, by their next owner. If
// the number of shards changes, each new one may have keys of those that leave.
func (s *Shards) successors() map[string][]int {
	s.lockCurrent()
	defer s.mu.Unlock()
	a, byOwner := s.machine.Assignment(), make(map[string][]int)
	all := len(a.Owners) != s.opts.Count && !s.leaving.Empty()
	for shard := range a.Owners {
		if all || s.leaving.Has(shard) {
			byOwner[a.Owner(shard)] = append(byOwner[a.Owner(shard)], shard)
		}
	}
	return byOwner
}

// awaitIdle waits until no shard runs on this node.
func (s *serving) awaitIdle(ctx context.Context) error {
	for _, sh := range s.opened() {
		if !sh.await(ctx, sh.isIdle) {
			info := sh.inspect()
			return fmt.Errorf("shards %q: %d still run, and %d have not returned after their context ended",
				info.Name, len(info.Running), len(info.Ending))
		}
	}
	return nil
}

// drainer is the state of one call of Drain.
type drainer struct {
	serving   *serving
	shards    []*Shards               // those that the other members must have started
	confirmed map[string]drainRequest // what each member has confirmed last
	obstacles map[string]string       // why the members that were asked last have not confirmed
}

func newDrainer(s *serving, shards []*Shards) *drainer {
	return &drainer{serving: s, shards: shards, confirmed: make(map[string]drainRequest)}
}

// awaitEnd waits until no shard runs on this node. If that takes long, it asks
// the next owners why, so that the error can say it.
func (d *drainer) awaitEnd(ctx context.Context) error {
	for {
		waiting, cancel := context.WithTimeout(ctx, d.serving.usualMove())
		running := d.serving.awaitIdle(waiting)
		cancel()
		if running == nil {
			return nil
		}
		takers := d.requests()
		maps.DeleteFunc(takers, func(_ string, r drainRequest) bool { return len(r.Takes) == 0 })
		previous := d.obstacles
		d.ask(ctx, takers, 2*d.serving.usualMove())
		if ctx.Err() != nil && previous != nil { // the members have had no time to answer
			d.obstacles = previous
		}
		switch {
		case d.serving.node.closing.Err() != nil:
			return memberlist.ErrShutdown
		case ctx.Err() != nil && len(d.obstacles) > 0:
			return fmt.Errorf("%w; %s: %w", running, d.describe(), ctx.Err())
		case ctx.Err() != nil:
			return fmt.Errorf("%w: %w", running, ctx.Err())
		}
	}
}

// awaitTakeover waits until each other member has confirmed that it knows the
// status of this one, and runs the shards that it takes over.
func (d *drainer) awaitTakeover(ctx context.Context) error {
	for {
		missing := d.requests()
		maps.DeleteFunc(missing, func(name string, r drainRequest) bool { return r.equal(d.confirmed[name]) })
		if len(missing) == 0 {
			return nil
		}
		d.ask(ctx, missing, callTimeout) // a request is not repeated for ever
		for name, r := range missing {
			if d.obstacles[name] == "" {
				d.confirmed[name] = r
			} else if err := d.serving.checkVoters(r); err != nil {
				return err
			}
		}
		if len(d.obstacles) > 0 && !d.pause(ctx) {
			return fmt.Errorf("%s: %w", d.describe(), ctx.Err())
		}
	}
}

// pause lets news spread before members are asked again. It returns false if
// the drain must give up.
func (d *drainer) pause(ctx context.Context) bool {
	select {
	case <-time.After(d.serving.usualMove() / 10):
		return true
	case <-ctx.Done():
	case <-d.serving.node.closing.Done():
	}
	return false
}

// requests returns what each other member must confirm, in the current view.
func (d *drainer) requests() map[string]drainRequest {
	requests := make(map[string]drainRequest)
	for _, name := range d.serving.newcomers() { // first, because they move into the view
		requests[name] = drainRequest{Takes: make(map[string][]int)}
	}
	for _, m := range d.serving.roster.view().members {
		if m.Name != d.serving.roster.self && !m.profile.isOld {
			requests[m.Name] = drainRequest{Takes: make(map[string][]int)}
		}
	}
	for _, sh := range d.shards {
		for owner, list := range sh.successors() {
			if r, ok := requests[owner]; ok {
				r.Takes[sh.opts.Name] = list
			}
		}
	}
	return requests
}

// newcomers returns the members that are not in the view yet, but may have this
// node in theirs and call its shards. That is usual when they have just found a
// seed that has restarted.
func (s *serving) newcomers() (names []string) {
	if len(s.opened()) > 0 {
		s.node.updateStore(func(store *replica.Member, t replica.Time) { names = store.Newcomers(t) })
	}
	return names
}

// noAnswer is the obstacle of a member that has not answered.
const noAnswer = "no answer yet"

// ask sends each member its request, and replaces d.obstacles. If ctx ends
// before an answer, the previous one says more.
func (d *drainer) ask(ctx context.Context, requests map[string]drainRequest, timeout time.Duration) {
	asking, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	var (
		mu        sync.Mutex
		obstacles = make(map[string]string)
		calls     sync.WaitGroup
		slots     = make(chan struct{}, maxCalls)
	)
	for name, r := range requests {
		slots <- struct{}{}
		calls.Go(func() {
			defer func() { <-slots }()
			obstacle := d.serving.askDrained(asking, name, r)
			if obstacle == noAnswer && ctx.Err() != nil && d.obstacles[name] != "" {
				obstacle = d.obstacles[name]
			}
			mu.Lock()
			defer mu.Unlock()
			if obstacle != "" {
				obstacles[name] = obstacle
			}
		})
	}
	calls.Wait()
	d.obstacles = obstacles
}

// askDrained returns why a member does not confirm a request, or "".
func (s *serving) askDrained(ctx context.Context, member string, r drainRequest) string {
	isNewcomer := slices.Contains(s.newcomers(), member) // it seems to have no handler
	answer, err := drainQuery.Call(ctx, s.node, member, r)
	isAbsent := errors.Is(err, ErrMemberGone) || errors.Is(err, ErrNoHandler)
	switch {
	case isAbsent && !isNewcomer && len(r.Takes) == 0:
		return ""
	case err != nil:
		return noAnswer
	case answer.Obstacle != nil:
		return *answer.Obstacle
	}
	if err := s.checkVoters(r); err != nil { // version 0.2.0 also confirms without a lease
		return err.Error()
	}
	return ""
}

// checkVoters returns an error if shards of a request lack a majority of
// voters.
func (s *serving) checkVoters(r drainRequest) error {
	for _, name := range slices.Sorted(maps.Keys(r.Takes)) {
		if text := s.find(name).absentVoters(s.roster.view()); text != "" {
			return fmt.Errorf("shards %q run nowhere: %s", name, text)
		}
	}
	return nil
}

// describe says for whom the drain waits. Members with the same obstacle are
// named together.
func (d *drainer) describe() string {
	byObstacle := make(map[string][]string)
	for _, name := range slices.Sorted(maps.Keys(d.obstacles)) {
		byObstacle[d.obstacles[name]] = append(byObstacle[d.obstacles[name]], name)
	}
	var parts []string
	for _, obstacle := range slices.Sorted(maps.Keys(byObstacle)) {
		parts = append(parts, fmt.Sprintf("waiting for %s (%.300s)", someNames(byObstacle[obstacle]), obstacle))
	}
	return strings.Join(parts[:min(len(parts), maxNamed)], "; ")
}

// close is called when Close begins. It ends all shards and waits for their
// functions: after the leave, other members would start the shards in any case.
func (s *serving) close() error {
	if len(s.opened()) == 0 || s.node.closing.Err() != nil {
		return nil
	}
	s.beginDrain()
	for _, sh := range s.opened() {
		sh.step((*shards.Machine).Close)
	}
	ctx, cancel := context.WithTimeout(context.Background(), s.node.opts.LeaveTimeout)
	defer cancel()
	if err := s.awaitIdle(ctx); err != nil {
		return fmt.Errorf("cluster: close: %w: %w", err, ctx.Err())
	}
	for _, sh := range s.opened() {
		sh.awaitTransfers()
	}
	s.awaitCallers()
	return nil
}

// awaitCallers gives the requests that are on their way to this node the time
// to be turned away. Their callers could not repeat them after it has left.
func (s *serving) awaitCallers() {
	isCalled := slices.ContainsFunc(s.opened(), func(sh *Shards) bool {
		sh.mu.Lock()
		defer sh.mu.Unlock()
		return sh.isCalled
	})
	if !isCalled {
		return
	}
	ctx, cancel := context.WithTimeout(context.Background(), s.node.probeInterval())
	defer cancel()
	_ = newDrainer(s, nil).awaitTakeover(ctx) // a member that does not answer has failed
}
