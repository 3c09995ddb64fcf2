//go:build unix

package sim

import (
	"fmt"
	"runtime"
	"syscall"
	"testing"
	"time"

	"github.com/memberlist/memberlist/internal/core/swim"
)

// newCluster returns a cluster with the given number of nodes, which have known
// each other for a minute. disabled are the protocol rules that they ignore.
func newCluster(b *testing.B, nodes int, disabled swim.Rule) *Sim {
	set := LAN()
	set.Without = disabled
	s := New(Options{Seed: 1, Settings: set, Network: lan()})
	s.Bootstrap(nodes, 10*time.Second)
	must(b, s.RunUntil(10*time.Second))
	if _, err := s.Await(5*time.Minute, time.Second); err != nil {
		b.Fatal(err)
	}
	must(b, s.RunUntil(s.Now()+time.Minute))
	return s
}

// cpuTime returns the CPU time that this process has used. Unlike real time it
// does not depend on other processes.
func cpuTime(b *testing.B) time.Duration {
	var use syscall.Rusage
	if err := syscall.Getrusage(syscall.RUSAGE_SELF, &use); err != nil {
		b.Fatal(err)
	}
	return time.Duration(use.Utime.Nano() + use.Stime.Nano())
}

// runIterations runs the given number of virtual seconds per iteration. It
// reports how much faster than real time the simulation is.
func runIterations(b *testing.B, s *Sim, seconds int) {
	begun, before := cpuTime(b), totalTraffic(s)
	span := time.Duration(seconds) * time.Second
	for range b.N {
		must(b, s.RunUntil(s.Now()+span))
	}
	took := (cpuTime(b) - begun).Seconds()
	virtual := float64(b.N * seconds)
	after := totalTraffic(s)
	b.ReportMetric(virtual/took, "x-realtime")
	b.ReportMetric(float64(after.PacketsOut-before.PacketsOut)/virtual/float64(len(s.nodes)), "packets/node/s")
	b.ReportMetric(float64(after.Messages-before.Messages)/float64(after.PacketsIn-before.PacketsIn), "msgs/packet")
}

// totalTraffic returns the numbers of packets and messages of all nodes
// together.
func totalTraffic(s *Sim) (sum Traffic) {
	for _, n := range s.nodes {
		sum.PacketsOut += n.traffic.PacketsOut
		sum.PacketsIn += n.traffic.PacketsIn
		sum.Messages += n.traffic.Messages
	}
	return sum
}

// BenchmarkIdle1000 measures a cluster of 1,000 nodes without changes.
func BenchmarkIdle1000(b *testing.B) {
	s := newCluster(b, 1000, 0)
	b.ReportAllocs()
	b.ResetTimer()
	runIterations(b, s, 10)
}

// BenchmarkUpdates1000 measures a cluster of 1,000 nodes with twenty changes of
// metadata per second. If the nodes follow only the SWIM and Lifeguard papers,
// each packet is full, with about twelve broadcasts. With the extensions of
// this library, new broadcasts are forwarded immediately. So there are more
// packets with fewer broadcasts.
func BenchmarkUpdates1000(b *testing.B) {
	for _, c := range []struct {
		name     string
		disabled swim.Rule
	}{{"full packets", swim.NonPaperRules}, {"all rules", 0}} {
		b.Run(c.name, func(b *testing.B) {
			s := newCluster(b, 1000, c.disabled)
			s.Updates(20, 46) // 20 per second, with 46 bytes of metadata
			must(b, s.RunUntil(s.Now()+10*time.Second))
			b.ReportAllocs()
			b.ResetTimer()
			runIterations(b, s, 2)
		})
	}
}

// BenchmarkBootstrap starts all nodes within ten virtual seconds. It runs the
// cluster until all nodes know each other, and then for another minute.
func BenchmarkBootstrap(b *testing.B) {
	for _, nodes := range []int{100, 1000, 3000} {
		b.Run(fmt.Sprint(nodes), func(b *testing.B) {
			for b.Loop() {
				measureBootstrap(b, nodes)
			}
		})
	}
}

// measureBootstrap starts a cluster, and reports the CPU time, the virtual time
// and the memory that this takes.
func measureBootstrap(b *testing.B, nodes int) {
	var before, after runtime.MemStats
	runtime.GC()
	runtime.ReadMemStats(&before)
	begun := cpuTime(b)
	s := newCluster(b, nodes, 0)
	b.ReportMetric((cpuTime(b) - begun).Seconds(), "cpu-s")
	b.ReportMetric(s.Now().Seconds(), "virtual-s")
	runtime.GC()
	runtime.ReadMemStats(&after)
	pairs := float64(nodes) * float64(nodes) // each node has a row about each node
	b.ReportMetric((float64(after.HeapAlloc)-float64(before.HeapAlloc))/pairs, "B/pair")
	b.ReportMetric(float64(after.Sys)/(1<<30), "GiB-peak")
	runtime.KeepAlive(s)
}
