package cluster

// This file carries the requests and fetches of the machines in succession.go.

import (
	"context"
	"encoding/json"
	"slices"
	"time"

	"github.com/memberlist/memberlist/internal/cluster/succession"
	"github.com/memberlist/memberlist/internal/util/task"
)

var (
	// standingQuery exchanges the standings of two members in a set of shards.
	standingQuery = Query[succession.Request, succession.Answer]{Name: "\x00standing"}
	// giveUpQuery calls removeHere with a member's name.
	giveUpQuery = Query[[]byte, bool]{Name: "\x00give up"}
)

// carryOut does in the background what a machine has asked for at the given time.
func (s *successions) carryOut(set *shardSet, out succession.Output, now time.Duration) {
	n := s.node
	if len(out.Asks) > 0 {
		n.tasks.Go(func() { task.ForEach(out.Asks, maxCalls, func(_ int, a succession.Ask) { s.ask(set, a) }) })
	}
	for _, f := range out.Fetches {
		n.tasks.Go(func() {
			ctx, cancel := context.WithTimeout(n.closing, f.Until-now)
			defer cancel()
			s.fetch(ctx, set, f)
		})
	}
}

// ask calls standingQuery, and gives the member a probe interval.
func (s *successions) ask(set *shardSet, ask succession.Ask) {
	ctx, cancel := context.WithTimeout(s.node.closing, s.node.probeInterval())
	defer cancel()
	request, _ := json.Marshal(ask.Request) // cannot fail for this type
	response, err := s.node.call(ctx, ask.To.Name, standingQuery.Name, request)
	var a succession.Answer
	if err == nil && json.Unmarshal(response, &a) == nil {
		s.input(set, func(m *succession.Machine) { m.Answered(ask, a) })
		return
	}
	isGone := ask.Request.IsOfClose() && s.isGone(ask.To.Name)
	s.input(set, func(m *succession.Machine) { m.Unanswered(ask, isGone) })
}

// isGone reports whether a member has exited, or is about to.
func (s *successions) isGone(member string) bool {
	n := s.node
	n.mu.RLock()
	a, isPresent := n.store.Peer(member)
	n.mu.RUnlock()
	return !isPresent || a.Closing || n.haveAllExited(n.closing, []string{member})
}

// fetch carries out a fetch, and reports whether all entries have arrived.
func (s *successions) fetch(ctx context.Context, set *shardSet, f succession.Fetch) (isComplete bool) {
	isComplete = s.node.serving.group.Fetch(ctx, f.From.Name, s.node.store.Process)
	s.input(set, func(m *succession.Machine) { m.Fetched(f, isComplete) })
	return isComplete
}

// answer is the handler of standingQuery. It waits only so long that the answer arrives
// in time.
func (s *successions) answer(ctx context.Context, from string, r succession.Request) (a succession.Answer, _ error) {
	set := s.find(r.Shards)
	if set == nil {
		return a, nil
	}
	ctx, cancel := context.WithTimeout(ctx, s.node.probeInterval()/2)
	defer cancel()
	var f *succession.Fetch
	s.input(set, func(m *succession.Machine) { a, f = m.Asked(from, r) })
	a.Fetches = f != nil && !s.fetch(ctx, set, *f)
	a.Writes = a.Drains && !s.node.serving.group.AwaitIdle(ctx, set.name)
	s.read(set, func(m *succession.Machine) { a.Report = m.Report(from) })
	return a, nil
}

// remove gives up a member's state, and reports whether shards are known to have waited
// for it. A node that has not waited tells the members that do, in the background.
func (s *successions) remove(member string) (wasAwaited bool) {
	if s.removeHere(member) {
		return true
	}
	var waiting []string
	for _, m := range s.node.view().members {
		for _, g := range m.profile.Generations {
			if g.Waits() {
				waiting, wasAwaited = append(waiting, m.Name), wasAwaited || slices.Contains(g.Awaited, member)
			}
		}
	}
	s.node.tasks.Go(func() {
		task.ForEach(slices.Compact(waiting), maxCalls, func(_ int, name string) {
			_, _ = giveUpQuery.Call(s.node.closing, s.node, name, []byte(member)) // one member suffices, and tells the others
		})
	})
	return wasAwaited
}

func (s *successions) removeHere(member string) (wasAwaited bool) {
	for _, set := range s.all() {
		s.input(set, func(m *succession.Machine) { wasAwaited = m.Remove(member) || wasAwaited })
	}
	return wasAwaited
}
