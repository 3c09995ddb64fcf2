package runner

// This file has the waits at the end of a node's start. They spare its first
// requests a timeout. No shard depends on them, so they may end early.

import (
	"cmp"
	"context"
	"log/slog"
	"slices"
	"sync"
	"time"

	"github.com/memberlist/memberlist/internal/cluster/shards"
)

// AwaitRecovery waits while no shard can start because voters wait for their clocks, or
// until ctx is done.
func (g *Group) AwaitRecovery(ctx context.Context) {
	for _, s := range g.opened() {
		v := g.host.View()
		if reason := s.voters.recovering(v); reason != "" {
			s.logWait(reason)
		}
		for ; s.voters.recovering(v) != ""; v = g.host.View() {
			select {
			case <-v.Outdated:
			case <-ctx.Done():
				return
			}
		}
	}
}

func (s *Shards) logWait(reason string) {
	s.group.opts.Log.Event(slog.LevelInfo, "Start waits for "+s.subject().Say("shards", "a KV"), s.subject().attr(), slog.String("reason", reason))
}

// AwaitServing waits until all shards admit a query, but only as long as a cold start
// takes, and only while the members permit one. If some shards admit it, the others get a
// probe interval: they are about to start, or wait for a failover.
func (s *Shards) AwaitServing(ctx context.Context, query string) {
	interval := s.opts.ProbeInterval
	ctx, cancel := context.WithTimeout(ctx, s.startDelay()+2*interval)
	defer cancel()
	defer time.AfterFunc(interval, s.explainWait).Stop()
	if serving := s.awaitMore(ctx, query, nil, 1); !serving.Empty() {
		ctx, cancel := context.WithTimeout(ctx, interval)
		defer cancel()
		s.awaitMore(ctx, query, serving, s.opts.Count)
	}
}

// startDelay returns how long the shards wait if all members start together.
func (s *Shards) startDelay() time.Duration {
	if s.opts.SettlesAtOnce {
		return 2 * s.opts.Lease
	}
	return max(2*s.opts.Lease, shards.SettleIntervals*s.opts.ProbeInterval)
}

// explainWait logs why AwaitServing has not returned.
func (s *Shards) explainWait() {
	s.lockCurrent()
	now := s.situationLocked()
	s.mu.Unlock()
	if now.isWaiting {
		s.logWait(now.obstacle())
		return
	}
	s.logWait(cmp.Or(s.voters.obstacle(now.view), s.voters.tooBlank(now.view), "no owner serves yet; see the log of the owners"))
}

// awaitMore adds the shards that admit a query to a set, until that has n of them. It
// returns earlier if ctx ends, or if the members permit no start.
func (s *Shards) awaitMore(ctx context.Context, query string, serving shards.Set, n int) shards.Set {
	for pause := time.Duration(0); serving.Len() < n && s.mayStart(); pause = s.router.nextPause(pause) {
		select {
		case <-time.After(pause):
			serving = serving.Union(s.router.surveyOwners(ctx, s.table.Load(), query, pause))
		case <-ctx.Done():
			return serving
		}
	}
	return serving
}

// mayStart reports whether the shards can start without a change of members.
func (s *Shards) mayStart() bool {
	s.lockCurrent()
	defer s.mu.Unlock()
	return s.voters.tooFew(s.view) == "" && len(s.machine.Conflicts()) == 0 && !s.host.AwaitsSeeds(s.opts.Name)
}

// surveyOwners returns the shards that admit a query on their owner, or on a member that
// it names. t may be nil. The answer of a slow owner is left to the next call, which also
// takes one that has arrived in the pause before it.
func (r *router) surveyOwners(ctx context.Context, t *ownerTable, query string, pause time.Duration) (serving shards.Set) {
	if t == nil {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, usualMove(r.probeInterval))
	defer cancel()
	answers := make([]surveyAnswer, len(t.members))
	var surveys sync.WaitGroup
	for i, m := range t.members {
		if slices.Contains(t.owners, int32(i)) {
			surveys.Go(func() { answers[i] = r.survey(ctx, surveyID{m.Name, query}, pause) })
		}
	}
	surveys.Wait()
	for shard, owner := range t.owners {
		if a := answers[owner]; a.Admitting.Has(shard) || runnerOf(a.Elsewhere, shard) != "" {
			serving = serving.Union(shards.SetOf(shard))
		}
	}
	return serving
}
