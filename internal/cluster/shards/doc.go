// Package shards decides when a member starts and ends shards, so that each
// shard runs on one member. A [Machine] is a pure state machine like that of
// package swim: each input carries its time, and what must be done is collected
// in an [Output].
//
// Each member that has opened the shards computes the owner of each shard from
// its own list of members, its view (assignment.go). Views differ while news
// spreads, so this is only a wish. One rule decides. It is about the
// participants: all members except the observers, which have never offered to
// run a shard.
//
//	A member starts a shard only after it has bid for the shard, and then every
//	other participant has reported the same participants, and that it neither
//	bids for the shard nor runs it.
//
// Of two members that list each other, the one that bids later learns of the
// other's bid. If two members do not list each other, a participant that both
// ask lists them both by its second report, which then does not match. So a
// shard runs twice only if a member has removed another one that still runs it,
// or if two groups have no participant in common. This is no consensus: there
// is no leader, and no log.
//
// A shard moves in three steps. The new owner asks all participants for their
// reports (round.go). Only when nothing else is in the way, it tells the member
// that runs the shard to end it. That member reports when the function has
// returned (move.go). So a shard pauses for the time of one packet, however
// long the views take to agree, and only members that gain shards ask.
//
// The state of a shard is in maps, and a second rule makes it follow:
//
//	A member starts a shard only when it has the changes of the previous owner:
//	from that member if it lives (transfer.go), and otherwise from all others
//	(fetch.go).
//
// Some additions cover what the rules do not:
//
//   - A group of new members waits before its first shard, so that the cluster
//     can find it if there is one. Then it asks the observers, too (settle.go).
//   - A participant that is still starting may report other participants. Like
//     an observer, it must settle afterwards (settle.go).
//   - With voters, a member runs shards only while it has a lease (lease.go).
//     Its writes lose to those of later owners (fence.go). The voters store the
//     clock of the epochs (record.go), count in a fetch only with their memory
//     (memory.go, catchup.go), and must be nearly the same on all members
//     (conflict.go). Without requests, a KV sends fewer renewals (quiesce.go).
//   - A process that wakes from a pause ends its shards (pause.go).
//   - Epochs order the owners of a shard (epoch.go). When two groups merge, the
//     copy of the larger one stays, with the highest epoch (notice.go).
//   - A shard whose owners fail soon after its start waits (crash.go).
//
// The files in testdata show each message of a join, a move, a failure and the
// end of a lease. TestRuleExhaustively tries all orders of messages for three
// members, and checks both rules.
package shards
