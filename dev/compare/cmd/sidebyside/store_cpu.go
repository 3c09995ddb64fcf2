package main

import (
	"fmt"
	"testing"
	"time"
)

// cpuCells measures a row of the table cpu. Both clusters are idle at the same
// time, so that other programs disturb them alike.
func cpuCells(_ *testing.T, r storeRow) ([]string, error) {
	const settleTime, idleTime, writes = 10 * time.Second, 20 * time.Second, 5 * costRate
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

	var idle, perWrite [2]time.Duration
	var err error
	idle[0], err = measureTotalCPU(clusters[0], func() (err error) {
		idle[1], err = measureTotalCPU(clusters[1], func() error { time.Sleep(idleTime); return nil })
		return err
	})
	if err != nil {
		return nil, err
	}
	for i, nodes := range clusters {
		if perWrite[i], err = cpuPerWrite(nodes, writes); err != nil {
			return nil, err
		}
	}
	memberSeconds := float64(r.members) * idleTime.Seconds()
	return []string{
		ratioCell(microseconds(perWrite[0]), microseconds(perWrite[1])),
		ratioCell(microseconds(idle[0])/memberSeconds, microseconds(idle[1])/memberSeconds),
	}, nil
}

// cpuPerWrite makes the members write in turn at costRate, and returns the CPU
// time per write and member. That includes the retransmissions after the last
// write.
func cpuPerWrite(nodes []*process, writes int) (time.Duration, error) {
	const drainTime = 2 * time.Second
	cpu, err := measureTotalCPU(nodes, func() error {
		began := time.Now()
		for i := range writes {
			time.Sleep(time.Until(began.Add(time.Duration(i) * time.Second / costRate)))
			if err := nodes[i%len(nodes)].callWorker("Write", i); err != nil {
				return err
			}
		}
		time.Sleep(drainTime)
		return nil
	})
	if err != nil {
		return 0, err
	}
	for _, p := range nodes {
		var keys int
		if err := p.Call("Worker.Keys", Nothing{}, &keys); err != nil {
			return 0, err
		}
		if keys <= writes/2 {
			return 0, fmt.Errorf("the member at %s has only %d of %d writes", p.addr, keys, writes)
		}
	}
	return cpu / time.Duration(writes*len(nodes)), nil
}
