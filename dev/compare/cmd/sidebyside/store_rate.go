package main

// This file has the tables in which both libraries are tuned.

import (
	"errors"
	"fmt"
	"log"
	"math"
	"sync"
	"testing"
	"time"

	"github.com/memberlist/memberlist/dev/compare/harness"
)

// tunings are the settings that each library may choose from. All keep the size of
// packets, which the network decides.
type tunings map[harness.Kind][]Tuning

// fastReference has the fewest transmissions with which the reference passes a trial.
var fastReference = []Tuning{
	{GossipInterval: time.Millisecond, GossipNodes: 4, HandoffQueueDepth: 64 << 10, RetransmitMult: 3},
	{GossipInterval: time.Millisecond / 4, GossipNodes: 4, HandoffQueueDepth: 64 << 10, RetransmitMult: 3},
}

var (
	forRate    = tunings{harness.Ours: {{BroadcastRate: 16 << 20, RetransmitMult: 2}}, harness.Reference: fastReference}
	forSnappy  = tunings{harness.Ours: {{BroadcastRate: 16 << 20, RetransmitMult: 2, Snappy: true}}}
	forLatency = tunings{harness.Ours: {{BroadcastRate: 4 << 20}, {BroadcastRate: 8 << 20}}, harness.Reference: fastReference}
)

// setups returns a Setup for each tuning of a library.
func (r storeRow) setups(from tunings, library harness.Kind, compress bool) (all []Setup) {
	for _, tuning := range from[library] {
		all = append(all, Setup{Library: library, Compress: compress, ClusterSize: r.members, Loss: float64(r.loss) / 100, Tuning: tuning})
	}
	return all
}

// rateCells measures a row of the table rate. The reference has no snappy, so
// those cells repeat its result without compression.
func rateCells(_ *testing.T, r storeRow) (cells []string, err error) {
	var best [2]rateTrial
	for _, compress := range []bool{true, false} {
		for i, library := range bothLibraries {
			if best[i], err = highestTrial(r.setups(forRate, library, compress)); err != nil {
				return nil, fmt.Errorf("%s: %w", library, err)
			}
		}
		cells = append(cells, trialCells(best[0], best[1])...)
	}
	snappy, err := highestTrial(r.setups(forSnappy, harness.Ours, true))
	if err != nil {
		return nil, fmt.Errorf("snappy: %w", err)
	}
	return append(cells, trialCells(snappy, best[1])...), nil
}

// trialCells returns the cells with the rates and the CPU times of two trials.
func trialCells(ours, reference rateTrial) []string {
	return []string{ratioCell(ours.rate, reference.rate), ratioCell(microseconds(ours.cpu), microseconds(reference.cpu))}
}

// highestTrial returns the trial with the highest rate that any setup passes.
func highestTrial(setups []Setup) (best rateTrial, failure error) {
	const lowest, limit = 250, 64_000
	err := bisect(lowest, limit, func(rate float64) bool {
		for _, s := range setups {
			trial, err := tryRate(s, rate)
			if failure = errors.Join(failure, err); trial.passes {
				best = trial
				return true
			}
		}
		return false
	})
	return best, errors.Join(failure, err)
}

// latencyCells measures a row of the table latency. Each library gets the tuning
// with its lowest median.
func latencyCells(_ *testing.T, r storeRow) (cells []string, err error) {
	const rate = 3000
	for _, compress := range []bool{true, false} {
		var best [2]rateTrial
		for i, library := range bothLibraries {
			for j, s := range r.setups(forLatency, library, compress) {
				trial, err := tryRate(s, rate)
				if err != nil {
					return nil, fmt.Errorf("%s: %w", library, err)
				}
				if j == 0 || trial.p50 < best[i].p50 {
					best[i] = trial
				}
			}
		}
		cells = append(cells, delayCell(best[0].p50, best[1].p50), delayCell(best[0].p99, best[1].p99),
			ratioCell(microseconds(best[0].cpu), microseconds(best[1].cpu)))
	}
	return cells, nil
}

// A rateTrial is the result of writing at a rate.
type rateTrial struct {
	rate     float64
	passes   bool          // the cluster has kept up
	cpu      time.Duration // per write and member
	p50, p99 time.Duration
}

// The writes of a trial must have arrived after drainTime.
const writeTime, drainTime = 5 * time.Second, time.Second / 2

// tryRate lets a new cluster of processes write at a rate, and logs the result.
func tryRate(s Setup, rate float64) (trial rateTrial, err error) {
	const settleTime = time.Second
	nodes, stop, err := startCluster(s.ClusterSize, s)
	if err != nil {
		return trial, err
	}
	defer stop()
	time.Sleep(settleTime)
	each := int(rate * writeTime.Seconds() / float64(len(nodes)))
	var inTime bool // the writers have kept their rate
	cpu, err := measureTotalCPU(nodes, func() error {
		began := time.Now()
		err := writeTogether(nodes, each, float64(each)/writeTime.Seconds())
		inTime = time.Since(began) < writeTime+writeTime/50
		time.Sleep(drainTime)
		return err
	})
	if err != nil {
		return trial, err
	}
	writes := each * len(nodes)
	queued, fewest, err := storeSizes(nodes)
	// The gossip of the reference misses a few writes at any rate.
	isComplete := fewest == writes || s.Library == harness.Reference && fewest > writes*97/100
	trial = rateTrial{rate, inTime && queued == 0 && isComplete, cpu / time.Duration(writes*len(nodes)), missed, missed}
	if trial.passes && err == nil {
		var all delays
		if all, err = collectDelays(nodes, writes); err == nil {
			trial.p50, trial.p99 = all.percentile(50), all.percentile(99)
		}
	}
	log.Printf("%s %+v, compression %t, %.0f writes/s: in time %t, %d queued, %d lacking, CPU %v, p50 %s ms",
		s.Library, s.Tuning, s.Compress, rate, inTime, queued, writes-fewest, trial.cpu, formatDelay(trial.p50))
	return trial, err
}

// storeSizes returns the queued broadcasts of all members, and the keys of the one
// that has fewest.
func storeSizes(nodes []*process) (queued, fewest int, err error) {
	fewest = math.MaxInt
	for _, p := range nodes {
		var size StoreSize
		if err := p.Call("Worker.Size", Nothing{}, &size); err != nil {
			return 0, 0, err
		}
		queued, fewest = queued+size.Queued, min(fewest, size.Keys)
	}
	return queued, fewest, nil
}

// writeTogether lets each member make count writes at a rate per second.
func writeTogether(nodes []*process, count int, rate float64) error {
	errs := make([]error, len(nodes))
	var all sync.WaitGroup
	for i, p := range nodes {
		all.Go(func() { errs[i] = p.callWorker("WriteMany", Writes{First: i * count, Count: count, Rate: rate}) })
	}
	all.Wait()
	return errors.Join(errs...)
}
