package main

import (
	"context"
	"fmt"
	"time"
)

// waitForRecovery removes all faults, starts all nodes and waits until the
// cluster has converged. If that takes longer than the limit, it records a
// violation and returns true. It returns false if the test was interrupted or
// if a node cannot be started.
func (s *soak) waitForRecovery(ctx context.Context) (ok bool) {
	s.conditions.reset()
	s.tasks.Wait()
	if err := s.startAll(ctx); err != nil {
		s.violations.add("cannot restart the cluster: %v", err)
		return false
	}
	start, lastJoin := time.Now(), time.Now()
	for {
		difference := s.difference()
		if difference == "" {
			break
		}
		if ctx.Err() != nil {
			return false
		}
		if time.Since(start) > s.opts.limit {
			s.violations.add("not converged after %v: %s", s.opts.limit, difference)
			break
		}
		// Like a real application, the test calls Join again while
		// members are missing.
		if time.Since(lastJoin) > 5*time.Second {
			lastJoin = time.Now()
			for _, n := range s.nodes {
				s.join(ctx, n)
			}
		}
		time.Sleep(100 * time.Millisecond)
	}
	s.rounds = append(s.rounds, round{convergence: time.Since(start)})
	s.deliveries.ignoreEarlier()
	return true
}

// difference compares the cluster with the expected state after the faults. It
// describes the first difference, or returns an empty string if there is none.
func (s *soak) difference() string {
	for _, n := range s.nodes {
		if text := s.differenceAt(n); text != "" {
			return n.name + text
		}
	}
	if n := s.deliveries.missing(); n > 0 {
		return fmt.Sprintf("%d reliable messages have not arrived", n)
	}
	return ""
}

// differenceAt is like difference, for one node. It compares the members, their
// metadata, the events and the counters.
func (s *soak) differenceAt(n *node) string {
	members := n.list.Members()
	if len(members) != len(s.nodes) {
		return fmt.Sprintf(" has %d of %d members", len(members), len(s.nodes))
	}
	n.app.mu.Lock()
	defer n.app.mu.Unlock()
	if len(n.app.members) != len(members) {
		return fmt.Sprintf(" has %d members, %d according to its events", len(members), len(n.app.members))
	}
	for _, m := range members {
		var i int
		if _, err := fmt.Sscanf(m.Name, "node-%d", &i); err != nil {
			return " has an unknown member " + m.Name
		}
		if want := string(s.meta(i)); string(m.Meta) != want {
			return fmt.Sprintf(" has metadata %q for %s, want %q", m.Meta, m.Name, want)
		}
		if !n.app.members[m.Name] {
			return " has received no join event for " + m.Name
		}
		if got, want := n.app.counters[i], s.counters[i].Load(); got != want {
			return fmt.Sprintf(" has counter value %d for %s, want %d", got, m.Name, want)
		}
	}
	return ""
}
