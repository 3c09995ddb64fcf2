package main

import (
	"runtime"
	"slices"

	"github.com/memberlist/memberlist/dev/compare/harness"
)

// memberBenchmarks returns the benchmarks of the member table.
func memberBenchmarks() []benchmark {
	return []benchmark{
		{name: "10000 new members in a push/pull", quantities: []quantity{
			{name: ": CPU per member", unit: "µs CPU", maxVsReference: 1.1},
			{name: ": memory per member", unit: "bytes", maxVsReference: 0.9},
		}, run: learnByPushPull},
		{name: "10000 new members in a packet each", quantities: []quantity{
			{name: ": CPU per member", unit: "µs CPU", maxVsReference: 1.1},
			{name: ": memory per member", unit: "bytes", maxVsReference: 0.9},
		}, run: learnByGossip},
		{name: "LocalNode()", quantities: []quantity{{unit: "ns", maxVsReference: 1.1}}, run: getLocalNode},
	}
}

// learnedMembers is the number of members that a node learns.
const learnedMembers = 10000

// learnByPushPull measures a node that learns all members from one push/pull.
func learnByPushPull(library harness.Kind) ([]float64, error) {
	request, err := pushPullRequest(library, learnedMembers, uncompressed)
	if err != nil {
		return nil, err
	}
	merged := harness.NewCounter()
	return measureLearning(library, harness.Hook{Merged: merged.Count}, func(n harness.ManualNode, _ *harness.Counter) error {
		_, err := pushPull(n, merged, request)
		return err
	})
}

// learnByGossip measures a node that learns each member from an alive message.
func learnByGossip(library harness.Kind) ([]float64, error) {
	packets := make([][]byte, learnedMembers)
	for i := range packets {
		packets[i] = aliveOf(i)
	}
	return measureLearning(library, harness.Hook{}, func(n harness.ManualNode, joined *harness.Counter) error {
		for batch := range slices.Chunk(packets, packetsPerBatch) {
			joined.Expect(len(batch))
			for _, packet := range batch {
				n.Feed(n.Packet(packet))
			}
			if err := joined.Wait(clusterTimeout); err != nil {
				return err
			}
		}
		return nil
	})
}

// measureLearning returns the CPU time and the memory per member of a node that
// learns members in teach, reports them to an EventDelegate, and lists them
// once. The memory includes the queued broadcasts about them.
func measureLearning(library harness.Kind, hook harness.Hook, teach func(n harness.ManualNode, joined *harness.Counter) error) ([]float64, error) {
	joined, s := harness.NewCounter(), idleSettings()
	s.PushPullInterval = harness.LANTimers().PushPullInterval // without push/pulls, the queue of broadcasts has no limit
	hook.Joined, s.Hook = joined.Count, &hook
	n, _, err := newManualNode(library, s)
	if err != nil {
		return nil, err
	}
	defer n.Shutdown()
	before := liveBytes()
	cpu, err := measureCPU(func() error {
		defer n.Listed()
		return teach(n, joined)
	})
	memory := min(liveBytes(), liveBytes(), liveBytes()) - before // a push/pull in between keeps its buffers in the pools
	runtime.KeepAlive(teach)                                      // its input is part of both measurements
	return []float64{microseconds(cpu) / learnedMembers, float64(memory) / learnedMembers}, err
}

// getLocalNode measures a call of LocalNode.
func getLocalNode(library harness.Kind) ([]float64, error) {
	node, _, err := newManualNode(library, idleSettings())
	if err != nil {
		return nil, err
	}
	defer node.Shutdown()
	return []float64{nsPerOp(func(n int) {
		for range n {
			node.Port() // calls LocalNode
		}
	})}, nil
}
