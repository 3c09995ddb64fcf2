package main

// This file compares the costs of the Outbox with those of an earlier release.

import (
	"fmt"
	"io"
	"log"
	"time"

	"github.com/memberlist/memberlist/dev/compare/harness"
)

// Among five members on two CPUs, these are just below the highest rates. They are
// fixed, because the CPU time of a write depends on the rate.
const busyOutboxRate, busyReferenceRate = 25_000, 10_000

// printBesideRelease prints a table for each row. program runs the release's workers.
func printBesideRelease(out io.Writer, program string, rows []storeRow) error {
	for _, r := range rows {
		ours := Setup{Library: harness.Ours, Compress: true, Outbox: true, ClusterSize: r.members, Loss: float64(r.loss) / 100}
		release, reference := ours, ours
		release.program, reference.Library, reference.Outbox = program, harness.Reference, false
		steady, err := steadyCosts(ours, release, reference)
		if err != nil {
			return err
		}
		busy, err := busyCosts(ours, release, r.setups(forRate, harness.Reference, false)[0])
		if err != nil {
			return err
		}
		line := func(title string, figure func(setup int) float64) {
			fmt.Fprintf(out, "| %s | %s | %s |\n", title, ratioCell(figure(0), figure(2)), ratioCell(figure(1), figure(2)))
		}
		fmt.Fprintf(out, "\n| %d members, %d %% loss | ours / the reference | the release / the reference |\n|---|--:|--:|\n", r.members, r.loss)
		line("CPU per write at 20/s, µs", func(i int) float64 { return microseconds(steady[i].cpu) })
		line("bytes per write at 20/s", func(i int) float64 { return steady[i].bytes })
		line("CPU per write flat out, µs; the reference tuned, without compression", func(i int) float64 { return microseconds(busy[i]) })
	}
	return nil
}

// busyCosts returns for each setup the mean CPU time of a write, in some trials at a
// high rate.
func busyCosts(setups ...Setup) ([]time.Duration, error) {
	const rounds = 5
	costs := make([]time.Duration, len(setups))
	for range rounds {
		for i, s := range setups {
			cost, err := busyCostOf(s)
			if err != nil {
				return nil, err
			}
			costs[i] += cost / rounds
		}
	}
	return costs, nil
}

// busyCostOf measures until the queues are empty, so that a cluster which falls behind
// does not seem cheaper.
func busyCostOf(s Setup) (time.Duration, error) {
	const settleTime = time.Second
	nodes, stop, err := startCluster(s.ClusterSize, s)
	if err != nil {
		return 0, err
	}
	defer stop()
	time.Sleep(settleTime)
	rate := busyReferenceRate / float64(len(nodes))
	if s.Outbox {
		rate = busyOutboxRate / float64(len(nodes))
	}
	each := int(rate * writeTime.Seconds())
	var fewest int
	cpu, err := measureTotalCPU(nodes, func() (err error) {
		if err = writeTogether(nodes, each, rate); err == nil {
			fewest, err = awaitDrained(nodes)
		}
		return err
	})
	writes := each * len(nodes)
	cpu /= time.Duration(writes * len(nodes))
	log.Printf("%s %s: CPU %v, %d of %d writes lacking", s.Library, s.program, cpu, writes-fewest, writes)
	return cpu, err
}

// awaitDrained waits until nothing is queued and no further write arrives. It returns
// the keys of the member that has fewest.
func awaitDrained(nodes []*process) (fewest int, err error) {
	for limit := time.Now().Add(clusterTimeout); time.Now().Before(limit); time.Sleep(drainTime) {
		queued, keys, err := storeSizes(nodes)
		if err != nil || queued == 0 && keys == fewest {
			return keys, err
		}
		fewest = keys
	}
	return 0, fmt.Errorf("the queues are not empty after %v", clusterTimeout)
}
