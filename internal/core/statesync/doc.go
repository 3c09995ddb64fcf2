// Package statesync exchanges a node's state with other nodes. The state is the
// member table, and what Delegate.LocalState returns. Package stream carries it,
// and package readiness decides whether a node has it.
//
// The state is sent on these occasions:
//
//	when                   to or from whom                 file
//	a join                 each seed, both ways            join.go, discover.go
//	a node lacks it        from a member that has it       join.go, holding.go
//	just after a join      from the seed, a second time    catchup.go
//	each PushPullInterval  a random member, both ways      pushpull_requested.go
//	after an outage        one member, both ways           pushpull_requested.go
//	Leave                  to one member that stays        handover.go
//
// Leave hands over only the application's state, and only if broadcasts are at
// risk: saveLastWrites in the root package decides that.
//
// Three things are promised. Each message says whether its sender has the
// cluster's state, so a new node never takes another's empty one for it. A new
// member gets the writes that were made during its join. And if a node leaves
// with broadcasts that it could not send, a member has merged its state, or the
// handover returns an error.
//
// Each occasion is a push/pull: pushpull_begin.go begins one, pushpull_answer.go is
// the other side, and state.go has what both send and merge. Large joins take turns
// (turns.go), and a newcomer's user messages wait for the state (newcomer.go).
package statesync
