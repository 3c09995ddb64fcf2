package main

import (
	"errors"
	"fmt"
	"log"
	"sync"
	"testing"
	"time"

	"github.com/memberlist/memberlist/dev/compare/harness"
)

// raisedRate is a Config.BroadcastRate at which the CPU time is the limit.
const raisedRate = 32 << 20

// rateCells measures a row of the table rate.
func rateCells(_ *testing.T, r storeRow) ([]string, error) {
	const lowest, limit = 10, 50_000
	var rates, cpu [2]float64
	for i, library := range bothLibraries {
		var failure error
		err := bisect(lowest, limit, func(rate float64) bool {
			trial, err := tryRate(library, r, rate)
			failure = errors.Join(failure, err)
			log.Printf("%s at %.0f writes per second: %+v", library, rate, trial)
			if trial.passes(library) {
				rates[i], cpu[i] = rate, microseconds(trial.CPU)
			}
			return trial.passes(library)
		})
		if err := errors.Join(failure, err); err != nil {
			return nil, fmt.Errorf("%s: %w", library, err)
		}
	}
	return []string{ratioCell(rates[0], rates[1]), ratioCell(cpu[0], cpu[1])}, nil
}

// A rateTrial is the state of a cluster a second after its last write.
type rateTrial struct {
	InTime  bool          // the writers have kept their rate
	Queued  int           // broadcasts, at all members
	Reached float64       // share of the writes at the member that has fewest
	CPU     time.Duration // per write and member
}

// passes reports whether the cluster has kept up, and all members have all writes.
// The gossip of the reference misses a few at any rate, so they do not count.
func (t rateTrial) passes(library harness.Kind) bool {
	return t.InTime && t.Queued == 0 && (t.Reached == 1 || library == harness.Reference && t.Reached > 0.97)
}

// tryRate lets a new cluster of processes write at a rate for ten seconds.
func tryRate(library harness.Kind, r storeRow, rate float64) (trial rateTrial, err error) {
	const settleTime, writeTime, drainTime = 2 * time.Second, 10 * time.Second, time.Second
	nodes, stop, err := startCluster(r.members, Setup{
		Library: library, Compress: true, ClusterSize: r.members, Loss: float64(r.loss) / 100, BroadcastRate: raisedRate,
	})
	if err != nil {
		return trial, err
	}
	defer stop()
	time.Sleep(settleTime)
	each := int(rate * writeTime.Seconds() / float64(r.members))
	cpu, err := measureTotalCPU(nodes, func() error {
		began := time.Now()
		err := writeTogether(nodes, each, float64(each)/writeTime.Seconds())
		trial.InTime = time.Since(began) < writeTime+writeTime/50
		time.Sleep(drainTime)
		return err
	})
	if err != nil {
		return trial, err
	}
	writes := each * r.members
	trial.CPU, trial.Reached = cpu/time.Duration(writes*r.members), 1
	for _, p := range nodes {
		var size StoreSize
		if err := p.Call("Worker.Size", Nothing{}, &size); err != nil {
			return trial, err
		}
		trial.Queued += size.Queued
		trial.Reached = min(trial.Reached, float64(size.Keys)/float64(writes))
	}
	return trial, nil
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
