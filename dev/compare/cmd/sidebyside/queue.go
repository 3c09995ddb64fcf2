package main

import (
	"fmt"

	"github.com/memberlist/memberlist/dev/compare/adapter/ours"
	"github.com/memberlist/memberlist/dev/compare/adapter/reference"
	"github.com/memberlist/memberlist/dev/compare/harness"
)

// queueBenchmarks returns the benchmarks of TransmitLimitedQueue.
func queueBenchmarks() (all []benchmark) {
	for _, size := range []int{100, 10000, 100000} {
		all = append(all, queueBenchmark("broadcasts", size, harness.Queue.Add))
	}
	addPlain := func(q harness.Queue, _ string, msg []byte) { q.AddPlain(msg) }
	for _, size := range []int{100, 1000, 10000} {
		all = append(all, queueBenchmark("plain broadcasts", size, addPlain))
	}
	return all
}

// addFunc adds one kind of broadcast to a queue.
type addFunc func(q harness.Queue, name string, msg []byte)

func queueBenchmark(kind string, size int, add addFunc) benchmark {
	return benchmark{
		name: fmt.Sprintf("queue of %d %s", size, kind),
		quantities: []quantity{
			{name: ": add", unit: "µs CPU"}, {name: ": take", unit: "µs CPU"}, {name: ": add, in the second burst", unit: "µs CPU"},
		},
		run: func(library harness.Kind) ([]float64, error) { return fillAndEmptyQueue(library, size, add) },
	}
}

// fillAndEmptyQueue adds size broadcasts to a queue. Then it takes them out
// again, as many at a time as fit into a packet. It returns the CPU times to
// add and to take a broadcast, and to add one when the queue is filled again, in µs.
func fillAndEmptyQueue(library harness.Kind, size int, add addFunc) ([]float64, error) {
	create := reference.NewQueue
	if library == harness.Ours {
		create = ours.NewQueue
	}
	names, msgs := make([]string, size), make([][]byte, size)
	for i := range size {
		names[i], msgs[i] = nameOf(i), make([]byte, 60+i*7%80) // 60 to 139 bytes
	}
	queues := make([]harness.Queue, max(1, 10000/size)) // one small queue would take too little time to measure
	for i := range queues {
		queues[i] = create()
	}
	fill := func() error {
		for _, q := range queues {
			for i := range size {
				add(q, names[i], msgs[i])
			}
		}
		return nil
	}
	addTime, err := measureCPU(fill)
	if err != nil {
		return nil, err
	}
	const overhead, packetSize = 2, 1400 // bytes per message, and per packet
	takeTime, err := measureCPU(func() error {
		for _, q := range queues {
			for left := size; left > 0; {
				n := q.Take(overhead, packetSize)
				if n == 0 {
					return fmt.Errorf("%d messages cannot be taken from the queue", left)
				}
				left -= n // the queue removes a message after it was taken once
			}
		}
		return nil
	})
	if err != nil {
		return nil, err
	}
	againTime, err := measureCPU(fill)
	broadcasts := float64(size * len(queues))
	return []float64{microseconds(addTime) / broadcasts, microseconds(takeTime) / broadcasts, microseconds(againTime) / broadcasts}, err
}
