package main

// This file measures writes at a moderate rate, with default settings.

import (
	"bufio"
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"slices"
	"testing"
	"time"

	"github.com/memberlist/memberlist/dev/numfmt"
)

// runSteady runs the experiment steady.
func runSteady(_ *testing.T, r storeRow) (all []figure, err error) {
	costs, err := steadyCosts(r.rounds, r.defaultSetups(allSenders...)...)
	for i, cost := range costs {
		all = append(all, cost.figures(r, allSenders[i].name)...)
	}
	return all, err
}

// steadyCost is the result of writes at costRate.
type steadyCost struct {
	writeCost
	bytes, packets float64 // per write and member, with the headers of IP, UDP and TCP
}

func (c steadyCost) figures(r storeRow, column string) []figure {
	costs := r.title("Cost per write and member")
	return []figure{
		{latencyTitle, r.String(), column, formatDelay(c.delays.percentile(50))},
		{"99th percentile latency", r.String(), column, formatDelay(c.delays.percentile(99))},
		{costs, "packets", column, numfmt.Rounded(c.packets)},
		{costs, "bytes", column, numfmt.Rounded(c.bytes)},
		{costs, "CPU time", column, formatCPU(c.cpu)},
	}
}

// steadyCosts measures a new cluster for each setup in turn, in each round. It
// returns the mean costs, and the delays of all rounds.
func steadyCosts(rounds int, setups ...Setup) ([]steadyCost, error) {
	costs := make([]steadyCost, len(setups))
	for range rounds {
		for i, s := range setups {
			cost, err := steadyCostOf(s)
			if err != nil {
				return nil, err
			}
			costs[i].cpu += cost.cpu / time.Duration(rounds)
			costs[i].bytes += cost.bytes / float64(rounds)
			costs[i].packets += cost.packets / float64(rounds)
			costs[i].delays = append(costs[i].delays, cost.delays...)
			slices.Sort(costs[i].delays)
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
	before, beforeErr := loopbackTraffic()
	cost, writeErr := measureWrites(nodes, writes)
	after, afterErr := loopbackTraffic()
	if err := errors.Join(firstErr, beforeErr, writeErr, afterErr); err != nil {
		return steadyCost{}, err
	}
	deliveries := float64(writes * len(nodes))
	return steadyCost{cost, float64(after.bytes-before.bytes) / deliveries, float64(after.packets-before.packets) / deliveries}, nil
}

// writeCost is the result of measureWrites.
type writeCost struct {
	cpu    time.Duration // per write and member, with the retransmissions after the last write
	delays delays
}

// measureWrites makes writes at costRate, at random moments and members.
func measureWrites(nodes []*process, writes int) (cost writeCost, err error) {
	const drainTime = 2 * time.Second
	cpu, err := measureTotalCPU(nodes, func() error {
		random := rand.New(rand.NewPCG(1, 2))
		for number := range atRandomMoments(random, costRate, writes) {
			if err := nodes[random.IntN(len(nodes))].callWorker("Write", number); err != nil {
				return err
			}
		}
		time.Sleep(drainTime)
		return nil
	})
	if err != nil {
		return cost, err
	}
	cost.cpu = cpu / time.Duration(writes*len(nodes))
	cost.delays, err = collectDelays(nodes, writes)
	return cost, err
}

// collectDelays asks the members when they got each write.
func collectDelays(nodes []*process, writes int) (delays, error) {
	all := make(delays, writes)
	for _, p := range nodes {
		var byKey map[string]time.Duration
		if err := p.Call("Worker.Delays", Nothing{}, &byKey); err != nil {
			return nil, err
		}
		if len(byKey) <= writes/2 {
			return nil, fmt.Errorf("the member at %s has only %d of %d writes", p.addr, len(byKey), writes)
		}
		for number := range all {
			delay, ok := byKey[keyOf(number)]
			if !ok {
				delay = missed
			}
			all[number] = max(all[number], delay)
		}
	}
	slices.Sort(all)
	return all, nil
}

// traffic holds the counters of a network interface.
type traffic struct{ bytes, packets int64 }

// loopbackTraffic returns the traffic of all programs on the loopback interface.
func loopbackTraffic() (received traffic, err error) {
	const path = "/proc/net/dev"
	f, err := os.Open(path)
	if err != nil {
		return traffic{}, err
	}
	defer f.Close()
	for lines := bufio.NewScanner(f); lines.Scan(); {
		if _, err := fmt.Sscanf(lines.Text(), " lo: %d %d", &received.bytes, &received.packets); err == nil {
			return received, nil
		}
	}
	return traffic{}, errors.New(path + " has no loopback interface")
}
