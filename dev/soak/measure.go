package main

import (
	"fmt"
	"maps"
	"os"
	"runtime"
	"slices"
	"time"
)

// round holds the measurements of one round.
type round struct {
	convergence time.Duration // time to converge after the faults
	heap        uint64        // heap size after a garbage collection
	goroutines  int           // number of goroutines
	descriptors int           // number of open file descriptors
}

// samples is the number of measurements per round. The lowest one counts, so
// several are needed to find a quiet moment.
const samples = 8

// measure measures the resource usage of the process at the end of a round and
// prints a line about the round. elapsed is the time since the start of the
// first round.
//
// Connections that were opened during the faults can stay open for TCPTimeout.
// measure therefore takes several samples over a longer time, and keeps the
// lowest values.
func (s *soak) measure(elapsed time.Duration) {
	r := &s.rounds[len(s.rounds)-1]
	for i := range samples {
		if i > 0 {
			time.Sleep(s.opts.measure / samples)
		}
		runtime.GC()
		var mem runtime.MemStats
		runtime.ReadMemStats(&mem)
		heap, goroutines, files := mem.HeapAlloc, runtime.NumGoroutine(), descriptors()
		if i == 0 {
			r.heap, r.goroutines, r.descriptors = heap, goroutines, files
			continue
		}
		r.heap = min(r.heap, heap)
		r.goroutines = min(r.goroutines, goroutines)
		r.descriptors = min(r.descriptors, files)
	}
	sent, delivered, failed := s.deliveries.counts()
	fmt.Fprintf(s.out, "%6s  converged after %5.1fs  heap %6.2f MB  %4d goroutines  %4d descriptors  reliable messages: %d sent, %d arrived, %d failed  %d violations\n",
		elapsed.Round(time.Second), r.convergence.Seconds(), float64(r.heap)/1e6, r.goroutines, r.descriptors, sent, delivered, failed, s.violations.count())
}

// descriptors returns the number of open file descriptors, or 0 if it is
// unknown.
func descriptors() int {
	entries, err := os.ReadDir("/proc/self/fd")
	if err != nil {
		return 0
	}
	return len(entries) - 1 // without the descriptor of the directory
}

// median returns the median of a measured value, such as the heap size, over
// several rounds. value returns the value of one round.
func median(rounds []round, value func(round) float64) float64 {
	var all []float64
	for _, r := range rounds {
		all = append(all, value(r))
	}
	slices.Sort(all)
	return all[len(all)/2]
}

// lateBytes is the memory that a node allocates only when it needs it, mostly
// for compression. A node that has just restarted lacks it, so the heap after
// one round says little. The median of many rounds does not depend on that.
const lateBytes = 200_000

// checkGrowth compares the resource usage in the first third of the rounds with
// that in the last third. Too much growth is a violation.
func (s *soak) checkGrowth() {
	if len(s.rounds) < 2 {
		fmt.Fprintln(s.out, "cannot detect growth: at least two rounds are needed")
		return
	}
	third := max(1, len(s.rounds)/3)
	for _, resource := range []struct {
		name    string
		allowed float64 // growth that is noise, in addition to 10 %; a leak exceeds it in a long run
		value   func(round) float64
	}{
		{"bytes of heap", 4e6 + float64(lateBytes*s.opts.nodes/third), func(r round) float64 { return float64(r.heap) }},
		{"goroutines", 50, func(r round) float64 { return float64(r.goroutines) }},
		{"file descriptors", 50, func(r round) float64 { return float64(r.descriptors) }},
	} {
		first := median(s.rounds[:third], resource.value)
		last := median(s.rounds[len(s.rounds)-third:], resource.value)
		fmt.Fprintf(s.out, "%s: %.0f in the first rounds, %.0f in the last rounds\n", resource.name, first, last)
		if last > first*1.1+resource.allowed {
			s.violations.add("%s grew from %.0f to %.0f", resource.name, first, last)
		}
	}
}

// report checks the growth of the resource usage and prints the results of the
// test.
func (s *soak) report() {
	s.checkGrowth()
	for _, name := range slices.Sorted(maps.Keys(s.actionCounts)) {
		fmt.Fprintf(s.out, "%6d %s\n", s.actionCounts[name], name)
	}
	fmt.Fprintf(s.out, "%6d best-effort messages arrived, %d random packets or streams were valid messages\n", s.bestEffort.Load(), s.garbageReceived.Load())
	for _, text := range s.violations.all() {
		fmt.Fprintln(s.out, "VIOLATION:", text)
	}
	fmt.Fprintf(s.out, "%d rounds, %d violations\n", len(s.rounds), s.violations.count())
}
