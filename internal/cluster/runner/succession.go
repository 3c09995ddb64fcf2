package runner

// This file has what the node needs to carry out package succession.

import (
	"context"

	"github.com/memberlist/memberlist/internal/cluster/rpc"
)

// Fetch gets the entries of the maps that a member shares with this one, whose process
// is given. It returns false if they have not all arrived within rpc.RequestTTL.
func (g *Group) Fetch(ctx context.Context, member string, process uint64) bool {
	ctx, cancel := context.WithTimeout(ctx, rpc.RequestTTL)
	defer cancel()
	f := fetcher{process: process, link: g.host, maps: g.host}
	complete, _ := f.askForMaps(ctx, member, true)
	return complete
}

// AwaitIdle waits until none of the shards with a name runs on this member. It returns
// false if ctx ends before.
func (g *Group) AwaitIdle(ctx context.Context, name string) bool {
	s := g.find(name)
	return s == nil || s.await(ctx, s.isIdleLocked)
}

// Voters returns the voters of the shards with a name, if they are open and have any.
// The slice must not be modified.
func (g *Group) Voters(name string) []string {
	if s := g.find(name); s != nil {
		return s.opts.Voters
	}
	return nil
}

// RunningWithVoters yields the name and the voters of the shards that have a quorum, and
// of which some run on this member.
func (g *Group) RunningWithVoters(yield func(name string, voters []string) bool) {
	for _, s := range g.opened() {
		if len(s.opts.Voters) == 0 {
			continue
		}
		s.mu.Lock()
		isIdle := s.isIdleLocked()
		s.mu.Unlock()
		if !isIdle && !yield(s.opts.Name, s.opts.Voters) {
			return
		}
	}
}
