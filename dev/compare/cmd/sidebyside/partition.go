package main

import (
	"fmt"
	"time"

	"github.com/memberlist/memberlist/dev/compare/harness"
)

const (
	// partitionTime is the duration of the partition. It is long enough for
	// each half to declare the members of the other half dead, and too
	// short for these members to be deleted.
	partitionTime = 25 * time.Second
	// recoveryTimeout is the maximum time to wait until all nodes agree
	// again. A result of 120 s in the table means that this limit was
	// reached.
	recoveryTimeout = 2 * time.Minute
)

// partitionBenchmark returns the benchmark that measures how long ten nodes
// take to agree again after a partition. No node calls Join again.
func partitionBenchmark() benchmark {
	return benchmark{
		name: "10 nodes after a partition of 25 s", pairs: noisyPairs,
		quantities: []quantity{{name: ": until all members agree", unit: "s"}}, run: measureRecovery,
	}
}

// measureRecovery separates two halves of a cluster for partitionTime. It
// returns the time from the end of the partition until all nodes agree.
func measureRecovery(library harness.Kind) ([]float64, error) {
	var links []*harness.Links // of each node
	nodes, shutdown, err := startNodes(library, 10, func(s *harness.Settings) {
		s.Links = new(harness.Links)
		links = append(links, s.Links)
	})
	if err != nil {
		return nil, err
	}
	defer shutdown()
	if err := formCluster(nodes); err != nil {
		return nil, err
	}
	half := len(nodes) / 2
	for i, l := range links {
		otherHalf := nodes[half:]
		if i >= half {
			otherHalf = nodes[:half]
		}
		l.CutPackets(addresses(otherHalf)...)
		l.CutStreams(addresses(otherHalf)...)
	}
	time.Sleep(partitionTime)
	for _, n := range nodes {
		if got := n.NumMembers(); got != half {
			return nil, fmt.Errorf("%s sees %d members after the partition, want %d", n.Name(), got, half)
		}
	}
	for _, l := range links {
		l.Mend()
	}
	partitionEnd := time.Now()
	waitConverged(nodes, partitionEnd.Add(recoveryTimeout))
	return []float64{time.Since(partitionEnd).Seconds()}, nil
}

func addresses(nodes []harness.Node) (all []string) {
	for _, n := range nodes {
		all = append(all, n.Addr())
	}
	return all
}
