package runner

// This file decides whether shards keep a node from being ready.

import (
	"fmt"
	"slices"
	"time"
)

// readiness is what Shards remember to decide whether the node is ready.
// Neither field is ever reset.
type readiness struct {
	hasWaited bool // the program has had a probe interval to call Run
	couldTake bool // this member has once been able to take shards
}

// CheckTakesShards returns an error if this node cannot take shards that other
// members run. A rolling update must not stop those members then. While nobody
// runs the shards, the node may be what they lack, so there is no reason to
// wait.
func (g *Group) CheckTakesShards() error {
	// A seed that has restarted lists the others before it knows what they run.
	mayRun := g.host.Members.AwaitsStatuses()
	for _, s := range g.opened() {
		s.lockCurrent()
		obstacle, othersRun := s.takeObstacle(), mayRun || s.othersRun()
		s.mu.Unlock()
		if obstacle != "" && othersRun {
			return fmt.Errorf("it cannot take the shards %q, because %s", s.opts.Name, obstacle)
		}
	}
	return nil
}

// takeObstacle says why this member could not take over a shard now, or returns
// "". s.mu is held.
//
// Once it could, only a lasting lack of its lease counts: what else stops
// moves, such as a failed member, stops them everywhere, and must not make all
// members unready.
func (s *Shards) takeObstacle() string {
	running, _ := s.machine.Obstacles()
	switch {
	case s.record.leaseless >= stuckIntervals: // members that have failed are gone by then
		return s.startObstacle()
	case s.readiness.couldTake || s.record.starts > 0 || len(running) > 0:
		return ""
	case s.run == nil && s.readiness.hasWaited:
		return ""
	case s.voterObstacle() != "" || !s.machine.HasLease() || !s.machine.Waiting().Empty():
		return s.startObstacle()
	}
	return ""
}

// othersRun reports whether other members run shards. Without a lease, this
// member asks for no reports, so it also assumes that of each member that calls
// Run and does not say otherwise. s.mu is held.
func (s *Shards) othersRun() bool {
	mayRun := func(m Member) bool {
		o := m.Offers[s.opts.Name]
		return m.Name != s.opts.Self && !m.Starting && o.Runs && !o.Idle
	}
	return len(s.sightings.recent()) > 0 || len(s.opts.Voters) > 0 && slices.ContainsFunc(s.view.Members, mayRun)
}

// updateReadiness is called in each probe interval. A member that waits with
// all others for the first shards of the cluster counts as able to take them,
// so that it stays ready when another one starts its shards a moment earlier.
func (s *Shards) updateReadiness() {
	s.mu.Lock()
	s.readiness.hasWaited = true
	takesShards := slices.Contains(s.machine.Assignment().Members, s.opts.Self)
	isColdStart := !s.othersRun() && s.machine.HasLease() && !s.host.Link.GetsNoPackets()
	if takesShards && (isColdStart || s.takeObstacle() == "") {
		s.readiness.couldTake = true
	}
	s.mu.Unlock()
	if len(s.opts.Voters) > 0 {
		s.announceProgress()
	}
}

// announceProgress announces what the readiness of other members depends on.
func (s *Shards) announceProgress() {
	// An interval early, so that no voter is still called young when moves
	// begin.
	young := time.Since(s.openedAt) < 2*s.opts.Lease-s.opts.ProbeInterval
	s.changeOffer(func(o *Offer) {
		s.mu.Lock()
		defer s.mu.Unlock()
		o.Idle, o.Young = s.isIdle(), o.Young && young
	})
}
