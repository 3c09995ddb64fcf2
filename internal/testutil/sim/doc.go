// Package sim simulates clusters of up to thousands of nodes in one goroutine.
// The time is virtual, and all random numbers are drawn from a seed.
//
// A node consists of the real swim.Machine with the real broadcast queue,
// packet packing and framing. The clock, the network and the processes are
// simulated. They can fail in the ways that occur in production.
//
// The same seed and the same calls always give the same run. So a failed run
// can be repeated with a trace. Sim.Hash returns a hash of the run.
//
// With Options.Shared the nodes also have the store of package cluster,
// replica.Member. Its messages travel in the packets and streams of the nodes.
//
// The package is used by tests of the protocol (RandomRun) and of shared data
// (SharedDataRun), by cmd/memberlist-sim, which measures the effect of
// settings, and for experiments from papers.
//
// # Invariants
//
// A step is the processing of one input by one node: a packet, a timer, or a
// call. With Options.CheckInvariants every step is checked against the
// invariants in invariant.go. They must hold on any network, however bad it is.
// After the faults have ended, Sim.FirstDisagreement shows whether the cluster
// has converged.
//
// A violation contains the seed, the invariant, and the last steps of the nodes
// concerned. The run is repeated with
//
//	go test ./internal/testutil/sim -run 'RandomRuns$' -seed N
//
// To run other seeds, set -first and -seeds. TestSwarm does the same for shared
// data, with the invariants in check_shared.go. To test the checks,
// bugs_test.go and bugs_shared_test.go inject bugs, each of which must violate
// an invariant.
package sim
