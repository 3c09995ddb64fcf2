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
//
// Only the lookout of package cluster calls JoinMissing without this backoff: it
// must find a restarted seed within seconds, before that starts all shards.
//
// The push/pull with one address is the job of a Node. The files are:
//
//	target, resolve, resolvconf    from a text to its IP addresses
//	joiner, attempt                one attempt
//	retry, keeper, report, seeds   repeated attempts
//	evidence                       what attempts show about readiness
package join
