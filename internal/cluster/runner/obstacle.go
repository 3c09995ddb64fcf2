package runner

// This file says why shards cannot start on this member. Problems, the errors
// of Drain and the readiness of the node all use these sentences. The callers
// of its methods hold s.mu, unless a comment says otherwise.

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
)

// startObstacle says why the shards that wait have not started. It is never "".
func (s *Shards) startObstacle() string {
	running, late := s.machine.Obstacles()
	isNoVoter := func(name string) bool { return !slices.Contains(s.opts.Voters, name) }
	switch voters := s.voterObstacle(); {
	case s.host.Link.GetsNoPackets():
		return "the node has not received any packet"
	case len(running) > 0:
		return "they have not ended on " + someNames(running)
	case s.machine.IsFetching() && len(late) == 0:
		return "the changes of maps have not arrived from all members"
	case voters != "":
		return voters
	case !s.machine.HasLease():
		return fmt.Sprintf("no majority of the %d voters confirms the node", len(s.opts.Voters))
	case len(late) > 0 && !slices.ContainsFunc(late, isNoVoter):
		return "these voters do not answer, list other members, or wait for the lease of a member that is gone: " + someNames(late)
	case len(late) > 0:
		return "these members do not answer or list other members: " + someNames(late)
	}
	return "another member bids for them, or the cluster has only just started"
}

// voterObstacle says why the voters permit no move, as far as their profiles
// show, or returns "".
func (s *Shards) voterObstacle() string {
	return cmp.Or(s.absentVoters(s.view), s.youngVoters())
}

// youngVoters says which voters are new if too few others count, or returns "".
func (s *Shards) youngVoters() string {
	young := s.votersIn(s.view, func(o Offer) bool { return o.Young })
	counting := s.votersIn(s.view, func(o Offer) bool { return o.Count > 0 && !o.Young })
	if len(s.opts.Voters) > 0 && len(counting) <= len(s.opts.Voters)/2 {
		return fmt.Sprintf("voters count only %v after their start, and these are new: %s", 2*s.opts.Lease, someNames(young))
	}
	return ""
}

// absentVoters says which voters are missing if a view has no majority of them,
// or returns "". It does not need s.mu.
func (s *Shards) absentVoters(v *View) string {
	absent := s.votersIn(v, func(o Offer) bool { return o.Count == 0 })
	if len(absent) == 0 || len(s.opts.Voters)-len(absent) > len(s.opts.Voters)/2 {
		return ""
	}
	return fmt.Sprintf("no majority of the %d voters has opened them, since these are missing: %s", len(s.opts.Voters), someNames(absent))
}

// IsCutOff reports whether this node runs shards or offers to, but reaches no
// majority of their voters. It takes Shards.mu.
func (g *Group) IsCutOff() bool {
	return slices.ContainsFunc(g.opened(), func(s *Shards) bool {
		if len(s.opts.Voters) == 0 {
			return false
		}
		s.lockCurrent()
		defer s.mu.Unlock()
		lacksVoters := s.absentVoters(s.view) != "" || !s.machine.HasLease()
		return lacksVoters && (s.isWilling() || !s.isIdle())
	})
}

// votersIn selects voters by their offer. That of an absent one is the zero
// value.
func (s *Shards) votersIn(v *View, selected func(Offer) bool) (names []string) {
	for _, name := range s.opts.Voters {
		var o Offer
		if m := v.find(name); m != nil {
			o = m.Offers[s.opts.Name]
		}
		if selected(o) {
			names = append(names, name)
		}
	}
	return names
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
