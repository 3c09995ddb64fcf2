// Package kvtest tests cluster.KV and cluster.Counters through their API, in virtual
// time. The module dev checks their linearizability under random faults: see
// dev/kvcheck.
package kvtest
