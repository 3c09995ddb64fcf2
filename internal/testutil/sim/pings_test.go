package sim

// These tests show what users would lose without some of the pings in swim/ask.go.
// Each limit lies between the results with and without those pings.

import (
	"testing"
	"time"

	"github.com/memberlist/memberlist/internal/core/swim"
)

// meanTime returns the mean of what measure returns for several formed clusters.
func meanTime(t *testing.T, size int, measure func(*Sim) time.Duration) time.Duration {
	const runs = 10
	var total time.Duration
	for seed := range uint64(runs) {
		total += measure(formedCluster(t, size, Options{Seed: seed, Settings: LAN()}))
	}
	return total / runs
}

// wantFailuresKnown ends some members at once, and checks how long the others still
// list them.
func wantFailuresKnown(t *testing.T, victims, size int, end func(*Node), limit time.Duration) {
	t.Helper()
	took := meanTime(t, size, func(s *Sim) time.Duration {
		for _, n := range s.nodes[:victims] {
			end(n)
		}
		return timeUntil(t, s, func() bool { return s.FirstDisagreement() == nil })
	})
	wantAtMost(t, "mean time for which failed members stay listed", took, limit)
}

// No stream ends, and there is no HostTimeout.
func TestLostHostIsDetected(t *testing.T) {
	wantFailuresKnown(t, 1, 10, (*Node).Crash, 10*time.Second)
}

// Their hosts refuse connections, so three accusers shorten each suspicion.
func TestStoppedMembersAreDetectedSoon(t *testing.T) {
	wantFailuresKnown(t, 10, 30, (*Node).Shutdown, 7*time.Second)
}

// Probes would find the failures one by one, and suspicions lack further accusers.
func TestFewSurvivorsDetectAllFailures(t *testing.T) {
	wantFailuresKnown(t, 27, 30, (*Node).Crash, 22*time.Second)
}

// A process joins with a member's name and exits, while that member stalls.
func TestEndedNamesakeDisplacesNobody(t *testing.T) {
	s := formedCluster(t, 5, Options{Seed: 1, Settings: LAN(), OnEvent: func(n *Node, e *swim.Event) {
		if e.Kind == swim.Departed {
			t.Errorf("%v declares the running %s dead", n, e.Member.Name)
		}
	}})
	holder := s.nodes[1]
	holder.Pause()
	s.After(2*time.Second, holder.Resume)
	namesake := s.Start(holder.Name, nil)
	namesake.Join(s.nodes[0], func(bool) { namesake.Crash() })
	must(t, s.RunUntil(s.now+10*time.Second))
}

// A member loses nine of ten packets that it sends. Now and then, one of its
// refutations arrives.
func TestLossyMemberDoesNotFlap(t *testing.T) {
	leaves := 0
	s := formedCluster(t, 10, Options{Seed: 1, Settings: LAN(), OnEvent: func(n *Node, e *swim.Event) {
		if n.Name == "node-0" && e.Kind == swim.Departed {
			leaves++
		}
	}})
	s.nodes[1].Links().LossOut = 0.9
	must(t, s.RunUntil(s.now+10*time.Minute))
	wantAtMost(t, "leave events at a healthy member", leaves, 6)
}

// Both sides have removed each other from their tables, and retry no seeds.
func TestPartitionHealsWithoutSeeds(t *testing.T) {
	took := meanTime(t, 4, func(s *Sim) time.Duration {
		for _, n := range s.nodes[:2] {
			n.Partition(1)
		}
		must(t, s.RunUntil(s.now+2*time.Minute))
		s.Heal()
		return timeUntil(t, s, s.allKnowEachOther)
	})
	wantAtMost(t, "mean time for which the sides stay apart", took, 5*time.Second)
}

func TestLeaveTakesOneRoundTrip(t *testing.T) {
	took := meanTime(t, 10, func(s *Sim) time.Duration {
		begun, took := s.now, 5*time.Second
		s.nodes[1].LeaveThen(func() { took = s.now - begun })
		must(t, s.RunUntil(begun+took))
		return took
	})
	wantAtMost(t, "mean time for which Leave blocks", took, 20*time.Millisecond)
}
