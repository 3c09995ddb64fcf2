// Package kvtest tests cluster.KV, cluster.Counters and cluster.Locks through their API,
// in virtual time. One test of locks has real processes. The module dev checks their
// guarantees under random faults: see dev/kvcheck.
package kvtest
