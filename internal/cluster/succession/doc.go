// Package succession decides whether a member's maps are new enough to start a
// set of shards after a restart. A [Machine] is a pure state machine: its inputs
// record what has happened, and [Machine.Step] says what to do. The rule is:
//
//	A process starts its first vacant shard only when it has fetched the newest
//	generation of the shards' state that it has heard of.
//
// A generation is a number. It grows when the shards start in a cluster in which
// none has run, and when a member closes while others go on. That member stores
// that it needs the new generation, and from whom. Members tell each other what
// they have and need, so the newest of these notes applies to all. A wait ends
// in one of two ways:
//
//   - The member has fetched the maps of one that has the generation, or is live.
//   - Each member of the note was fetched from or removed. This covers members
//     that return with an empty disk, and those that wait for each other.
//
// A process is live once it has run a shard, or has fetched from a live one. It
// then receives all writes, so it has each generation that it hears of, and never
// waits again.
//
// A member with a new data directory has heard of nothing, and looks the same in
// a first deploy as after a stop of all others. So a second rule applies to it:
//
//	It starts no vacant shard until it has heard of a generation, or a majority
//	of its seeds are members and know of none.
//
// Any second member could be new as well, and waiting for all seeds would let one
// absent host block a first deploy.
//
// Only the shards wait: if Start or readiness did, members that start in order would
// deadlock. A time limit would only lose the data later, so the shards wait for a lost
// member until an operator removes it. A member that was killed, or stopped together
// with all others, waits for nobody. Otherwise each power loss that takes a host would
// need an operator. Package restarts tests all this with whole nodes.
//
// The files are:
//
//	standing   what a member has and needs, and how a report changes that
//	machine    the inputs and the output
//	message    the one query, and the announcement that says whom to ask
//	follow     a member that is not live asks others, and fetches from them
//	close      a member that closes finds out who goes on
//	answer     the other side of both
//	wait       whether the shards wait, and why; the second rule
//
// The files in testdata show the messages of stops and restarts. TestHistories
// checks the rule under random orders of messages, stops and starts.
package succession
