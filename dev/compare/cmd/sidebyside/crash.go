package main

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"github.com/memberlist/memberlist/dev/compare/harness"
	"github.com/memberlist/memberlist/internal/util/hashing"
)

// crashBenchmarks returns the benchmarks in which processes get SIGKILL.
func crashBenchmarks() (all []benchmark) {
	add := func(nodes, killed int, what string, minRatio float64, choose func(nodes, killed int) []int) {
		all = append(all, benchmark{
			name:       fmt.Sprintf("kill -9 of %s in %d processes", what, nodes),
			quantities: []quantity{{name: ": until all know", unit: "ms", minRatio: minRatio}},
			run: func(library harness.Kind) ([]float64, error) {
				took, err := killProcesses(library, nodes, choose(nodes, killed))
				return []float64{milliseconds(took)}, err
			},
		})
	}
	for _, nodes := range []int{3, 10, 50} {
		add(nodes, 1, "one", 20, ringNeighbors)
		add(nodes, 2, "two neighbors", 20, ringNeighbors)
	}
	for _, nodes := range []int{10, 50} {
		add(nodes, nodes/3, "a third", 1, lastStarted)
	}
	return all
}

// ringNeighbors returns the numbers of nodes that follow each other on the ring
// of this library, so that each watches the next one.
func ringNeighbors(nodes, count int) []int {
	ring := lastStarted(nodes, nodes)
	slices.SortFunc(ring, func(a, b int) int { return cmp.Compare(hashing.String(nameOf(a)), hashing.String(nameOf(b))) })
	return ring[:count]
}

// lastStarted returns the highest numbers of nodes.
func lastStarted(nodes, count int) (numbers []int) {
	for i := nodes - count; i < nodes; i++ {
		numbers = append(numbers, i)
	}
	return numbers
}

// crashSettleTime is how long a cluster runs before a crash. By then the
// broadcasts about the joins have ended.
const crashSettleTime = 3 * time.Second

// killProcesses starts a cluster, and kills the processes with the given
// numbers at once. It returns how long it takes until all others know of all of
// them.
func killProcesses(library harness.Kind, count int, victims []int) (time.Duration, error) {
	nodes, stop, err := startCluster(count, Setup{Library: library, Compress: true, Departures: true})
	if err != nil {
		return 0, err
	}
	defer stop()
	time.Sleep(crashSettleTime)
	killed := time.Now()
	for _, i := range victims {
		if err := nodes[i].command.Process.Kill(); err != nil {
			return 0, err
		}
	}
	return untilAllKnow(nodes, victims, killed)
}

// untilAllKnow returns the time from a failure until all other nodes know of all
// victims. It fails if a node declares another member dead.
func untilAllKnow(nodes []*process, victims []int, failed time.Time) (longest time.Duration, err error) {
	var names []string
	for _, i := range victims {
		names = append(names, nameOf(i))
	}
	for i, p := range nodes {
		if slices.Contains(victims, i) {
			continue
		}
		var known time.Time
		if err := p.Call("Worker.WaitForDepartures", names, &known); err != nil {
			return 0, fmt.Errorf("%s: %w", nameOf(i), err)
		}
		longest = max(longest, known.Sub(failed))
	}
	return longest, nil
}
