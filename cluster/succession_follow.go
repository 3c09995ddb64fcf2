package cluster

// This file finds and fetches the newest generation of a set of shards.

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"slices"
	"time"

	"github.com/memberlist/memberlist/internal/cluster/rpc"
	"github.com/memberlist/memberlist/internal/cluster/succession"
	"github.com/memberlist/memberlist/internal/util/task"
)

// maxConsulted is the number of members that are asked at once. Usually the first
// answer makes the others needless.
const maxConsulted = 8

// standingQuery exchanges the standings of two members in a set of shards.
var standingQuery = Query[standingRequest, standingAnswer]{Name: "\x00standing"}

type standingRequest struct {
	Shards string            `json:"shards"`
	Report succession.Report `json:"report"`
	// Next is 0 unless the caller closes, and its shards have ended. It is then the
	// result of succession.State.Next.
	Next uint64 `json:"next,omitempty"`
}

type standingAnswer struct {
	Report succession.Report `json:"report"`
	// The other fields are for a caller that closes.
	Drains  bool `json:"drains,omitempty"`
	Writes  bool `json:"writes,omitempty"`  // it drains, but its shards have not ended
	Fetches bool `json:"fetches,omitempty"` // the caller's maps have not arrived yet

	isLegacy bool // the member does not know the query, and the answer is inferred
}

// report returns this node's report for a member.
func (s *successions) report(set *shardSet, to string) succession.Report {
	s.node.mu.RLock()
	hasAllMaps := s.node.store.HasAllMaps(to)
	s.node.mu.RUnlock()
	s.mu.Lock()
	defer s.mu.Unlock()
	return succession.Report{Standing: set.Standing, IsLive: set.IsLive, HasAllMaps: hasAllMaps}
}

// ask calls standingQuery, and gives the member a probe interval.
func (s *successions) ask(ctx context.Context, set *shardSet, m *listed, next uint64) (a standingAnswer, err error) {
	ctx, cancel := context.WithTimeout(ctx, s.node.probeInterval())
	defer cancel()
	request, _ := json.Marshal(standingRequest{set.name, s.report(set, m.Name), next}) // cannot fail for these types
	response, err := s.node.call(ctx, m.Name, standingQuery.Name, request)
	switch offer, isOpen := m.profile.Shards[set.name]; {
	case errors.Is(err, rpc.ErrNoHandler): // 0.16.3 runs its shards without a wait
		a = standingAnswer{Drains: m.profile.hasFinalStatus(), isLegacy: true}
		a.Report.Runs, a.Report.IsLive = isOpen && !offer.Observes, offer.Runs && m.Status != Starting
		return a, nil
	case err != nil:
		return a, err
	}
	return a, json.Unmarshal(response, &a)
}

// answer is the handler of standingQuery.
func (s *successions) answer(ctx context.Context, from string, r standingRequest) (a standingAnswer, _ error) {
	var set *shardSet
	s.locked(func() { set = s.sets[r.Shards] })
	if set == nil {
		return a, nil
	}
	switch caller := s.node.serving.roster.view().find(from); {
	case caller == nil:
	case r.Next == 0:
		_, isOpen := caller.profile.Shards[set.name]
		s.update(func() {
			if isOpen || set.IsLive { // a program that has dropped the shards makes nobody wait
				set.Hear(caller.keeper(), r.Report)
			}
		})
	default:
		a = s.answerClose(ctx, set, caller, r)
	}
	a.Report = s.report(set, from)
	return a, nil
}

// start begins to follow the sets that are not followed yet. It is called when the
// node has started, and for each set that is opened later.
func (s *successions) start() {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, set := range s.sets {
		if !set.isFollowed && (set.isOpen || set.Waits()) {
			set.isFollowed = s.node.tasks.Go(func() { s.follow(set) })
		}
	}
}

// follow consults members until this one is live, or closes.
func (s *successions) follow(set *shardSet) {
	var polledAt time.Time
	for ran := false; s.following.Err() == nil; {
		v, interval := s.node.view(), s.node.probeInterval()
		s.mu.Lock()
		members, changed, isLive, runs := set.unconsulted(v), s.changed, set.IsLive, set.Runs
		mayPoll := (runs && set.isOpen || set.Waits()) && v.hasDirs()
		s.mu.Unlock()
		if isLive {
			return
		}
		if runs != ran { // the node stores that, and could not become live before
			ran, polledAt = runs, time.Time{}
			s.publish()
		}
		members = s.mostPromising(set.name, members)
		if mayPoll && time.Since(polledAt) >= interval {
			members, polledAt = s.withRunner(set.name, members, v), time.Now()
		}
		if len(members) > 0 && s.consult(set, members) {
			continue
		}
		var again <-chan time.Time
		if len(members) > 0 { // a member has failed to answer, or has only been polled
			changed, again = nil, time.After(interval/10)
		} else if mayPoll {
			again = time.After(interval - time.Since(polledAt))
		}
		select {
		case <-changed:
		case <-v.outdated:
		case <-again:
		case <-s.following.Done():
		}
	}
}

// hasDirs reports whether a member with shards has a data directory.
func (v *view) hasDirs() bool {
	return slices.ContainsFunc(v.members, func(m listed) bool { return m.profile.Dir != 0 })
}

// mostPromising returns a few of the members, and prefers those with the newest state.
func (s *successions) mostPromising(name string, members []*listed) []*listed {
	s.node.rand.Shuffle(len(members), func(i, j int) { members[i], members[j] = members[j], members[i] })
	slices.SortStableFunc(members, func(a, b *listed) int {
		return cmp.Compare(b.profile.Generations[name].Has, a.profile.Generations[name].Has)
	})
	return members[:min(len(members), maxConsulted)]
}

// withRunner adds a random member that offers to run the shards. No announcement shows
// that a member is live, or that it knows of a removal.
func (s *successions) withRunner(name string, members []*listed, v *view) []*listed {
	var runners []*listed
	for i := range v.members {
		if m := &v.members[i]; m.profile.Shards[name].Runs && m.Name != s.node.conf.Name && !slices.Contains(members, m) {
			runners = append(runners, m)
		}
	}
	if len(runners) == 0 {
		return members
	}
	return append(members, runners[s.node.rand.IntN(len(runners))])
}

// consult asks members, and fetches from the one with the newest maps that this node
// needs. It reports whether that has finished a consultation.
func (s *successions) consult(set *shardSet, members []*listed) (hasProgressed bool) {
	reports := make([]*succession.Report, len(members))
	task.ForEach(members, len(members), func(i int, m *listed) {
		if a, err := s.ask(s.following, set, m, 0); err == nil {
			reports[i] = &a.Report
		}
	})
	var source *listed
	var best succession.Report
	s.update(func() {
		set.source = ""
		for i, m := range members {
			if r := reports[i]; r != nil {
				set.Hear(m.keeper(), *r)
			}
		}
		for i, m := range members {
			switch r := reports[i]; {
			case r == nil:
			case !set.Wants(m.keeper(), *r):
				hasProgressed = hasProgressed || set.consulted[m.Name] != set.visitOf(m)
				set.consulted[m.Name] = set.visitOf(m)
			case source == nil || !best.IsLive && (r.IsLive || r.Has > best.Has):
				source, best = m, *r
			}
		}
		if source != nil && (best.IsLive || best.Has >= set.Needs) {
			set.source = source.Name
		}
	})
	return source != nil && s.fetch(s.following, set, source, best) || hasProgressed
}

// fetch gets all entries of a member that has given a report. It returns false if they
// have not arrived yet. Another call then continues.
func (s *successions) fetch(ctx context.Context, set *shardSet, m *listed, r succession.Report) bool {
	var needed uint64
	s.locked(func() { needed = set.Needs })
	if !s.node.serving.group.Fetch(ctx, m.Name, s.node.store.Process) {
		return false
	}
	s.update(func() {
		set.Fetched(m.keeper(), r, needed)
		set.source = ""
	})
	return true
}
