package main

import (
	"cmp"
	"fmt"
	"os"
	"runtime"
	"strings"
	"time"

	"github.com/memberlist/memberlist/dev/compare/harness"
	"github.com/memberlist/memberlist/internal/testutil/cputime"
)

// benchmark measures one or more quantities of a library. Lower values are
// better.
type benchmark struct {
	name       string
	quantities []quantity
	run        func(library harness.Kind) ([]float64, error) // returns one value per quantity
	pairs      int                                           // default number of measurements per library; 0 means defaultPairs
}

// defaultPairs is the number of measurements per library if benchmark.pairs is
// 0.
const defaultPairs = 5

// noisyPairs is for benchmarks whose runs vary tenfold, because they wait for a
// random timer, such as that of a reconnect or a push/pull.
const noisyPairs = 9

// quantity is a row of the table. A quantity has one target: minRatio,
// maxVsReference, maxOurs or never.
type quantity struct {
	name           string // is appended to the name of the benchmark
	unit           string
	minRatio       float64 // the reference's value should be at least this many times ours; 0 means 1
	maxVsReference float64 // if not 0: our value should be at most this many times the reference's
	maxOurs        float64 // if not 0: the median of our values should be at most this
	never          bool    // the values count events, and all of ours should be 0
}

// result holds the measured values of a quantity, for our library and for
// hashicorp/memberlist (the reference). Values with the same index were
// measured one right after the other and form a pair.
type result struct {
	quantity
	ours, reference []float64
}

// measure runs the benchmark for both libraries alternately. The library that
// runs first changes with each pair of measurements. If pairs is 0, the default
// of the benchmark is used. report is called with a description of each run.
func (b benchmark) measure(pairs int, report func(string)) ([]result, error) {
	if pairs == 0 {
		pairs = cmp.Or(b.pairs, defaultPairs)
	}
	results := make([]result, len(b.quantities))
	for i, q := range b.quantities {
		q.name = b.name + q.name
		results[i].quantity = q
	}
	for pair := range pairs {
		libraries := []harness.Kind{harness.Ours, harness.Reference}
		if pair%2 == 1 {
			libraries = []harness.Kind{harness.Reference, harness.Ours}
		}
		for _, library := range libraries {
			report(fmt.Sprintf("%s: %s, pair %d of %d", b.name, library, pair+1, pairs))
			runtime.GC()
			values, err := b.run(library)
			if err != nil {
				return nil, err
			}
			for i, v := range values {
				if library == harness.Ours {
					results[i].ours = append(results[i].ours, v)
				} else {
					results[i].reference = append(results[i].reference, v)
				}
			}
		}
	}
	return results, nil
}

// measureCPU returns the CPU time that this process uses while f runs. This
// includes garbage collection.
func measureCPU(f func() error) (time.Duration, error) {
	runtime.GC()
	before := cputime.Used()
	err := f()
	return cputime.Used() - before, err
}

// resetPeakMemory starts a new measurement of peakMemory.
func resetPeakMemory() error {
	return os.WriteFile("/proc/self/clear_refs", []byte("5"), 0) // 5 resets VmHWM: see proc(5)
}

// peakMemory returns the largest amount of memory that this process has used
// since resetPeakMemory, in bytes. It does not include mapped files such as the
// program itself. Only Linux reports it.
func peakMemory() (int, error) {
	status, err := os.ReadFile("/proc/self/status")
	if err != nil {
		return 0, err
	}
	field := func(name string) (kilobytes int) {
		_, rest, _ := strings.Cut(string(status), "\n"+name+":")
		_, _ = fmt.Sscan(rest, &kilobytes) // 0 if it is missing
		return kilobytes
	}
	return (field("VmHWM") - field("RssFile")) * 1024, nil
}

// allocatedBytes returns the number of bytes that this process has allocated so
// far, including freed memory.
func allocatedBytes() uint64 {
	var stats runtime.MemStats
	runtime.ReadMemStats(&stats)
	return stats.TotalAlloc
}

// liveBytes returns the size of the reachable objects on the heap.
func liveBytes() int64 {
	runtime.GC()
	runtime.GC() // the first one only ages the contents of each sync.Pool
	var stats runtime.MemStats
	runtime.ReadMemStats(&stats)
	return int64(stats.HeapAlloc)
}

// nsPerOp returns the time per operation in nanoseconds. f must execute n
// operations. The result is the minimum of several runs, because other programs
// can only increase the time.
func nsPerOp(f func(n int)) float64 {
	duration := func(n int) time.Duration {
		began := time.Now()
		f(n)
		return time.Since(began)
	}
	n := 100
	for duration(n) < 2*time.Millisecond {
		n *= 2
	}
	best := duration(n)
	for range 30 {
		best = min(best, duration(n))
	}
	return float64(best.Nanoseconds()) / float64(n)
}

func milliseconds(d time.Duration) float64 { return d.Seconds() * 1e3 }
func microseconds(d time.Duration) float64 { return d.Seconds() * 1e6 }
