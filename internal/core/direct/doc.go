// Package direct decides which writes a node sends to each member itself. Such a
// write takes one hop, and its packet has a mark that tells the members not to gossip
// it. [Machine] has no clock, lock or I/O: broadcast/direct.go drives it, for the
// Outbox and for package cluster.
//
// The route only shortens the delivery, and guarantees nothing. Each of its users
// also sends a later copy along a ring, and gossips a write that the route refuses.
//
// Each rule says what users would lose without it, and names the test that shows the
// loss.
//
// # One hop and one copy
//
//   - Direct: the writer sends a small write to all members at once. Without it,
//     a write takes several hops and more copies (outboxtest.TestWritesTakeOneHop).
//
//   - Mark (marks.go): a member does not gossip a message that has arrived with the
//     mark. Without it, each member gets several copies in packets
//     (outboxtest.TestWritesTakeOneHop).
//
// # Gossip shares the work that is too much for one node
//
//   - Size: all copies of a write must take only a moment at Config.BroadcastRate.
//     Without it, a write in a large cluster waits in the queue of the writer's link
//     (outboxtest.TestManyCopiesAreLeftToGossip).
//
//   - Bytes: the route gets three quarters of that rate, and gossip the rest and
//     whatever the route leaves. Without it, a busy writer exceeds the rate
//     (outboxtest.TestBroadcastRateLimitsBothRoutes).
//
//   - Packets: writes share packets if a node would send too many. Without it, a busy
//     writer makes a system call for each write and member
//     (outboxtest.TestBusyWriterSharesPackets).
//
//   - Import: the route rests after more writes than it can carry. Without it, an
//     import overflows the queue of a member with a slow Delegate, which bundles do
//     not (outboxtest.TestImportIsLeftToBundles).
//
//   - Hot key (hotkeys.go): an Outbox's key that is rewritten every few milliseconds is
//     gossiped, where each write replaces the waiting one. Without it, a member with a
//     slow Delegate falls behind, and drops other messages
//     (outboxtest.TestHotKeyIsLeftToGossip).
//
//   - Zones: only a few members may be in other zones, and a node with a NodeSelection has
//     no direct route. Without it, more copies cross between zones than with gossip
//     (outboxtest.TestLargeZonesKeepGossip). With a zone, only an Outbox uses the route.
//
// # Gossip returns when one copy may not arrive
//
//   - Loss: a node that has lost a probe's packet neither sends nor trusts marks for
//     many probes. Without it, each lost packet delays a write until its later copy
//     (outboxtest.TestGossipReturnsAfterLoss).
//
//   - Queueing: probes that take much longer than before count as lost. Without it, a
//     writer fills a slow link on which gossip would fit
//     (outboxtest.TestGossipReturnsOnSlowLink).
//
//   - Join: the same holds for a moment after a member has joined. Without it, a
//     member that the writer does not know yet waits for the later copy
//     (direct.TestJoinSuspendsRoute).
//
//   - Stall: writes that have waited for a second are dropped. Without it, a process
//     that resumes sends outdated values as if they were new
//     (direct.TestStalledWritesAreDropped).
package direct
