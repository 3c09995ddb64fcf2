package cluster

// This file says why shards cannot start on this member. Problems, the errors of
// Drain and the readiness of the node all use these sentences. Each method that
// returns an obstacle returns "" if there is none, and its caller holds s.mu.

import (
	"fmt"
	"slices"
	"strings"
	"time"
)

// startObstacle says why the shards that wait have not started. It is never "".
func (s *Shards) startObstacle() string {
	running, late := s.machine.Obstacles()
	isVoter := func(name string) bool { return slices.Contains(s.opts.Voters, name) }
	switch voters := s.voterObstacle(); {
	case s.node.isDeaf():
		return "the node has not received any packet"
	case len(running) > 0:
		return "they have not ended on " + someNames(running)
	case voters != "":
		return voters
	case !s.machine.HasLease():
		return fmt.Sprintf("no majority of the %d voters confirms the node", len(s.opts.Voters))
	case len(late) > 0 && !slices.ContainsFunc(late, func(name string) bool { return !isVoter(name) }):
		return "these voters do not answer, list other members, or wait for the lease of a member that is gone: " + someNames(late)
	case len(late) > 0:
		return "these members do not answer or list other members: " + someNames(late)
	}
	return "another member claims them, or the cluster has only just started"
}

// voterObstacle says why the voters permit no move, as far as their profiles show.
func (s *Shards) voterObstacle() string {
	if absent := s.absentVoters(s.view); absent != "" {
		return absent
	}
	young := s.votersIn(s.view, func(o offer) bool { return o.Young })
	counting := s.votersIn(s.view, func(o offer) bool { return o.Count > 0 && !o.Young })
	if len(s.opts.Voters) > 0 && len(counting) <= len(s.opts.Voters)/2 {
		return fmt.Sprintf("voters count only %v after their start, and these are new: %s", 2*s.opts.Lease, someNames(young))
	}
	return ""
}

// absentVoters says which voters are missing if a view has no majority of them, or
// returns "". It does not need s.mu.
func (s *Shards) absentVoters(v *view) string {
	absent := s.votersIn(v, func(o offer) bool { return o.Count == 0 })
	if len(absent) == 0 || len(s.opts.Voters)-len(absent) > len(s.opts.Voters)/2 {
		return ""
	}
	return fmt.Sprintf("no majority of the %d voters has opened them, since these are missing: %s", len(s.opts.Voters), someNames(absent))
}

// votersIn selects voters by their offer. That of an absent one is the zero value.
func (s *Shards) votersIn(v *view, selected func(offer) bool) (names []string) {
	for _, name := range s.opts.Voters {
		var o offer
		if m := v.find(name); m != nil {
			o = m.profile.Shards[s.opts.Name]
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

// whyNoShards says why this node cannot take shards that other members run, or
// returns "". A rolling update must not stop those members then. While nobody runs
// the shards, the node may be what they lack, so there is no reason to wait.
func (s *serving) whyNoShards() string {
	for _, sh := range s.opened() {
		sh.lockCurrent()
		obstacle, othersRun := sh.takeObstacle(), sh.othersRun()
		sh.mu.Unlock()
		if obstacle != "" && othersRun {
			return fmt.Sprintf("it cannot take the shards %q, because %s", sh.opts.Name, obstacle)
		}
	}
	return ""
}

// takeObstacle says why this member could not take over a shard now. Once it could,
// only a lasting lack of its lease counts: what else stops moves, such as a failed
// member, stops them everywhere, and must not make all members unready.
func (s *Shards) takeObstacle() string {
	running, _ := s.machine.Obstacles()
	switch {
	case s.record.leaseless >= leaselessIntervals:
		return s.startObstacle()
	case s.record.couldTake || s.record.starts > 0 || len(running) > 0:
		return ""
	case s.runner == nil && s.record.intervals > 0: // it has had the time to call Run
		return ""
	case s.voterObstacle() != "" || !s.machine.HasLease() || !s.machine.Waiting().Empty():
		return s.startObstacle()
	}
	return ""
}

// othersRun reports whether other members run shards. Without a lease, this member
// asks for no reports, so it also assumes that of each member that calls Run and
// does not say otherwise. s.mu is held.
func (s *Shards) othersRun() bool {
	mayRun := func(m listed) bool {
		o := m.profile.Shards[s.opts.Name]
		return m.Name != s.opts.Self && m.Status != Starting && o.Runs && !o.Idle
	}
	return len(s.sightings.recent()) > 0 || len(s.opts.Voters) > 0 && slices.ContainsFunc(s.view.members, mayRun)
}

// updateReadiness is called in each probe interval. A member that waits with all
// others for the first shards of the cluster counts as able to take them, so that it
// stays ready when another one starts its shards a moment earlier.
func (s *Shards) updateReadiness() {
	s.mu.Lock()
	s.record.intervals++
	takesShards := slices.Contains(s.machine.Assignment().Members, s.opts.Self)
	isColdStart := !s.othersRun() && s.machine.HasLease() && !s.node.isDeaf()
	if takesShards && (isColdStart || s.takeObstacle() == "") {
		s.record.couldTake = true
	}
	s.mu.Unlock()
	if len(s.opts.Voters) > 0 {
		s.announceProgress()
	}
}

// announceProgress announces what the readiness of other members depends on.
func (s *Shards) announceProgress() {
	// An interval early, so that no voter is still called young when moves begin.
	young := time.Since(s.openedAt) < 2*s.opts.Lease-s.opts.ProbeInterval
	s.changeOffer(func(o *offer) {
		s.mu.Lock()
		defer s.mu.Unlock()
		o.Idle, o.Young = s.isIdle(), o.Young && young
	})
}
