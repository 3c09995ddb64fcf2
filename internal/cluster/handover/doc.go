// Package handover makes sure that other members have the changes of this one.
// A [Ticket] waits for one goal in each space (goal.go):
//
//	Tracker.Confirm    any member has the changes
//	Tracker.ConfirmBy  a majority of some voters has them (quorum.go)
//	Tracker.Deliver    one named member has all entries, whoever wrote them
//	Tracker.Replicate  any member has all entries of a late map (keeper.go)
//
// Usually the changed keys are known (log.go), and a push sends their entries
// to more members than it needs, so that a slow one does not delay it (push.go,
// receivers.go, spare.go):
//
//	this member                     the other members
//	Requested, with a token    →
//	                           ←    Receipt
//
// Anti-entropy does the rest: deliveries, drafts, long backlogs, and pushes that
// have failed. Each attempt is a comparison over a stream (attempt.go):
//
//	Digests, with a token      →
//	                           ←    its Digests; if they are equal, the attempt ends
//	Buckets                    →
//	                           ←    the Hashes in those that differ
//	Requested: what it lacks   →
//	                           ←    a Receipt for each message
//
// In a map with a floor, an attempt has further steps (exchange.go).
//
// A member also confirms changes whenever it turns out to have the same digest.
// A visitor or a closing member confirms nothing, because its data is about to
// be lost.
package handover
