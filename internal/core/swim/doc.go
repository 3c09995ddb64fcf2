// Package swim implements the membership protocol: SWIM with the Lifeguard
// extensions, and the rules described in docs/protocol.md.
//
// A [Machine] is the state machine of one node. Its inputs are decoded
// messages, the rows of a push/pull, calls of the user, and the passing of
// time. Each input is passed together with the current time. An [Output] lists
// what the caller must do, for example send packets. The machine does no I/O,
// reads no clock, takes no lock, writes no log and calls no delegate. Random
// choices use the *rand.Rand that it is given, and no decision depends on the
// iteration order of a map. So the same seed and the same inputs always give
// the same outputs.
//
// # Members
//
// A member is alive, suspect, dead or left. Its [Identity] (name, address,
// metadata, versions) is immutable and shared; a change makes a new one. A
// claim about a member is an alive, suspect or dead message, or a row of a
// push/pull. It carries an incarnation, which only the member itself raises. At
// the same incarnation dead overrides suspect, and suspect overrides alive. A
// higher incarnation overrides a lower one (SWIM, section 4.2).
//
// The first incarnation of a process follows from its clock (incarnation.go).
// Incarnations do not wrap around. So claims above 2^31 + 1 are refused, and a
// lower incarnation replaces one above 2^31 (see maxHonest).
//
// # Failure detection
//
// One member is probed per ProbeInterval. The order is random, and is shuffled
// again when all members have been probed (SWIM, section 4.3):
//
//	direct    The target is pinged. If it is suspect, the packet also carries
//	          the suspicion, which the target can refute at once (Lifeguard,
//	          section IV-C, Buddy System).
//	          │ no ack after ProbeTimeout
//	indirect  A few members are asked to ping the target (SWIM, section 3.1),
//	          and to send a nack if it does not answer. At the same time the
//	          target is pinged over a stream.
//	          │ no ack within ProbeInterval × (health score + 1)
//	suspect   The target is suspected.
//
// The health score states how unreliable this node itself is. Missing nacks,
// failed probes and refutations raise it, answered probes lower it (Lifeguard,
// section IV-A, LHA-Probe).
//
// A suspicion lasts between a minimum and a maximum time. Each further accuser,
// up to K, shortens it on a logarithmic scale. With C further accusers it lasts
// for (Lifeguard, section IV-B, LHA-Suspicion):
//
//	timeout(C) = max(min, max - (max-min) * ln(C+1) / ln(K+1))
//
// A member is dead when its suspicion expires, and is removed from the table
// GossipToTheDeadTime later. A node that receives a suspicion of itself refutes
// it: it announces itself with a higher incarnation.
//
// A process that ends while its host runs on is found sooner. Each node keeps an
// idle stream to two members. If one ends, a new one is refused, and pings stay
// unanswered, the member is dead without a suspicion (watch.go, crash.go).
// With Params.HostTimeout, so is a member whose host is silent (host.go).
//
// # Dissemination
//
// Changes are broadcast. The machine owns the queue of broadcasts.
// [Machine.Take] piggybacks them on other packets (SWIM, section 4.1). New ones
// are forwarded to a few members after some milliseconds, and all are gossiped
// every GossipInterval. In a push/pull two nodes send each other their whole
// tables.
//
// # Terms
//
//   - An ask is the pings to one node for one reason, until it answers or the
//     time is over.
//   - A helper is a member that is asked for an indirect ping, and a relay is
//     that request at the helper.
//   - A witness is a member whose answer shows that this node's network works.
//   - A silence is a time in which this node receives nothing. A sweep asks
//     many members at once.
//   - An outage is a time in which broadcasts may not have passed between this
//     node and others. The repair is the push/pull after it.
//   - A row is a member in a table, and a record is what a node remembers after
//     it has removed the row.
//   - A search is the retries to reach a failed member.
//
// # Files
//
// The three loops are in probe, gossip and pushpull. Each further rule has a
// file with its state, its decisions and the steps that carry them out:
//
//   - Failures: suspicion (its timeout and its end), verification, watch, crash,
//     host, orphans, reply.
//   - Broadcasts: receivers, successor, zoneloss.
//   - Returns: incarnation, restart, reconnect, returntest, holddown, takeover.
//   - Push/pulls: exchange (the requests of one), rows, antientropy, outage,
//     inquiry.
//   - This node: link (its network connection), overtcp (its transport), leave,
//     move, comeback.
//
// The rules share the other files:
//
//   - The machine: machine (inputs), getters, changes (what follows from a
//     claim), results (which rule gets a timer or the result of an ask).
//   - All pings of this node: ask.
//   - What the senders of messages share: node. Its methods are also in
//     precedence (which claim wins), separation (who belongs to the cluster),
//     contradiction (telling a member its state), compatible, selection, zones
//     and distance.
//   - What is known: table (the members), place (their zones and distances),
//     record (what outlives their rows).
//   - Values: clock, timers, ratelimit, params, rule, versions, member, event,
//     output, claim.
//
// # References
//
// A. Das, I. Gupta, A. Motivala, "SWIM: Scalable Weakly-consistent
// Infection-style Process Group Membership Protocol", DSN 2002. A. Dadgar, J.
// Phillips, J. Currey, "Lifeguard: Local Health Awareness for More Accurate
// Failure Detection", 2017. "The reference" is github.com/hashicorp/memberlist.
package swim
