package cluster_test

import (
	"flag"
	"fmt"
	"runtime"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/memberlist/memberlist/internal/testutil/cputime"
)

var measureLateMaps = flag.Bool("late-maps", false, "run TestCostOfLateMaps")

// TestCostOfLateMaps logs what it costs the whole cluster to open, write and sync
// maps after Start, to be idle with them, and to replace a member. The figures are in
// docs/cluster/measurements.md.
func TestCostOfLateMaps(t *testing.T) {
	if !*measureLateMaps {
		t.Skip("a measurement; set -late-maps to run it")
	}
	for _, members := range []int{5, 50} {
		for _, tenants := range []int{100, 1000, 10_000} {
			t.Run(fmt.Sprintf("members=%d,maps=%d", members, tenants), func(t *testing.T) {
				withSite(t, func(t *testing.T, s *site) { measureTenants(t, s, members, tenants) })
			})
		}
	}
}

func measureTenants(t *testing.T, s *site, members, tenants int) {
	for i := range members {
		s.start(fmt.Sprint("n", i))
	}
	time.Sleep(20 * time.Second)
	heap := liveHeap()
	var firstCalls []time.Duration
	cpu, bytes := s.cost(func() {
		firstCalls = s.countOnce(tenants)
		time.Sleep(5 * time.Second)
	})
	time.Sleep(time.Minute)
	slices.Sort(firstCalls)
	t.Logf("first call %v; per map: CPU %v, heap %d B, traffic %d B", firstCalls[tenants/2],
		(cpu / time.Duration(tenants)).Round(time.Microsecond), (liveHeap()-heap)/int64(tenants), bytes/uint64(tenants))
	t.Logf("idle: %d B/s per member", s.idleTraffic()/uint64(members)/120)
	cpu, _ = s.cost(func() {
		s.close("n1")
		s.start("n1")
	})
	t.Logf("a restart: CPU %v", cpu.Round(time.Millisecond))
	for _, node := range s.nodes {
		_ = node.Memberlist().Shutdown() // cheaper than a handover
	}
}

// countOnce lets the members count for their shares of some tenants, all at the same
// time. It returns the duration of each first call.
func (s *site) countOnce(tenants int) []time.Duration {
	took, names := make([]time.Duration, tenants), s.names()
	var members sync.WaitGroup
	for first, name := range names {
		members.Go(func() {
			for i := first; i < tenants; i += len(names) {
				begun := time.Now()
				err := s.open(name, tenant(i)).Update("n", plusOne)
				took[i] = time.Since(begun)
				if err == nil {
					err = s.sync(name)
				}
				if err != nil {
					s.t.Error(err)
				}
			}
		})
	}
	members.Wait()
	return took
}

func (s *site) cost(f func()) (cpu time.Duration, bytes uint64) {
	begun := cputime.Used()
	bytes = s.traffic(f)
	return cputime.Used() - begun, bytes
}

func liveHeap() int64 {
	var stats runtime.MemStats
	runtime.GC()
	runtime.GC() // the first one leaves the pools
	runtime.ReadMemStats(&stats)
	return int64(stats.HeapAlloc)
}
