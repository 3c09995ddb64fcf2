package cluster

// This file sends the messages for single members: those of shared data, of
// queries and of shards. It alone decides between packet and stream. A packet
// is cheaper, but the network may drop all of them, or all long ones. So a
// message takes a stream if it is too long, or if its protocol repeats it or
// needs to know that it has failed.

import (
	"cmp"
	"context"
	"time"

	"github.com/memberlist/memberlist"
	"github.com/memberlist/memberlist/internal/shared/replica"
	"github.com/memberlist/memberlist/internal/shared/rpc"
	"github.com/memberlist/memberlist/internal/wire"
)

// takesPacket reports whether a message is sent as a packet, and not over a
// stream. reliable is true if a packet is not good enough for it.
func (n *Node) takesPacket(msg []byte, reliable bool) bool {
	return !reliable && len(msg) <= n.host.Load().maxPacket
}

// send sends a message to one member, without waiting for a stream. Messages
// may be lost. That does no harm, because members compare their data regularly
// and repeat their requests.
func (n *Node) send(to string, msg []byte) { n.sendMessage(replica.Message{To: to, Msg: msg}) }

// sendMessage is send for a message that may need a stream.
func (n *Node) sendMessage(m replica.Message) {
	n.sentBytes.Add(int64(len(m.Msg)))
	if !n.takesPacket(m.Msg, m.Stream) {
		n.outbox.add(m)
	} else if member := n.memberNode(m.To); member != nil {
		_ = n.list.Load().SendBestEffort(member, m.Msg)
	}
}

// sendBothWays is send for a message that does no harm if it arrives twice, and
// must not wait for either path to fail.
func (n *Node) sendBothWays(to string, msg []byte) {
	if n.takesPacket(msg, false) {
		n.send(to, msg)
	}
	n.sendMessage(replica.Message{To: to, Msg: msg, Stream: true})
}

// sendOverStream sends a message and waits for its acknowledgement. Queries
// within a zone are not compressed: that would take more CPU time than the
// whole call.
func (n *Node) sendOverStream(ctx context.Context, to *memberlist.Node, msg []byte) error {
	how := wire.WithSnappy
	if rpc.IsMessage(msg[len(prefix):]) && n.isInZone(to.Name) {
		how = wire.Uncompressed
	}
	return n.host.Load().send(ctx, to, msg, how)
}

// isInZone reports whether a member has the zone of this node.
func (n *Node) isInZone(name string) bool {
	n.mu.RLock()
	defer n.mu.RUnlock()
	peer, _ := n.store.Peer(name)
	return peer.Zone == n.opts.Zone
}

// memberNode returns the living member with this name, or nil if there is none.
// Before Start it always returns nil.
func (n *Node) memberNode(name string) *memberlist.Node {
	n.mu.RLock()
	defer n.mu.RUnlock()
	if n.list.Load() == nil {
		return nil
	}
	return n.members[name]
}

// ackSilence is the number of probe intervals without a direct ack after which
// packets count as blocked. One probe may fail by chance, and a second one may
// be that of a failed member.
const ackSilence = 3

// ackWatch records when the number of direct acks was last seen to grow.
type ackWatch struct {
	count  uint64
	grewAt time.Time
}

// packetsFail reports whether the probes of this node get no answers in
// packets. n.mu is held.
func (n *Node) packetsFail() bool {
	var count uint64
	for _, acks := range n.host.Load().metrics.Totals().RTT {
		count += acks
	}
	if count != n.acks.count || n.acks.grewAt.IsZero() {
		n.acks = ackWatch{count, time.Now()}
	}
	return time.Since(n.acks.grewAt) > ackSilence*cmp.Or(n.conf.ProbeInterval, time.Second)
}
