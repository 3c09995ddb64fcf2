package sim

// Each test in this file shows what one mechanism of package swim saves. Its
// limit lies between the results with and without that mechanism.

import (
	"bytes"
	"testing"
	"time"

	"github.com/memberlist/memberlist/internal/core/swim"
	"github.com/memberlist/memberlist/internal/testutil/longtest"
)

// formedCluster returns a cluster whose members have probed each other for some
// time.
func formedCluster(t *testing.T, size int, opt Options) *Sim {
	opt.Network = lan()
	s := New(opt)
	s.Bootstrap(size, time.Second)
	must(t, s.RunUntil(20*time.Second))
	return s
}

// timeUntil runs the simulation until done returns true, and returns how long
// that took. It gives up after a minute.
func timeUntil(t *testing.T, s *Sim, done func() bool) time.Duration {
	begun := s.now
	for !done() && s.now-begun < time.Minute {
		must(t, s.RunUntil(s.now+100*time.Millisecond))
	}
	return s.now - begun
}

// hasMeta reports whether a node lists another one with that metadata.
func (n *Node) hasMeta(of *Node, meta []byte) bool {
	x, _ := n.machine.Lookup(of.Name)
	return bytes.Equal(x.Meta, meta)
}

// wantAtMost logs a result, and checks its limit.
func wantAtMost[T int | time.Duration](t *testing.T, what string, got, limit T) {
	t.Helper()
	t.Logf("%s: %v", what, got)
	if got > limit {
		t.Errorf("want at most %v", limit)
	}
}

// A partition ends while its sides declare each other dead. Their dead messages
// then reach members that have just heard from the accused. Machine.mayBeOutdated
// treats them as suspicions.
func TestDeathsFromEndedPartitionAreChecked(t *testing.T) {
	longtest.Require(t)
	const size, runs = 30, 20
	deaths := 0
	for seed := range uint64(runs) {
		healed := false
		s := formedCluster(t, size, Options{Seed: seed, Settings: LAN(), OnEvent: func(_ *Node, e *swim.Event) {
			if healed && e.Kind == swim.Departed {
				deaths++
			}
		}})
		for _, n := range s.nodes[:size/2] {
			n.Partition(1)
		}
		must(t, s.RunUntil(s.now+8*time.Second))
		s.Heal()
		healed = true
		must(t, s.RunUntil(s.now+10*time.Second))
	}
	wantAtMost(t, "false deaths after the partition, per run", deaths/runs, 45)
}

// Two members pause again and again, and refute their suspicions. Because of
// eagerTransmissions, few packets are sent only for these messages.
func TestRefutedSuspicionsCostFewPackets(t *testing.T) {
	const size, seconds = 60, 120
	s := formedCluster(t, size, Options{Seed: 1, Settings: LAN()})
	sent := func() (packets int) {
		for _, n := range s.nodes {
			packets += n.Traffic().PacketsOut
		}
		return packets
	}
	before := sent()
	for _, n := range s.nodes[1:3] {
		n.StallRepeatedly(2*time.Second, 2*time.Second, true)
	}
	must(t, s.RunUntil(s.now+seconds*time.Second))
	wantAtMost(t, "packets per node and minute", (sent()-before)*60/seconds/size, 335)
}

// A member receives only a fifth of its packets, so it misses all regular
// transmissions of some broadcasts. It gets these by extraPiggybacks, long before
// the next push/pull.
func TestMissedBroadcastsArePiggybacked(t *testing.T) {
	const updates = 200
	s := formedCluster(t, 40, Options{Seed: 1, Settings: LAN()})
	lossy, updater := s.nodes[1], s.nodes[2]
	s.Network().LosslessStreams = true
	lossy.Links().LossIn = 0.8
	missed := 0
	for i := range updates {
		meta := []byte{byte(i)}
		updater.Update(meta)
		must(t, s.RunUntil(s.now+3*time.Second))
		if !lossy.hasMeta(updater, meta) {
			missed++
		}
	}
	wantAtMost(t, "missed updates", missed, 8)
}

// A member receives no packets, and so no gossip. It answers stream pings with
// additional push/pulls (pushPulls.mayPull).
func TestMemberWithoutPacketsPullsChanges(t *testing.T) {
	const updates = 20
	s := formedCluster(t, 10, Options{Seed: 1, Settings: LAN()})
	blocked, updater := s.nodes[1], s.nodes[2]
	s.Network().LosslessStreams = true
	*blocked.Links() = Links{LossIn: 1, LossOut: 1}
	must(t, s.RunUntil(s.now+30*time.Second))
	var total time.Duration
	for i := range updates {
		meta := []byte{byte(i)}
		updater.Update(meta)
		total += timeUntil(t, s, func() bool { return blocked.hasMeta(updater, meta) })
	}
	wantAtMost(t, "mean time until it has a change", total/updates, 7*time.Second)
}

// All packets are blocked, and most hosts fail. Without nacks, only
// Machine.testLinkByStream shows a survivor that the fault is not its own.
func TestFailuresAreDetectedWithoutPackets(t *testing.T) {
	const survivors, runs = 2, 10
	var total time.Duration
	for seed := range uint64(runs) {
		s := formedCluster(t, 20, Options{Seed: seed, Settings: LAN()})
		s.Network().Loss, s.Network().LosslessStreams = 1, true
		must(t, s.RunUntil(s.now+20*time.Second))
		for _, n := range s.nodes[survivors:] {
			n.Crash()
		}
		total += timeUntil(t, s, func() bool { return s.nodes[0].machine.NumAlive() == survivors })
	}
	wantAtMost(t, "mean time until all failures are known", total/runs, 15*time.Second)
}
