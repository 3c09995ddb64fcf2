package main

// This file compares the costs of the Outbox with those of the last release.

import (
	"fmt"
	"io"
	"log"
	"time"

	"github.com/memberlist/memberlist"
	"github.com/memberlist/memberlist/dev/compare/harness"
)

// With five members, these rates keep two CPUs busy. They are fixed, because the
// CPU time of a write depends on the rate.
const busyOutboxRate, busyReferenceRate = 25_000, 10_000

// printBesideRelease prints a table for each row. program runs the release's workers.
func printBesideRelease(out io.Writer, program string, rows []storeRow) error {
	for _, r := range rows {
		figures, err := compareWithRelease(program, r)
		fmt.Fprint(out, tablesOf(figures))
		if err != nil {
			return err
		}
	}
	return nil
}

// compareWithRelease measures one cluster. After an error, it returns the
// figures that it has.
func compareWithRelease(program string, r storeRow) (all []figure, err error) {
	const rounds = 3
	addRow := func(row string, text func(setup int) string) {
		for i, column := range []string{oursColumn, "The release", referenceColumn} {
			all = append(all, figure{r.String(), row, column, text(i)})
		}
	}
	addSteady := func(settings string, setups ...Setup) error {
		costs, err := steadyCosts(rounds, setups...)
		if err != nil {
			return fmt.Errorf("%s: %w", settings, err)
		}
		addRow(settings+": median latency at 20/s", func(i int) string { return formatDelay(costs[i].delays.percentile(50)) })
		addRow(settings+": CPU per write at 20/s, µs", func(i int) string { return formatNumber(microseconds(costs[i].cpu)) })
		addRow(settings+": bytes per write at 20/s", func(i int) string { return formatNumber(costs[i].bytes) })
		return nil
	}
	setups := r.defaultSetups(viaOutbox, viaOutbox, viaReference)
	ours, release, reference := setups[0], setups[1], setups[2]
	release.program = program
	if err := addSteady("LAN preset", ours, release, reference); err != nil {
		return all, err
	}
	if err := addSteady("local preset's gossip", withLocalGossip(ours), withLocalGossip(release), withLocalGossip(reference)); err != nil {
		return all, err
	}
	idle, err := idleCosts(ours, release, reference)
	if err != nil {
		return all, err
	}
	addRow("idle CPU per second, µs", func(i int) string { return formatNumber(microseconds(idle[i])) })
	busy, err := busyCosts(ours, release, r.setups(forRate, harness.Reference, false)[0])
	if err != nil {
		return all, err
	}
	addRow("CPU per write flat out, µs; the reference tuned, without compression", func(i int) string { return formatNumber(microseconds(busy[i])) })
	return all, nil
}

// withLocalGossip returns s with the gossip settings of the local preset. Its other
// settings concern probes, push/pulls and timeouts, and are not compared.
func withLocalGossip(s Setup) Setup {
	local := memberlist.DefaultLocalConfig()
	s.GossipInterval, s.GossipNodes, s.RetransmitMult = local.GossipInterval, local.GossipNodes, local.RetransmitMult
	return s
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
