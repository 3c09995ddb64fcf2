package runner

// This file answers a member that drains or closes.

import (
	"context"
	"fmt"
	"maps"
	"slices"
)

// drainQuery asks a member to confirm that it knows that the caller drains, has
// no call of a ShardQuery to it in progress, and runs the shards that it takes
// over.
const drainQuery = "\x00drain"

type drainRequest struct {
	// Takes has the shards that the member must run, by their name. It is nil
	// only in requests of version 0.2.0.
	Takes map[string][]int `json:"t"`
}

// equal reports whether two requests ask for the same.
func (r drainRequest) equal(other drainRequest) bool {
	return (r.Takes == nil) == (other.Takes == nil) && maps.EqualFunc(r.Takes, other.Takes, slices.Equal)
}

type drainAnswer struct {
	// Obstacle says what the member cannot confirm yet, or is "". It is nil
	// only in answers of version 0.2.0, which come when that has nothing left
	// to wait for.
	Obstacle *string `json:"o"`
	// Failovers has the names in Takes with a shard that has started while the
	// caller counted as failed. It is empty for versions before 0.4.0.
	Failovers []string `json:"f,omitempty"`
}

// answerDrain handles drainQuery. It waits only as long as a move usually
// takes, so that the caller learns of an obstacle before it gives up.
func (g *Group) answerDrain(ctx context.Context, from string, r drainRequest) (drainAnswer, error) {
	if r.Takes == nil {
		return drainAnswer{}, g.awaitOlderDrain(ctx, from)
	}
	ctx, cancel := context.WithTimeout(ctx, g.host.usualMove())
	defer cancel()
	obstacle := g.awaitDrain(ctx, from, r.Takes)
	return drainAnswer{&obstacle, g.failovers(from, r.Takes)}, nil
}

// failovers returns drainAnswer.Failovers.
func (g *Group) failovers(from string, takes map[string][]int) (names []string) {
	for _, s := range g.opened() {
		s.mu.Lock()
		taken := s.machine.TakenFrom(from)
		s.mu.Unlock()
		if slices.ContainsFunc(takes[s.opts.Name], func(shard int) bool { return shard >= 0 && taken.Has(shard) }) {
			names = append(names, s.opts.Name)
		}
	}
	return names
}

// awaitDrain waits until this node can confirm a drain. If it cannot before ctx
// ends, it returns why.
func (g *Group) awaitDrain(ctx context.Context, from string, takes map[string][]int) (obstacle string) {
	if !g.awaitDraining(ctx, from) {
		return "the status of the draining member has not arrived there"
	}
	for _, name := range slices.Sorted(maps.Keys(takes)) {
		s := g.find(name)
		if s == nil {
			return fmt.Sprintf("shards %.70q are not open there", name)
		}
		if obstacle := s.awaitRunning(ctx, takes[name]); obstacle != "" {
			return fmt.Sprintf("shards %q cannot start there, because %s", name, obstacle)
		}
	}
	for _, s := range g.opened() {
		if !s.await(ctx, func() bool { return s.routes.avoid(from) }) {
			return "its requests to the draining member are unanswered"
		}
	}
	return ""
}

// awaitDraining is awaitMember until a member is Draining, Visiting or gone.
func (g *Group) awaitDraining(ctx context.Context, name string) bool {
	return g.awaitMember(ctx, name, func(m *Member) bool { return m == nil || m.Retired })
}

// awaitMember waits until a condition holds for a member, which is nil unless it
// is in the view, or until this node is closed. It returns false if ctx ends
// before.
func (g *Group) awaitMember(ctx context.Context, name string, condition func(*Member) bool) bool {
	for ctx.Err() == nil && g.host.Closing.Err() == nil {
		v := g.host.Members.View()
		if condition(v.find(name)) {
			return true
		}
		select {
		case <-v.Outdated:
		case <-g.host.Closing.Done():
		case <-ctx.Done():
		}
	}
	return g.host.Closing.Err() != nil
}

// awaitRunning waits until shards run here, except those that are delayed after
// a crash. If they do not before ctx ends, or are not about to, it returns why.
func (s *Shards) awaitRunning(ctx context.Context, list []int) (obstacle string) {
	s.await(ctx, func() bool {
		waiting, delayed := s.machine.Waiting(), s.machine.Delayed()
		isMissing := func(shard int) bool { return s.jobs.running[shard] == nil && (shard < 0 || !delayed.Has(shard)) }
		switch {
		case !slices.ContainsFunc(list, isMissing):
			obstacle = ""
			return true
		case slices.ContainsFunc(list, func(shard int) bool { return shard >= 0 && waiting.Has(shard) }):
			obstacle = s.startObstacle()
			return false
		}
		obstacle = "it assigns them to another member"
		return true
	})
	return obstacle
}

// awaitOlderDrain answers a member of version 0.2.0, which does not say what it
// has run, and takes each answer as a confirmation. If this node closes, the
// caller need not wait for it.
func (g *Group) awaitOlderDrain(ctx context.Context, from string) error {
	g.awaitDraining(ctx, from)
	for _, s := range g.opened() {
		s.await(ctx, func() bool { return !s.machine.Awaits(from) })
	}
	if g.host.Closing.Err() != nil {
		return nil
	}
	return ctx.Err()
}
