package sim

// These tests show what users would lose without the series of push/pulls in
// swim/antientropy.go. Each limit lies between the results with and without it.

import (
	"fmt"
	"testing"
	"time"

	"github.com/memberlist/memberlist/internal/testutil/longtest"
)

// A member changes its metadata just after a join, while no packets reach the
// newcomer yet. The cluster is so small that the join does not count as churn.
func TestNewcomerLearnsWhatGossipMissed(t *testing.T) {
	meta := []byte("changed")
	took := meanTime(t, 5, func(s *Sim) time.Duration {
		newcomer, updater := s.Start("newcomer", nil), s.nodes[1]
		s.Network().LosslessStreams = true
		newcomer.Links().LossIn = 1
		s.After(2*time.Second, func() { newcomer.Links().LossIn = 0 })
		newcomer.Join(s.nodes[0], func(bool) { updater.Update(meta) })
		return timeUntil(t, s, func() bool { return newcomer.hasMeta(updater, meta) })
	})
	wantAtMost(t, "mean time for which the newcomer lists outdated metadata", took, 1500*time.Millisecond)
}

// One join merges two clusters. Gossip then has so much to spread that a member
// may miss a part of it. Lost packets make that happen in a third of the runs.
func TestMergedClustersAgreeSoon(t *testing.T) {
	longtest.Require(t)
	const runs = 16
	var longest time.Duration
	for seed := range uint64(runs) {
		s := twoClusters(t, seed, 20)
		s.Network().Loss, s.Network().LosslessStreams = 0.4, true
		s.nodes[0].Join(s.nodes[1], nil)
		longest = max(longest, timeUntil(t, s, s.allKnowEachOther))
	}
	wantAtMost(t, "longest time for which a member lacks others", longest, 4*time.Second)
}

// twoClusters returns two clusters of that size, whose seeds are the first two
// nodes. A packet holds only two of their alive messages.
func twoClusters(t *testing.T, seed uint64, size int) *Sim {
	s := New(Options{Seed: seed, Settings: LAN(), Network: lan()})
	for i := range 2 * size {
		n := s.Start(fmt.Sprint("n", i), make([]byte, 500))
		if i >= 2 {
			n.Join(s.nodes[i%2], nil)
		}
	}
	must(t, s.RunUntil(10*time.Second))
	return s
}
