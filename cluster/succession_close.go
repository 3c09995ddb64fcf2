package cluster

// This file finds out, in Close, whether shards go on without this member. If so, its
// data directory remembers who will have the newer state. If all members stop, it gets
// their last writes instead, so that each can restart without the others.

import (
	"context"
	"maps"
	"slices"
	"time"

	"github.com/memberlist/memberlist/internal/cluster/replica"
	"github.com/memberlist/memberlist/internal/cluster/succession"
	"github.com/memberlist/memberlist/internal/util/task"
)

// An outlook says what another member does after this one has closed.
type outlook uint8

const (
	ends      outlook = iota // it is gone, or drains and has no writes that this member lacks
	hasMore                  // it drains or is gone, and may have such writes
	observes                 // it stays, but runs no shards
	catchesUp                // it stays, and may run shards when it has fetched from this member
	goesOn                   // it stays, and may run shards
)

// successor is another member that has the shards open.
type successor struct {
	*listed
	outlook outlook
	isBusy  bool   // another answer may have another outlook, and it may need this member until then
	runs    bool   // it has ever offered to run them
	has     uint64 // its generation
}

// close is called when the node's shards have ended. Further calls wait for the first.
func (s *successions) close() {
	s.stopFollowing()
	var wasFrozen bool
	s.locked(func() { wasFrozen, s.isFrozen = s.isFrozen, true })
	if wasFrozen {
		<-s.closed
		return
	}
	defer close(s.closed)
	sets := s.all()
	if len(sets) == 0 {
		return
	}
	if s.node.view().hasDirs() { // also during Start, because others may have fetched from this node
		task.ForEach(sets, len(sets), func(_ int, set *shardSet) { s.leave(set) })
	}
	if s.node.started.Err() != nil { // forget the shards that the program has dropped
		s.locked(func() {
			maps.DeleteFunc(s.sets, func(_ string, set *shardSet) bool { return !set.isOpen && !set.Waits() })
		})
	}
	s.publish()
	signal(s.node.disk.urgent) // the rest of Close may not fit into a grace period
}

// leave notes who keeps the state of a set, if its shards go on.
func (s *successions) leave(set *shardSet) {
	var wall, next uint64
	s.node.updateStore(func(_ *replica.Member, t replica.Time) { wall = t.Wall })
	isLive := false
	s.locked(func() { next, isLive = set.Next(wall), set.IsLive })
	if !isLive && s.node.opts.Dir == "" && !slices.Contains(s.node.serving.group.Voters(set.name), s.node.conf.Name) {
		return // it stores nothing, and no member needs it
	}
	var others []*successor
	v := s.node.view()
	for i := range v.members {
		m := &v.members[i]
		if offer, isOpen := m.profile.Shards[set.name]; isOpen && m.Name != s.node.conf.Name && m.Status != Visiting {
			others = append(others, &successor{listed: m, runs: !offer.Observes})
		}
	}
	s.survey(set, others, next)
	keepers, generation := s.keepersAmong(set, others)
	s.locked(func() {
		if set.IsLive {
			generation = max(generation, next)
		}
		set.LeaveTo(keepers, generation)
	})
}

// survey asks the members for their outlook. Unless the shards go on in any case, it
// waits up to Options.LeaveTimeout for those that are busy.
func (s *successions) survey(set *shardSet, others []*successor, next uint64) {
	deadline := time.Now().Add(s.node.opts.LeaveTimeout)
	for open := others; ; time.Sleep(s.node.probeInterval() / 100) {
		task.ForEach(open, maxCalls, func(_ int, m *successor) { m.outlook, m.isBusy = s.outlookOf(set, m, next, deadline) })
		open = slices.DeleteFunc(slices.Clone(open), func(m *successor) bool { return !m.isBusy })
		if len(open) == 0 || time.Now().After(deadline) || s.isAny(set, others, goesOn) {
			return
		}
	}
}

// isAny reports whether a member that stays has an outlook, and its shards can confirm
// writes.
func (s *successions) isAny(set *shardSet, others []*successor, o outlook) bool {
	stays := func(voter string) bool {
		return slices.ContainsFunc(others, func(m *successor) bool { return m.Name == voter && m.outlook >= observes })
	}
	return slices.ContainsFunc(others, func(m *successor) bool { return m.outlook == o }) &&
		!areOutvoted(s.node.serving.group.Voters(set.name), stays)
}

// areOutvoted reports whether the voters that do not stay are a majority. They could
// restart the shards without any write that the others confirm from now on.
func areOutvoted(voters []string, stays func(string) bool) bool {
	return len(slices.DeleteFunc(slices.Clone(voters), stays)) > len(voters)/2
}

// outlookOf tells a member that this one closes, and fetches its last writes if it
// drains.
func (s *successions) outlookOf(set *shardSet, m *successor, next uint64, deadline time.Time) (o outlook, isBusy bool) {
	a, err := s.ask(s.node.closing, set, m.listed, next)
	if err != nil {
		return s.outlookOfSilent(set, m)
	}
	m.runs, m.has = m.runs || a.Report.Runs, a.Report.Has
	s.locked(func() {
		if !set.IsLive {
			set.Hear(m.keeper(), a.Report)
		}
	})
	switch {
	case a.Drains && (a.Writes || !s.fetchLast(set, m, a, deadline) && !a.isLegacy):
		return hasMore, true
	case a.Drains:
		return ends, a.Fetches
	case !m.runs && m.Status != Starting:
		return observes, a.Fetches
	case a.Fetches:
		return catchesUp, true
	}
	return goesOn, false
}

// outlookOfSilent returns the outlook of a member that has not answered.
func (s *successions) outlookOfSilent(set *shardSet, m *successor) (o outlook, isBusy bool) {
	s.node.mu.RLock()
	a, isPresent := s.node.store.Peer(m.Name)
	s.node.mu.RUnlock()
	var isFinal bool
	s.locked(func() { isFinal = set.final[m.profile.Process] })
	switch {
	case isFinal, m.Status == Draining && !m.runs:
		return ends, false
	case !isPresent || a.Closing || s.node.haveAllExited(s.node.closing, []string{m.Name}):
		if m.outlook == hasMore {
			return hasMore, false
		}
		return ends, false
	case m.Status == Draining:
		return hasMore, true
	case m.runs || m.Status == Starting:
		return goesOn, false
	}
	return observes, false
}

// fetchLast reports whether this node has all that it needs of a member whose shards
// have ended.
func (s *successions) fetchLast(set *shardSet, m *successor, a standingAnswer, deadline time.Time) bool {
	var needed uint64
	var isWanted bool
	s.locked(func() {
		needed = set.Needs
		isWanted = set.Wants(m.keeper(), a.Report) || set.IsLive && a.Report.IsLive && !set.final[m.profile.Process]
	})
	if !isWanted || s.node.opts.Dir == "" {
		return true
	}
	ctx, cancel := context.WithDeadline(s.node.closing, deadline)
	defer cancel()
	if !s.node.serving.group.Fetch(ctx, m.Name, s.node.store.Process) {
		return false
	}
	s.locked(func() { set.Fetched(m.keeper(), a.Report, needed) })
	return true
}

// keepersAmong returns the members that may get newer state than this one has, and
// their highest generation.
func (s *successions) keepersAmong(set *shardSet, others []*successor) (keepers []succession.Keeper, generation uint64) {
	continues, runs := s.isAny(set, others, goesOn) || s.isAny(set, others, catchesUp), false
	s.locked(func() { runs = set.Runs })
	s.node.mu.RLock()
	defer s.node.mu.RUnlock()
	store := s.node.store
	for _, m := range others {
		a, _ := store.Announcement(m.Name)
		hasState := store.SharesMaps(m.Name) || runs && store.HasAnyMap(m.Name)
		keeps := a.Stores && hasState && (m.runs || store.HasAllMaps(m.Name))
		if keeps && (m.outlook == hasMore || continues && m.outlook != ends) {
			keepers = append(keepers, m.keeper())
		}
		if m.outlook >= observes {
			generation = max(generation, m.has)
		}
	}
	return keepers, generation
}

// answerClose answers a member that closes. It waits only so long that the answer
// arrives in time.
func (s *successions) answerClose(ctx context.Context, set *shardSet, closer *listed, r standingRequest) (a standingAnswer) {
	ctx, cancel := context.WithTimeout(ctx, s.node.probeInterval()/2)
	defer cancel()
	a.Drains = s.node.serving.draining.Err() != nil
	process, isWanted := closer.profile.Process, false
	s.update(func() {
		if !a.Drains {
			r.Report = set.HearOfClose(closer.keeper(), r.Report, r.Next)
		}
	})
	s.locked(func() {
		needsLast := a.Drains && set.IsLive && r.Report.IsLive && set.Self.Dir != 0 && !set.final[process]
		isWanted = needsLast || set.Wants(closer.keeper(), r.Report)
	})
	a.Fetches = isWanted && !s.fetch(ctx, set, closer, r.Report)
	if !a.Fetches {
		s.noteFinal(set, process)
	}
	a.Writes = a.Drains && !s.node.serving.group.AwaitIdle(ctx, set.name)
	return a
}

// noteFinal records that this node has the last writes of a closing process, and forgets
// the processes that are gone.
func (s *successions) noteFinal(set *shardSet, process uint64) {
	v := s.node.serving.roster.view()
	s.mu.Lock()
	defer s.mu.Unlock()
	final := map[uint64]bool{process: true}
	for _, m := range v.members {
		if set.final[m.profile.Process] {
			final[m.profile.Process] = true
		}
	}
	set.final = final
}
