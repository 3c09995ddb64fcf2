package replica

// This file finds other ways for a short message of the tree that is late. Gossip cannot
// replace it, because the members that the tree has reached gossip nothing.

import (
	"time"

	"github.com/memberlist/memberlist/internal/cluster/format"
	"github.com/memberlist/memberlist/internal/cluster/peers"
	"github.com/memberlist/memberlist/internal/cluster/spread"
)

const (
	// HedgeDelay is how long a message may be unacknowledged before Hedge. A hop of busy
	// gossip takes as long, and a lost TCP segment ten times as long.
	HedgeDelay = 20 * time.Millisecond
	// maxHedged limits the members of a range that get a packet. They gossip it to the rest.
	maxHedged = 16
)

// Hedge is called for a message whose Burst IsHedged, if it is not acknowledged after
// HedgeDelay. The receiver's host or its stream may have failed, so the members that wait
// for the message get its changes in packets. The link may be broken, so another member is
// asked to pass the message on.
//
// A message that has waited is not hedged, so that member asks no further one. Between
// regions and behind a full link, all messages are late, and none is hedged.
func (m *Member) Hedge(t Time, msg Message) {
	m.begin(t)
	burst, _ := format.Decode(msg.Msg[len(Prefix):]) // this member has encoded it
	receiver := m.roster.Alive[msg.To]
	if burst.Waited > 0 || m.Link.IsFar() || !receiver.Shares() {
		return
	}
	burst.Range = spread.WithReceiver(burst.Range, receiver.Zone, receiver.Name)
	waiting := m.currentTree().Within(burst.Range)
	for _, r := range waiting[:min(len(waiting), maxHedged)] {
		m.send(format.Message{Kind: format.Broadcast, To: r.Name, Entries: burst.Entries})
	}
	if relay := m.chooseRelay(receiver); relay != nil {
		burst.To, burst.Waited = relay.Name, HedgeDelay
		m.out.Messages = append(m.out.Messages, Message{To: relay.Name, Msg: format.Encode(&burst)}) // a packet needs no handshake
	}
}

// chooseRelay returns a member that may reach one that this member cannot, or nil. All
// links between two zones may have failed, so it prefers a third zone.
func (m *Member) chooseRelay(to *peers.Peer) *peers.Peer {
	isOther := func(p *peers.Peer) bool { return p != to && !p.Closing }
	inThirdZone := func(p *peers.Peer) bool { return isOther(p) && p.Zone != m.Zone && p.Zone != to.Zone }
	if to.Zone != m.Zone {
		if p := m.roster.Choose(m.Rand, inThirdZone); p != nil {
			return p
		}
	}
	return m.roster.Choose(m.Rand, isOther)
}
