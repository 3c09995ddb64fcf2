// Package broadcast sends the broadcasts of the application, and those of
// package cluster. Membership broadcasts are in package swim.
//
// A send is one packet for each of GossipNodes + 1 members. Each packet is filled
// by one call of Delegate.GetBroadcasts. Three questions decide a send, and each
// has one owner.
//
// What does the application have? See source.go. A TransmitLimitedQueue wakes
// the node, and reports which messages are new and what remains (link.go). Any
// other source is polled every GossipInterval. It gets further sends only within
// an allowance, which it earns by running dry, because some return their state
// in every call (dryness.go, allowance.go). A node that has only the broadcasts
// of package cluster does not poll.
//
// When may the node send? See pacer.go. A new broadcast is sent at once, unless
// a token bucket is empty. By default they allow, per second, 50 sends or 650
// packets of a backlog, 576 KiB, and among up to five members 144 KiB of new
// messages. Config.BroadcastRate scales them, but never lowers the sends.
// Retransmissions that the first send has left wait up to half a GossipInterval,
// to share the packets of the next broadcast. Changes of package cluster wait
// 2 ms for those that follow in a row.
//
// To whom? See swim.Machine.Receivers. What a queue reports as new goes first to
// the successor on a ring of all members, and so reaches each of them in turn.
// All other packets go to random members that have had none recently.
//
// [Sender.Send] in sender.go puts the answers together, and has no goroutine, so
// the simulator runs it too. [Loop] in loop.go calls it for a real node, and
// leave.go sends what remains when the node leaves. If gossip is disabled or
// rare, or the source has used up its allowance, piggyback.go also puts the
// broadcasts into pings and acks.
//
// [Direct] in direct.go sends a write to each member instead, and takes its bytes
// from the same bucket. Package direct says which writes go that way.
package broadcast
