package runner

// This file carries out the transfers and fetches by which the machine makes the
// contents of maps follow a shard.

import (
	"context"
	"time"

	"github.com/memberlist/memberlist/internal/cluster/protocol"
	"github.com/memberlist/memberlist/internal/cluster/rpc"
	"github.com/memberlist/memberlist/internal/cluster/shards"
	"github.com/memberlist/memberlist/internal/task"
)

// transfer sends a member all entries that it lacks, and tells the machine.
func (s *Shards) transfer(tr shards.Transfer) {
	stalled := s.host.Deliver(tr.To)
	s.step(func(m *shards.Machine, t shards.Time) *shards.Output { return m.Transferred(t, tr, stalled) })
}

// awaitTransfers is for a member that closes. It waits until the next owners
// have the state of its shards.
func (s *Shards) awaitTransfers() {
	s.await(s.closing, func() bool { return !s.machine.IsTransferring() })
}

// beginFetch gets the changes of all members that share a map with this one. Any
// of them may have confirmed a Sync, also without these shards. s.mu is held.
func (s *Shards) beginFetch(ref uint64) {
	s.cancelFetch()
	ctx, cancel := context.WithCancel(s.closing)
	s.cancelFetch = cancel
	var sources []*Member
	for i := range s.view.Members {
		if m := &s.view.Members[i]; m.Name != s.opts.Self && m.Protocol >= protocol.Fetches && s.host.AreShared(m.Name) {
			sources = append(sources, m)
		}
	}
	go func() {
		defer cancel()
		stalled := make([]bool, len(sources))
		task.ForEach(sources, maxCalls, func(i int, m *Member) { stalled[i] = s.fetcher.fetchFrom(ctx, m) })
		s.step(func(m *shards.Machine, t shards.Time) *shards.Output {
			for i, source := range sources {
				if stalled[i] && ctx.Err() == nil {
					s.monitor.reportStall(shards.Stall{From: source.Name, To: s.opts.Self})
				}
			}
			return m.Fetched(t, ref)
		})
	}()
}

// fetcher gets the changes of maps from other members.
type fetcher struct {
	name         string // of the shards
	process      uint64
	usualMove    time.Duration
	leaveTimeout time.Duration
	link         caller
	maps         Maps
}

// fetchFrom waits until this member has all entries of another one, or that is
// gone. It gives up if the transfer makes no progress for LeaveTimeout, and in
// any case after rpc.RequestTTL.
func (f *fetcher) fetchFrom(ctx context.Context, m *Member) (stalled bool) {
	ctx, cancel := context.WithTimeout(ctx, rpc.RequestTTL)
	defer cancel()
	results := make(chan bool, 2)
	go func() {
		if complete, err := f.askForMaps(ctx, m.Name, true); err == nil || isAbsent(err) {
			results <- err == nil && !complete
		}
	}()
	go func() { results <- f.watchFetch(ctx, m) }()
	return <-results
}

// watchFetch compares digests with a member until they are equal, because gossip
// may be faster than a stream, or until the member does not answer. One that is
// no participant may have failed, and must not hold the shards up until that is
// detected. So it counts as unreachable unless its first answer comes soon.
func (f *fetcher) watchFetch(ctx context.Context, m *Member) (stalled bool) {
	offer := m.Offers[f.name]
	isReachable := offer.Count > 0 && !offer.Observes
	for {
		select {
		case <-time.After(f.usualMove / 2):
		case <-ctx.Done():
			return true
		}
		patience := 2 * f.usualMove
		if isReachable {
			patience = f.leaveTimeout
		}
		asking, cancel := context.WithTimeout(ctx, patience)
		complete, err := f.askForMaps(asking, m.Name, false)
		cancel()
		switch {
		case complete || isAbsent(err):
			return false
		case err != nil:
			return isReachable
		}
		isReachable = true
	}
}

// fetchQuery asks whether the caller has all entries of the maps of a member. The
// response is true or false.
const fetchQuery = "\x00fetch"

type fetchRequest struct {
	Process uint64 `json:"p"`           // of the caller
	Digest  uint64 `json:"d"`           // of the maps of the caller
	Deliver bool   `json:"t,omitempty"` // the member first sends what the caller lacks
}

// askForMaps calls fetchQuery.
func (f *fetcher) askForMaps(ctx context.Context, member string, deliver bool) (complete bool, err error) {
	request := fetchRequest{f.process, f.maps.Digest(member), deliver}
	return callJSON[bool](ctx, f.link, member, fetchQuery, request)
}

// answerFetch handles fetchQuery. A caller that has just started may be faster
// than its announcement, without which it seems to have no maps.
func (g *Group) answerFetch(ctx context.Context, from string, r fetchRequest) (complete bool, err error) {
	isCaller := func(m *Member) bool { return m != nil && m.Process == r.Process }
	if r.Deliver {
		g.roster.await(ctx, from, isCaller)
	}
	if !isCaller(g.host.View().find(from)) {
		return false, nil
	}
	return r.Digest == g.host.Digest(from) || r.Deliver && !g.host.Deliver(from), nil
}
