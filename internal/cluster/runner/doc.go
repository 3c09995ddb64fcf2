// Package runner runs the shards of a node. It connects the state machine of
// package shards to the functions and requests of the program, and to the rest
// of the node, of which it knows only a [Host]. Package cluster has the
// exported names, and documents what they promise.
//
// A [Group] holds a node's [Shards], one for each name. Shards drive the state
// machine (step.go). All KVs share their timers (driver.go), packets and writes to
// the disk (pending.go). Shards connect these parts, none of which knows them:
//
//   - admission decides which requests the local shards get (admit.go). Each
//     call of a shard's function has a [Gate] there.
//   - jobs calls the functions, and ends them after their requests (job.go).
//   - router finds the member that admits a request (route.go, survey.go).
//   - drainer hands all shards over (drain.go), and confirmer answers it on the
//     other members (drain_answer.go).
//   - fetcher gets the maps after a failure (fetch.go, state.go).
//   - diskWatch decides whether a failing disk makes the member yield its
//     shards (disk.go).
//   - monitor (problems.go) and readiness (ready.go) judge a situation, which
//     says why shards do not start (obstacle.go).
//
// Here and in package shards, a move is what the manual calls a handoff, and a
// shard's function is its callback. A vacant shard runs nowhere. After a
// partition, requests stay with the incumbent, the shard's owner before a
// member returned (incumbent.go).
//
// The first three have locks of their own, and hold none when they call a
// method of Shards that takes one.
package runner
