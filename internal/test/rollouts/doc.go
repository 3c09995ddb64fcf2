// Package rollouts tests that a rolling deploy keeps a state that lives only in
// memory: a Delegate's store, or a map of package cluster. In virtual time, an
// orchestrator replaces the members of a cluster under writes, each when the
// previous one is ready. A write is stable once all running members have it.
// The invariants are:
//
//  1. A ready member has each write that was stable when its process started.
//  2. No stable write is lost in the end.
//
// A rollout must also finish. exceptions_test.go lists the exceptions.
//
// A seed selects a plan: the program, its seeds, the network and the
// orchestrator. This plays 1,000 of them, and prints the time until ready and
// the calls of LocalState per start:
//
//	go test -C internal/test/rollouts -run RandomRollouts/delegate$ -histories 1000 -first 1 -timeout 0 -v | grep -A4 summary
//
// A history that fails prints its plan and its steps, and with -log also the
// nodes' logs. The order of goroutines is random, so repeat it with -count.
package rollouts
