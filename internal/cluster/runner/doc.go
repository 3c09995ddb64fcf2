// Package runner runs the shards of a node. It connects the state machine of
// package shards to the functions and requests of the program, and to the rest
// of the node, of which it knows only a [Host]. Package cluster has the
// exported names, and documents what they promise.
//
// A [Group] holds the [Shards] of a node, one for each name:
//
//   - open.go announces them, and step.go passes inputs to their machine.
//   - job.go calls the function of a shard, and ends it.
//   - admit.go and query.go bring requests to a [Gate], which admits them
//     (gate.go). route.go finds the member with that gate.
//   - state.go brings the maps to the next owner, also after a failure.
//   - drain.go and drain_answer.go hand all shards over.
//   - ready.go, obstacle.go and inspect.go say why something does not happen.
package runner
