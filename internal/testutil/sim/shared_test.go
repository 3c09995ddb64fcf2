package sim

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/memberlist/memberlist/internal/cluster/replica"
	"github.com/memberlist/memberlist/internal/testutil/longtest"
)

// startSharing starts a cluster with a shared map on a healthy network. The
// first node writes the given number of keys before the others join.
func startSharing(t *testing.T, keys int) *Sim {
	s := New(Options{
		Seed: 1, Settings: LAN(), Network: Network{Latency: Constant(250 * time.Microsecond)},
		Shared: &SharedData{MaxBytes: 64 << 20, TombstoneTTL: 24 * time.Hour, OnlyMap: true},
	})
	first := s.Start("node-0", nil)
	first.shared.step((*replica.Member).Running)
	for i := range keys {
		must(t, first.Put(fmt.Sprint("key", i), "value", 0))
	}
	for i := range sharingNodes - 1 {
		s.Start(fmt.Sprint("node-", i+1), nil).joinUntilDone(first)
		must(t, s.RunUntil(s.now+50*time.Millisecond))
	}
	must(t, s.RunUntil(30*time.Second))
	return s
}

// waitUntil runs the simulation until ok returns true for all running nodes. It
// returns how long that took for one node on average, and for all nodes.
func (s *Sim) waitUntil(t *testing.T, limit time.Duration, ok func(n *Node) bool) (average, all time.Duration) {
	t.Helper()
	const step = time.Millisecond / 4
	for begun := s.now; ; must(t, s.RunUntil(s.now+step)) {
		count, running := 0, s.Running()
		for _, n := range running {
			if ok(n) {
				count++
			}
		}
		if count == len(running) {
			return average, s.now - begun
		}
		average += step * time.Duration(len(running)-count) / time.Duration(len(running))
		if s.now-begun > limit {
			t.Fatalf("after %v: only %d of %d nodes", limit, count, len(running))
		}
	}
}

// sharingNodes is the number of nodes in the tests of this file. The limits in
// the tests depend on it.
const sharingNodes = 40

// TestSharedDataLatency checks how fast a new value reaches the other members.
func TestSharedDataLatency(t *testing.T) {
	s := startSharing(t, 0)
	const rounds = 50
	var average time.Duration               // until a member has a new value
	all := make([]time.Duration, 0, rounds) // until all have it
	for i := range rounds {
		value := fmt.Sprint(i)
		must(t, s.nodes[i%sharingNodes].Put("key", value, 0))
		one, last := s.waitUntil(t, 5*time.Second, func(n *Node) bool { v, _ := n.Get("key"); return v == value })
		average, all = average+one/rounds, append(all, last)
		must(t, s.RunUntil(s.now+time.Second))
	}
	slices.Sort(all)
	median := all[rounds/2] // a member that all broadcasts have missed gets the value later
	t.Logf("a member has a value after %v, all after %v", average, median)
	if average > 15*time.Millisecond || median > 40*time.Millisecond {
		t.Errorf("a member has a value after %v, all after %v; want 15 and 40 ms", average, median)
	}
}

// TestSharedDataIdleTraffic checks that members send little while the shared
// data does not change, and that a new member receives all of it.
func TestSharedDataIdleTraffic(t *testing.T) {
	longtest.Require(t)
	keys := longtest.Pick(1000, 10_000)
	s := startSharing(t, keys)
	s.waitUntil(t, 0, func(n *Node) bool { return n.shared.spaces[replica.Map].Len() == keys })
	for _, n := range s.nodes {
		n.shared.bytes = 0
	}
	const period = 2 * time.Minute
	must(t, s.RunUntil(s.now+period))
	total := 0
	for _, n := range s.nodes {
		total += n.shared.bytes
	}
	perSecond := float64(total) / sharingNodes / period.Seconds()
	t.Logf("%.1f bytes per member and second", perSecond)
	if perSecond > 6 || perSecond == 0 {
		t.Errorf("%.1f bytes per member and second, want at most 6", perSecond)
	}
	late := s.Start("late", nil)
	late.joinUntilDone(s.nodes[7])
	_, took := s.waitUntil(t, time.Second, func(n *Node) bool { _, done := n.shared.member.Found(); return done })
	if n := late.shared.spaces[replica.Map].Len(); n != keys {
		t.Errorf("a new member has %d of %d keys", n, keys)
	}
	t.Logf("a new member has all keys after %v", took)
}

// TestSharedDataUnderLoad makes 200 changes per second on a network that loses
// packets. Soon after the last change all members must have the same data.
func TestSharedDataUnderLoad(t *testing.T) {
	s := startSharing(t, 0)
	s.Network().Loss = 0.02
	for i := range longtest.Pick(250, 2000) {
		must(t, s.nodes[i%sharingNodes].Put(fmt.Sprint("key", i%500), fmt.Sprint(i), 0))
		must(t, s.RunUntil(s.now+5*time.Millisecond))
	}
	_, took := s.waitUntil(t, 10*time.Second, func(n *Node) bool {
		return n.shared.spaces[replica.Map].Digest() == s.nodes[0].shared.spaces[replica.Map].Digest()
	})
	t.Logf("all members agree %v after the last of 200 changes per second", took)
}

// TestSharedDataTransfers checks that most members receive a value only once if
// it does not fit into a packet.
func TestSharedDataTransfers(t *testing.T) {
	s := startSharing(t, 0)
	value := strings.Repeat("x", 64<<10)
	transfers := 0
	s.hooks = &hooks{receive: func(_ *Node, msg string) string {
		if len(msg) > len(value) {
			transfers++
		}
		return msg
	}}
	must(t, s.nodes[0].Put("key", value, 0))
	_, took := s.waitUntil(t, 10*time.Second, func(n *Node) bool { v, _ := n.Get("key"); return len(v) == len(value) })
	must(t, s.RunUntil(s.now+30*time.Second))
	t.Logf("64 KiB reach all after %v, in %d transfers", took, transfers)
	if transfers > 45 {
		t.Errorf("%d transfers to %d members, want at most 45", transfers, sharingNodes-1)
	}
}
