package main

import (
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/memberlist/memberlist/dev/compare/harness"
	"github.com/memberlist/memberlist/internal/testutil/cputime"
)

// joinAtOnceName is the name of the measured time if all nodes of a cluster
// join at the same time.
const joinAtOnceName = " that join at once: until all members agree"

// joinAtOnceBenchmark returns a benchmark in which all nodes join at the same
// time. It measures how long it takes until every node knows all others.
func joinAtOnceBenchmark(count int) benchmark {
	run := func(library harness.Kind) ([]float64, error) {
		nodes, shutdown, err := startNodes(library, count, nil)
		if err != nil {
			return nil, err
		}
		defer shutdown()
		began := time.Now()
		if err := joinAtOnce(nodes); err != nil {
			return nil, err
		}
		waitConverged(nodes, began.Add(clusterTimeout))
		return []float64{time.Since(began).Seconds()}, nil
	}
	return benchmark{
		name: fmt.Sprintf("%d nodes", count), pairs: noisyPairs, quantities: []quantity{{name: joinAtOnceName, unit: "s"}}, run: run,
	}
}

// joinAtOnce makes all nodes join at the same time.
func joinAtOnce(nodes []harness.Node) error {
	errs := make([]error, len(nodes))
	var all sync.WaitGroup
	for i, n := range nodes[1:] {
		target := nodes[i/2] // at most two nodes join through it
		all.Go(func() { errs[i] = joinWithRetry(n, target.Addr()) })
	}
	all.Wait()
	return errors.Join(errs...)
}

// lifecycle is a benchmark of a cluster through several phases: its nodes join,
// the cluster is idle, a process is killed, and a host becomes unreachable.
type lifecycle struct {
	nodes        int
	joinInterval time.Duration // time between two joins; 0 means that all nodes join at once
	settleTime   time.Duration // time between the joins and the idle measurement
	idleTime     time.Duration // duration of the idle measurement: the time between two push/pulls of a node

	pairs           int     // see benchmark.pairs
	minCPURatio     float64 // quantity.minRatio for the CPU time while idle
	minGarbageRatio float64 // quantity.minRatio for the garbage while idle
}

func (l lifecycle) benchmark() benchmark {
	join := joinAtOnceName
	if l.joinInterval > 0 {
		join = fmt.Sprintf(" that join %d ms apart: from the last join until all members agree", l.joinInterval.Milliseconds())
	}
	return benchmark{name: fmt.Sprintf("%d nodes", l.nodes), pairs: l.pairs, quantities: []quantity{
		{name: join, unit: "s"},
		{name: " idle: CPU per node and second", unit: "µs CPU", minRatio: l.minCPURatio},
		{name: " idle, with sleeping processors: CPU per node and second", unit: "µs CPU", minRatio: l.minCPURatio},
		{name: " idle: garbage per node and second", unit: "KB", minRatio: l.minGarbageRatio},
		{name: ", Shutdown without Leave: until detected by all", unit: "s"},
		{name: ", host unreachable: until detected by all", unit: "s"},
	}, run: l.run}
}

// join makes the nodes join. It returns the start of the time that is measured
// until all members agree. This is after the last join, or before the joins if
// all nodes join at once.
func (l lifecycle) join(nodes []harness.Node) (time.Time, error) {
	if l.joinInterval > 0 {
		err := joinInTurn(nodes, l.joinInterval)
		return time.Now(), err
	}
	began := time.Now()
	return began, joinAtOnce(nodes)
}

// run measures a cluster in all phases. The results have the same order as the
// quantities in the method benchmark.
func (l lifecycle) run(library harness.Kind) ([]float64, error) {
	killed, unreachable := newFailingNode(l.nodes/2), newFailingNode(l.nodes/2+1)
	departed := func(name string) { killed.departed(name); unreachable.departed(name) }
	nodes, shutdown, err := startNodes(library, l.nodes, func(s *harness.Settings) { s.Hook = &harness.Hook{Departed: departed} })
	if err != nil {
		return nil, err
	}
	defer shutdown()
	start, err := l.join(nodes)
	if err != nil {
		return nil, err
	}
	idleStart := start.Add(l.settleTime) // even if the members agree earlier, so that both libraries have the same time to settle
	waitConverged(nodes, idleStart)
	untilAgreed := time.Since(start)
	time.Sleep(time.Until(idleStart))
	idle, err := l.measureIdle()
	if err != nil {
		return nil, err
	}
	untilKilledDetected, err := killed.measureDetection(l.nodes-1, nodes[killed.number].Shutdown)
	if err != nil {
		return nil, err
	}
	time.Sleep(10 * time.Second) // let the cluster finish processing the first failure
	var host unreachableHost
	defer host.release()
	untilUnreachableDetected, err := unreachable.measureDetection(l.nodes-2, func() error { return host.replace(nodes[unreachable.number]) })
	return slices.Concat([]float64{untilAgreed.Seconds()}, idle, []float64{untilKilledDetected.Seconds(), untilUnreachableDetected.Seconds()}), err
}

// measureIdle returns the CPU time with busy loops (see keepAwake), the CPU
// time without them, and the garbage of an idle cluster. All are per node and
// second. Intervals of five seconds with and without busy loops alternate.
// During the whole measurement, each node starts one push/pull.
func (l lifecycle) measureIdle() ([]float64, error) {
	const interval = 5 * time.Second
	var awakeCPU, sleepingCPU time.Duration // with and without busy loops
	var garbage uint64                      // during both
	measure := func(sum *time.Duration) {
		garbageBefore, cpuBefore := allocatedBytes(), cputime.Used()
		time.Sleep(interval)
		*sum += cputime.Used() - cpuBefore
		garbage += allocatedBytes() - garbageBefore
	}
	rounds := int(l.idleTime / (2 * interval))
	for range rounds {
		measure(&sleepingCPU)
		stop, err := keepAwake()
		if err != nil {
			return nil, err
		}
		measure(&awakeCPU)
		if err := stop(); err != nil {
			return nil, err
		}
	}
	nodeSeconds := float64(l.nodes*rounds) * interval.Seconds() // in each of the two CPU measurements
	return []float64{
		microseconds(awakeCPU) / nodeSeconds,
		microseconds(sleepingCPU) / nodeSeconds,
		float64(garbage) / 1000 / (2 * nodeSeconds),
	}, nil
}

// failingNode is a node that fails during the benchmark.
type failingNode struct {
	number     int
	detections *harness.Counter // counts the nodes that have detected the failure
}

func newFailingNode(number int) failingNode { return failingNode{number, harness.NewCounter()} }

// departed is called when a node reports that a member has left or failed. It
// ignores all members except f.
func (f failingNode) departed(name string) {
	if name == nameOf(f.number) {
		f.detections.Count()
	}
}

// measureDetection calls breakNode, which makes the node fail. It returns the
// time until all other nodes have detected the failure. numOthers is the number
// of these nodes.
func (f failingNode) measureDetection(numOthers int, breakNode func() error) (time.Duration, error) {
	f.detections.Expect(numOthers)
	began := time.Now()
	if err := breakNode(); err != nil {
		return 0, err
	}
	_ = f.detections.Wait(clusterTimeout) // after a timeout, the result is the timeout
	return time.Since(began), nil
}
