package main

// This file has the tables in which the store uses an Outbox, with default settings.

import (
	"bufio"
	"errors"
	"fmt"
	"os"
	"testing"
	"time"

	"github.com/memberlist/memberlist/dev/compare/harness"
)

// outboxOutageCells measures a row of the table outbox-outage.
func outboxOutageCells(t *testing.T, r storeRow) ([]string, error) {
	r.hasOutbox = true
	return outageCells(t, r)
}

// outboxCells measures a row of the table outbox. For its highest rate, the
// reference gets its best tuning.
func outboxCells(_ *testing.T, r storeRow) ([]string, error) {
	queue := Setup{Library: harness.Ours, Compress: true, ClusterSize: r.members, Loss: float64(r.loss) / 100}
	outbox, reference := queue, queue
	outbox.Outbox, reference.Library = true, harness.Reference
	costs, err := steadyCosts(outbox, queue, reference)
	if err != nil {
		return nil, err
	}
	ours, err := highestTrial([]Setup{outbox})
	if err != nil {
		return nil, fmt.Errorf("the Outbox: %w", err)
	}
	cells := []string{
		delayCell(costs[0].p50, costs[1].p50), ratioCell(costs[0].bytes, costs[1].bytes),
		ratioCell(microseconds(costs[0].cpu), microseconds(costs[2].cpu)),
	}
	for _, compress := range []bool{true, false} {
		theirs, err := highestTrial(r.setups(forRate, harness.Reference, compress))
		if err != nil {
			return nil, fmt.Errorf("%s: %w", harness.Reference, err)
		}
		cells = append(cells, trialCells(ours, theirs)...)
	}
	return cells, nil
}

// steadyCost is the mean of some calls of measureWrites.
type steadyCost struct {
	p50   time.Duration
	cpu   time.Duration // per write and member
	bytes float64       // per write and member, with the headers of IP, UDP and TCP
}

// steadyCosts measures a new cluster for each setup in turn, several times.
func steadyCosts(setups ...Setup) ([]steadyCost, error) {
	const rounds = 3
	costs := make([]steadyCost, len(setups))
	for range rounds {
		for i, s := range setups {
			cost, err := steadyCostOf(s)
			if err != nil {
				return nil, err
			}
			costs[i].p50 += cost.p50 / rounds
			costs[i].cpu += cost.cpu / rounds
			costs[i].bytes += cost.bytes / rounds
		}
	}
	return costs, nil
}

func steadyCostOf(s Setup) (steadyCost, error) {
	const settleTime, writes = 5 * time.Second, 15 * costRate
	nodes, stop, err := startCluster(s.ClusterSize, s)
	if err != nil {
		return steadyCost{}, err
	}
	defer stop()
	_, firstErr := measureTotalCPU(nodes, func() error { return nil }) // costs CPU time itself
	time.Sleep(settleTime)
	before, beforeErr := loopbackBytes()
	cost, writeErr := measureWrites(nodes, writes)
	after, afterErr := loopbackBytes()
	if err := errors.Join(firstErr, beforeErr, writeErr, afterErr); err != nil {
		return steadyCost{}, err
	}
	return steadyCost{cost.delays.percentile(50), cost.cpu, float64(after-before) / float64(writes*len(nodes))}, nil
}

// loopbackBytes returns the traffic of all programs on the loopback interface.
func loopbackBytes() (received int64, err error) {
	const path = "/proc/net/dev"
	f, err := os.Open(path)
	if err != nil {
		return 0, err
	}
	defer f.Close()
	for lines := bufio.NewScanner(f); lines.Scan(); {
		if _, err := fmt.Sscanf(lines.Text(), " lo: %d", &received); err == nil {
			return received, nil
		}
	}
	return 0, errors.New(path + " has no loopback interface")
}
