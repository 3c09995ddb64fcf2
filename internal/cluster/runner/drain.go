package runner

// This file has the side of the member that drains or closes. drain_answer.go
// has that of the others.

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/memberlist/memberlist/internal/cluster/protocol"
	"github.com/memberlist/memberlist/internal/cluster/rpc"
	"github.com/memberlist/memberlist/internal/cluster/shards"
)

// NoteLeaving must be called before the node announces that it drains.
func (g *Group) NoteLeaving() {
	for _, s := range g.opened() {
		s.lockCurrent()
		s.noteLeaving()
		s.mu.Unlock()
	}
}

// Drain is called when the node has announced that it drains. It waits until
// its shards run on other members, and all members know its status. It returns
// an error if their state has not followed.
func (g *Group) Drain(ctx context.Context) error {
	d := newDrainer(g, g.opened())
	if err := d.awaitEnd(ctx); err != nil {
		return err
	}
	if err := d.awaitTakeover(ctx); err != nil {
		return err
	}
	for _, s := range d.shards {
		if err := s.checkState(ctx, d.failedOverTo(s)); err != nil {
			return fmt.Errorf("the state of shards %q has not followed: %w", s.opts.Name, err)
		}
	}
	return nil
}

// checkState returns an error if shards that have left this member may run
// elsewhere without their state. failedOverTo are the members that have started
// some as after a failure.
func (s *Shards) checkState(ctx context.Context, failedOverTo []string) error {
	s.lockCurrent()
	loss, missedBy := s.loss, s.machine.MissedBy(s.leaving)
	sharesMaps := func(m Member) bool { return m.Name != s.opts.Self && s.host.Maps.AreShared(m.Name) }
	isAlone := !s.leaving.Empty() && !slices.ContainsFunc(s.view.Members, sharesMaps)
	s.mu.Unlock()
	switch {
	case loss != nil:
		return loss
	case len(missedBy) > 0:
		return fmt.Errorf("the transfer of maps to %s has stalled for %v", someNames(missedBy), s.host.LeaveTimeout)
	case len(failedOverTo) > 0:
		return fmt.Errorf("some have started on %s while this node counted as failed", someNames(failedOverTo))
	case isAlone: // it may be cut off from members that have taken the shards
		return s.host.Maps.CheckReached(ctx)
	}
	return nil
}

// noteLoss records that shards for which another member waits end without a
// planned move, so that their functions store nothing. s.mu is held.
func (s *Shards) noteLoss(end shards.End) {
	isOther := func(name string) bool { return name != s.opts.Self }
	if !end.Reason.IsPlanned() && end.Shards.Overlaps(s.leaving) && slices.ContainsFunc(s.machine.Assignment().Members, isOther) {
		s.loss = endCauses[end.Reason]
	}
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
func (g *Group) awaitIdle(ctx context.Context) error {
	for _, s := range g.opened() {
		if !s.await(ctx, s.isIdle) {
			info := s.Inspect()
			return fmt.Errorf("shards %q: %d still run, and %d have not returned after their context ended",
				info.Name, len(info.Running), len(info.Ending))
		}
	}
	return nil
}

const (
	// askTimeout is how long a member has to answer. It is longer than the
	// usual detection of a failure.
	askTimeout = 10 * time.Second
	// maxCalls is the number of members that are asked at once. Their answers
	// fit into the receive buffer of a socket.
	maxCalls = 64
)

// drainer is the state of one call of Drain.
type drainer struct {
	group     *Group
	shards    []*Shards               // those that the other members must have started
	confirmed map[string]drainRequest // what each member has confirmed last
	obstacles map[string]string       // why the members that were asked last have not confirmed
	failovers map[string][]string     // from the latest answer of each member
}

func newDrainer(g *Group, shards []*Shards) *drainer {
	return &drainer{group: g, shards: shards, confirmed: make(map[string]drainRequest), failovers: make(map[string][]string)}
}

// failedOverTo returns the members that have started some of these shards while
// this node counted as failed.
func (d *drainer) failedOverTo(s *Shards) []string {
	members := slices.Sorted(maps.Keys(d.failovers))
	return slices.DeleteFunc(members, func(name string) bool { return !slices.Contains(d.failovers[name], s.opts.Name) })
}

// awaitEnd waits until no shard runs on this node. If that takes long, it asks
// the next owners why, so that the error can say it.
func (d *drainer) awaitEnd(ctx context.Context) error {
	for {
		waiting, cancel := context.WithTimeout(ctx, d.group.host.usualMove())
		running := d.group.awaitIdle(waiting)
		cancel()
		if running == nil {
			return nil
		}
		takers := d.requests()
		maps.DeleteFunc(takers, func(_ string, r drainRequest) bool { return len(r.Takes) == 0 })
		previous := d.obstacles
		d.ask(ctx, takers, 2*d.group.host.usualMove())
		if ctx.Err() != nil && previous != nil { // the members have had no time to answer
			d.obstacles = previous
		}
		switch {
		case d.group.host.Closing.Err() != nil:
			return rpc.ErrClosed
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
		d.ask(ctx, missing, askTimeout) // a request is not repeated for ever
		for name, r := range missing {
			if d.obstacles[name] == "" {
				d.confirmed[name] = r
			} else if err := d.group.checkVoters(r); err != nil {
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
	case <-time.After(d.group.host.usualMove() / 10):
		return true
	case <-ctx.Done():
	case <-d.group.host.Closing.Done():
	}
	return false
}

// requests returns what each other member must confirm, in the current view.
func (d *drainer) requests() map[string]drainRequest {
	requests := make(map[string]drainRequest)
	for _, name := range d.group.newcomers() { // first, because they move into the view
		requests[name] = drainRequest{Takes: make(map[string][]int)}
	}
	for _, m := range d.group.host.Members.View().Members {
		if m.Name != d.group.host.Self && m.Protocol >= protocol.Status {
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
func (g *Group) newcomers() (names []string) {
	if len(g.opened()) > 0 {
		names = g.host.Members.Newcomers()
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
			obstacle, failovers := d.group.askDrained(asking, name, r)
			if obstacle == noAnswer && ctx.Err() != nil && d.obstacles[name] != "" {
				obstacle = d.obstacles[name]
			}
			mu.Lock()
			defer mu.Unlock()
			d.failovers[name] = failovers
			if obstacle != "" {
				obstacles[name] = obstacle
			}
		})
	}
	calls.Wait()
	d.obstacles = obstacles
}

// askDrained returns why a member does not confirm a request, or "" and the
// Failovers of its answer.
func (g *Group) askDrained(ctx context.Context, member string, r drainRequest) (obstacle string, failovers []string) {
	isNewcomer := slices.Contains(g.newcomers(), member) // it seems to have no handler
	answer, err := callJSON[drainAnswer](ctx, g.host.Queries, member, drainQuery, r)
	switch {
	case isAbsent(err) && !isNewcomer && len(r.Takes) == 0:
		return "", nil
	case err != nil:
		return noAnswer, nil
	case answer.Obstacle != nil:
		return *answer.Obstacle, answer.Failovers
	}
	if err := g.checkVoters(r); err != nil { // version 0.2.0 also confirms without a lease
		return err.Error(), nil
	}
	return "", nil
}

// checkVoters returns an error if shards of a request lack a majority of
// voters.
func (g *Group) checkVoters(r drainRequest) error {
	for _, name := range slices.Sorted(maps.Keys(r.Takes)) {
		if text := g.find(name).absentVoters(g.host.Members.View()); text != "" {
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

// Close is called when the node has announced that it drains, and is about to
// close. It ends all shards and waits for their functions: after the leave,
// other members would start the shards in any case.
func (g *Group) Close() error {
	for _, s := range g.opened() {
		s.step((*shards.Machine).Close)
	}
	g.endRequests()
	ctx, cancel := context.WithTimeout(context.Background(), g.host.LeaveTimeout)
	defer cancel()
	if err := g.awaitIdle(ctx); err != nil {
		return fmt.Errorf("cluster: close: %w: %w", err, ctx.Err())
	}
	for _, s := range g.opened() {
		s.awaitTransfers()
	}
	g.awaitCallers()
	return nil
}

// awaitCallers gives the requests that are on their way to this node the time
// to be turned away. Their callers could not repeat them after it has left.
func (g *Group) awaitCallers() {
	isCalled := slices.ContainsFunc(g.opened(), func(s *Shards) bool {
		s.mu.Lock()
		defer s.mu.Unlock()
		return s.isCalled
	})
	if !isCalled {
		return
	}
	ctx, cancel := context.WithTimeout(context.Background(), g.host.ProbeInterval)
	defer cancel()
	_ = newDrainer(g, nil).awaitTakeover(ctx) // a member that does not answer has failed
}
