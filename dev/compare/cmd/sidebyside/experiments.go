package main

import "slices"

// benchmarks returns all benchmarks.
func benchmarks() []benchmark {
	return slices.Concat(
		codecBenchmarks(), packetBenchmarks(), pushPullBenchmarks(), memberBenchmarks(), queueBenchmarks(),
		processBenchmarks(), newMemberBenchmarks(), crashBenchmarks(), hostBenchmarks(), reliableBenchmarks(), clusterBenchmarks(),
	)
}
