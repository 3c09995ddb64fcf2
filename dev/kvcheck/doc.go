// Package kvcheck checks that cluster.KV is linearizable. Its tests run whole
// clusters in virtual time, inject faults, record all calls, and let Porcupine search
// for an order that explains their results. The faults hit processes and links
// (faults_test.go), disks (disks_test.go), and tombstones (absence_test.go).
//
// Keys promises less, and listings_test.go checks that in the same histories.
//
// A history has three voters, and one or three clients. Its seed chooses
// the faults, the clocks' errors, and which members have a data directory. A seed does
// not repeat the order of goroutines, so add -count=100 to repeat a failure.
//
//	go test -C dev/kvcheck -run 'TestHistories$' -histories 2000 -timeout 0 -v
//
// TestLockHistories checks the mutual exclusion and the tokens of cluster.Locks under the
// same faults. Its flag -histories counts the histories of each fault.
//
// The tests in planted_test.go show that the check can fail. One of them rebuilds the
// library with a safeguard removed, and runs only if MEMBERLIST_EXPLORE is set.
package kvcheck
