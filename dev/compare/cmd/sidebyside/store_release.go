package main

// This file compares the costs of the Outbox with those of an earlier release.

import (
	"fmt"
	"io"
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
			rate := float64(busyReferenceRate)
			if s.Outbox {
				rate = busyOutboxRate
			}
			trial, err := tryRate(s, rate) // logs whether the cluster has kept up
			if err != nil {
				return nil, err
			}
			costs[i] += trial.cpu / rounds
		}
	}
	return costs, nil
}
