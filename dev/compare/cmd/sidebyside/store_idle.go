package main

import (
	"errors"
	"sync"
	"testing"
	"time"
)

// runIdle runs the experiment idle.
func runIdle(_ *testing.T, r storeRow) (all []figure, err error) {
	costs, err := idleCosts(r.defaultSetups(allSenders...)...)
	if err != nil {
		return nil, err
	}
	for i, cost := range costs {
		all = append(all, figure{"Idle CPU time per second and member", r.String(), allSenders[i].name, formatCPU(cost)})
	}
	return all, nil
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
