package main

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"
	"time"
)

// cpuCells measures a row of the table cpu. Both clusters are idle at the same
// time, so that other programs disturb them alike.
func cpuCells(_ *testing.T, r storeRow) ([]string, error) {
	const settleTime, idleTime, writes = 10 * time.Second, 20 * time.Second, 15 * costRate
	var clusters [2][]*process
	for i, library := range bothLibraries {
		nodes, stop, err := startCluster(r.members, Setup{Library: library, Compress: true, ClusterSize: r.members, Loss: float64(r.loss) / 100})
		if err != nil {
			return nil, err
		}
		defer stop()
		clusters[i] = nodes
		// The first measurement costs CPU time itself.
		if _, err := measureTotalCPU(nodes, func() error { return nil }); err != nil {
			return nil, err
		}
	}
	time.Sleep(settleTime) // until the gossip about the joins has ended

	var idle [2]time.Duration
	var err error
	idle[0], err = measureTotalCPU(clusters[0], func() (err error) {
		idle[1], err = measureTotalCPU(clusters[1], func() error { time.Sleep(idleTime); return nil })
		return err
	})
	if err != nil {
		return nil, err
	}
	var costs [2]writeCost
	for i, nodes := range clusters {
		if costs[i], err = measureWrites(nodes, writes); err != nil {
			return nil, err
		}
	}
	memberSeconds := float64(r.members) * idleTime.Seconds()
	return []string{
		delayCell(costs[0].delays.percentile(50), costs[1].delays.percentile(50)),
		delayCell(costs[0].delays.percentile(99), costs[1].delays.percentile(99)),
		ratioCell(microseconds(costs[0].cpu), microseconds(costs[1].cpu)),
		ratioCell(microseconds(idle[0])/memberSeconds, microseconds(idle[1])/memberSeconds),
	}, nil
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
