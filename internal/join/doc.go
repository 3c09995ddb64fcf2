// Package join finds the members that a node joins.
//
// All joins are made of two parts. An attempt (Joiner.Attempt) resolves a list
// of addresses and joins the nodes there. A loop (retry.go) repeats attempts
// with one backoff.
//
//	caller                    addresses                   repeated
//	Memberlist.Join           all                         no
//	Memberlist.JoinMissing    those of no member          no
//	discover.Run, cluster     JoinMissing of a source     Keeper.Run
//	the node itself           seeds of an earlier Join    while a seed is lost
package join
