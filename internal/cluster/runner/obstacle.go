package runner

// This file says why shards cannot start on this member. Problems, the errors
// of Drain and the readiness of the node all use these sentences.

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
)

// situation has the facts that decide whether shards can start on this member.
type situation struct {
	view   *View
	voters voters

	isInRun       bool // Shards.Run is in progress
	isClient      bool // see Shards.isClient
	isWaiting     bool // some shards are assigned here, and should start
	isFetching    bool
	isHeld        bool // the fetch waits for newer state, which the host reports
	isFull        bool // the fetch has stalled, and the store has no room for it
	hasLease      bool // or needs none; for a client, most voters are members
	getsNoPackets bool
	awaitsNewest  bool // some member may have newer state; only for a KV with voters

	conflict string // see voters.conflict

	running []string // members on which granted shards have not ended
	late    []string // members whose report is missing
}

// situationLocked returns the current situation.
func (s *Shards) situationLocked() situation {
	running, late := s.machine.Obstacles()
	hasLease := s.machine.HasLease()
	if s.isClient() {
		hasLease = s.voters.tooFew(s.view) == ""
	}
	return situation{
		view: s.view, voters: s.voters, conflict: s.voters.conflict(s.view, s.machine.Conflicts()), running: running, late: late,
		isInRun: s.run != nil, isWaiting: !s.machine.Waiting().Empty(), isFetching: s.machine.IsFetching(),
		isFull:       s.isFull.Load(),
		isHeld:       s.machine.IsFetching() && s.host.AwaitsNewest(s.opts.Name),
		awaitsNewest: s.opts.OnlyVotersRun && s.host.AwaitsNewest(s.opts.Name),
		isClient:     s.isClient(), hasLease: hasLease, getsNoPackets: s.host.GetsNoPackets(),
	}
}

// obstacle says why the shards that wait have not started. It is never "".
func (s situation) obstacle() string {
	isNoVoter := func(name string) bool { return !slices.Contains(s.voters.names, name) }
	say := s.voters.subject().Say
	switch voters := s.voters.obstacle(s.view); {
	case s.getsNoPackets:
		return "the node has not received any packet"
	case s.conflict != "":
		return s.conflict
	case len(s.running) > 0:
		return say("they have not ended on ", "calls for these keys still run on ") + someNames(s.running)
	case s.isHeld:
		return say("they wait for a member that may have newer state", "it waits for a member that may have newer data")
	case s.isFetching && s.voters.tooBlank(s.view) != "":
		return s.voters.tooBlank(s.view)
	case s.isFull && voters == "" && s.hasLease:
		return say(noRoom, kvNoRoom)
	case s.isFetching && len(s.late) == 0:
		return say("the changes of maps have not arrived from all members", "the latest changes have not arrived from the other members")
	case voters != "":
		return voters
	case !s.hasLease:
		return fmt.Sprintf("no majority of the %d voters confirms the node", len(s.voters.names))
	case len(s.late) > 0 && !slices.ContainsFunc(s.late, isNoVoter):
		return "these voters do not answer, list other members, or wait for the lease of a member that is gone: " + someNames(s.late)
	case len(s.late) > 0:
		return "these members do not answer or list other members: " + someNames(s.late)
	}
	return say("another member bids for them", "another member bids for the keys") + ", or the cluster has only just started"
}

// quorumObstacle implements placement.
func (s *Shards) quorumObstacle(owner string) string {
	if len(s.opts.Voters) == 0 {
		return ""
	}
	s.lockCurrent()
	defer s.mu.Unlock()
	q, v := s.voters, s.view
	reason := cmp.Or(q.conflict(v, s.machine.Conflicts()), q.tooFew(v), q.recovering(v))
	m := v.find(owner)
	isIdle := m != nil && m.Offers[q.shards].Idle
	switch {
	case reason != "":
		return reason
	case owner == s.opts.Self && !s.machine.HasLease():
		return fmt.Sprintf("no majority of the %d voters confirms the lease of this node", len(q.names))
	case !isIdle:
		return ""
	case q.tooBlank(v) != "" && s.host.AreShared(owner):
		return q.tooBlank(v)
	case m.Offers[q.shards].Full:
		return noRoom
	case s.hasSeenOwner:
		return "its owner waits for a lease, which takes up to two leases after a failure or a restart of voters"
	}
	return fmt.Sprintf("the shards wait for their first lease, which takes about %v after the start of the voters", s.startDelay())
}

// maxNamed is the number of members that a sentence names. People read it.
const maxNamed = 3

// someNames returns the first names of a list, quoted.
func someNames(names []string) string {
	text := strings.Trim(fmt.Sprintf("%q", names[:min(len(names), maxNamed)]), "[]")
	if len(names) > maxNamed {
		text += fmt.Sprintf(" and %d more", len(names)-maxNamed)
	}
	return text
}
