package runner

// This file carries out the transfers and fetches by which the machine makes the
// contents of maps follow a shard.

import (
	"context"
	"time"

	"github.com/memberlist/memberlist/internal/cluster/rpc"
	"github.com/memberlist/memberlist/internal/cluster/shards"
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

// beginFetch carries out shards.Output.Fetch. s.mu is held.
func (s *Shards) beginFetch(ref uint64, extends bool) {
	s.cancelFetch()
	if !extends {
		if s.fetch != nil {
			s.fetch.cancel()
		}
		s.fetch = s.fetcher.newFetch(s.closing)
	}
	ctx, cancel := context.WithCancel(s.fetch.ctx)
	s.cancelFetch = cancel
	go s.awaitFetch(ctx, s.fetch, ref)
}

// awaitFetch tells the machine when a fetch is complete.
func (s *Shards) awaitFetch(ctx context.Context, f *fetch, ref uint64) {
	if !s.host.AwaitNewest(ctx, s.opts.Name) {
		return
	}
	stalled, err := f.complete(ctx, s.host.View)
	if err != nil {
		return
	}
	s.host.AdoptMaps()
	s.step(func(m *shards.Machine, t shards.Time) *shards.Output {
		for _, name := range stalled {
			s.monitor.reportStall(shards.Stall{From: name, To: s.opts.Self})
		}
		return m.Fetched(t, ref)
	})
}

// fetcher gets the changes of maps from other members.
type fetcher struct {
	name         string // of the shards
	self         string
	process      uint64
	voters       voters
	usualMove    time.Duration
	leaveTimeout time.Duration
	link         caller
	maps         Maps
}

// fetchResult says how the fetch from one member has ended.
type fetchResult uint8

const (
	noResult        fetchResult = iota
	fetched                     // this member has all that it needs of the other one
	transferStalled             // the other one answers, but its entries do not arrive
	sourceSilent                // it has not answered for LeaveTimeout
	sourceSkipped               // it is not needed, and its first answer has not come soon
	sourceGone
)

// fetchFrom waits until this member has all entries of another one, or that is
// gone. It gives up if the transfer makes no progress for LeaveTimeout, and in
// any case after rpc.RequestTTL. So a transfer after a failure takes at most 30
// seconds.
//
// A member that is not needed, such as an observer, is skipped if its first
// answer does not come soon. If it is unresponsive, it delays a failover by 0.6
// seconds with DefaultLANConfig. The shards then start without its writes, and
// no problem is reported.
func (f *fetcher) fetchFrom(ctx context.Context, member string, isNeeded bool) fetchResult {
	ctx, cancel := context.WithTimeout(ctx, rpc.RequestTTL)
	defer cancel()
	results := make(chan fetchResult, 2)
	go func() {
		switch complete, err := f.askForMaps(ctx, member, true); {
		case complete:
			results <- fetched
		case err == nil:
			results <- transferStalled
		case isAbsent(err):
			results <- sourceGone
		}
	}()
	go func() { results <- f.watchFetch(ctx, member, isNeeded) }()
	return <-results
}

// watchFetch compares digests with a member until they are equal, because gossip
// may be faster than a stream, or until the member does not answer.
func (f *fetcher) watchFetch(ctx context.Context, member string, isNeeded bool) fetchResult {
	patience, unanswered := 2*f.usualMove, sourceSkipped
	for hasAnswered := false; ; hasAnswered = true {
		if isNeeded || hasAnswered {
			patience, unanswered = f.leaveTimeout, sourceSilent
		}
		select {
		case <-time.After(f.usualMove / 2):
		case <-ctx.Done():
			return transferStalled
		}
		asking, cancel := context.WithTimeout(ctx, patience)
		complete, err := f.askForMaps(asking, member, false)
		cancel()
		switch {
		case complete:
			return fetched
		case isAbsent(err):
			return sourceGone
		case err != nil:
			return unanswered
		}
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
	if !g.host.MayHaveConfirmed() {
		return true, nil
	}
	isCaller := func(m *Member) bool { return m != nil && m.Process == r.Process }
	isListed := func() bool { return isCaller(g.host.View().find(from)) }
	if !r.Deliver {
		return isListed() && r.Digest == g.host.Digest(from), nil
	}
	for {
		g.roster.await(ctx, from, isCaller)
		if !isListed() {
			return false, nil
		}
		complete := r.Digest == g.host.Digest(from) || !g.host.Deliver(from)
		if isListed() { // otherwise Deliver has ended because the caller seemed gone
			return complete, nil
		}
	}
}
