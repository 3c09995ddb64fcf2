package main

// This file compares the costs of the Outbox with those of an earlier release.

import (
	"errors"
	"fmt"
	"io"
	"log"
	"sync"
	"time"

	"github.com/memberlist/memberlist"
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
		fmt.Fprintf(out, "\n| %d members, %d %% loss | ours / the reference | the release / the reference |\n|---|--:|--:|\n", r.members, r.loss)
		table := releaseTable{out}
		if err := table.printSteady("LAN preset", ours, release, reference); err != nil {
			return err
		}
		if err := table.printSteady("local preset's gossip", withLocalGossip(ours), withLocalGossip(release), withLocalGossip(reference)); err != nil {
			return err
		}
		idle, err := idleCosts(ours, release, reference)
		if err != nil {
			return err
		}
		table.printRatios("idle CPU per second, µs", func(i int) float64 { return microseconds(idle[i]) })
		busy, err := busyCosts(ours, release, r.setups(forRate, harness.Reference, false)[0])
		if err != nil {
			return err
		}
		table.printRatios("CPU per write flat out, µs; the reference tuned, without compression", func(i int) float64 { return microseconds(busy[i]) })
	}
	return nil
}

// withLocalGossip returns s with the gossip settings of the local preset. The workers
// of earlier releases cannot be given its other settings, which concern probes,
// push/pulls and timeouts.
func withLocalGossip(s Setup) Setup {
	local := memberlist.DefaultLocalConfig()
	s.GossipInterval, s.GossipNodes, s.RetransmitMult = local.GossipInterval, local.GossipNodes, local.RetransmitMult
	return s
}

// A releaseTable prints the figures of three setups: ours, the release's and the
// reference's, in this order.
type releaseTable struct{ out io.Writer }

func (t releaseTable) printLine(title, ours, release string) {
	fmt.Fprintf(t.out, "| %s | %s | %s |\n", title, ours, release)
}

func (t releaseTable) printRatios(title string, figure func(setup int) float64) {
	t.printLine(title, ratioCell(figure(0), figure(2)), ratioCell(figure(1), figure(2)))
}

// printSteady measures and prints the delay and the costs of steady writes.
func (t releaseTable) printSteady(settings string, ours, release, reference Setup) error {
	costs, err := steadyCosts(ours, release, reference)
	if err != nil {
		return fmt.Errorf("%s: %w", settings, err)
	}
	t.printLine(settings+": p50 at 20/s, ms", delayCell(costs[0].p50, costs[2].p50), delayCell(costs[1].p50, costs[2].p50))
	t.printRatios(settings+": CPU per write at 20/s, µs", func(i int) float64 { return microseconds(costs[i].cpu) })
	t.printRatios(settings+": bytes per write at 20/s", func(i int) float64 { return costs[i].bytes })
	return nil
}

// idleCosts returns for each setup an idle member's CPU time per second. The clusters
// run at the same time, so that other programs disturb them alike.
func idleCosts(setups ...Setup) ([]time.Duration, error) {
	costs, errs := make([]time.Duration, len(setups)), make([]error, len(setups))
	var all sync.WaitGroup
	for i, s := range setups {
		nodes, stop, err := startCluster(s.ClusterSize, s)
		if err != nil {
			return nil, err
		}
		defer stop()
		all.Go(func() { costs[i], errs[i] = idleCostOf(nodes) })
	}
	all.Wait()
	return costs, errors.Join(errs...)
}

func idleCostOf(nodes []*process) (time.Duration, error) {
	const settleTime, seconds = 10 * time.Second, 60                   // two push/pulls of each member
	_, firstErr := measureTotalCPU(nodes, func() error { return nil }) // costs CPU time itself
	time.Sleep(settleTime)
	cpu, err := measureTotalCPU(nodes, func() error { time.Sleep(seconds * time.Second); return nil })
	return cpu / time.Duration(seconds*len(nodes)), errors.Join(firstErr, err)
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
