package packet

// This file piggybacks user broadcasts on pings and acks (SWIM, section 4.1).

import (
	"bytes"
	"sync/atomic"
	"time"

	"github.com/memberlist/memberlist/internal/core/gossip"
	"github.com/memberlist/memberlist/internal/core/swim"
	"github.com/memberlist/memberlist/internal/core/wire"
)

// A Carrier is a ping or an ack that waits for user broadcasts. The application
// may block, so after payloadTimeout the packet is sent without them. No goroutine
// waits meanwhile.
type Carrier struct {
	endpoint *Endpoint
	packet   swim.Packet // a copy
	timeout  *time.Timer
	sent     atomic.Bool
}

// mayCarry reports whether user broadcasts may be piggybacked on a packet. Other
// messages than those of probes do not wait, because Shutdown may follow them.
func mayCarry(p *swim.Packet) bool {
	if p.NoPiggyback || len(p.Body) == 0 {
		return false
	}
	t := wire.Type(p.Body[0])
	return t == wire.TypePing || t == wire.TypeIndirectPing || t == wire.TypeAck
}

func (e *Endpoint) newCarrier(p *swim.Packet) *Carrier {
	c := &Carrier{endpoint: e, packet: swim.Packet{To: p.To, Body: bytes.Clone(p.Body), Extra: bytes.Clone(p.Extra)}}
	for _, b := range p.Broadcasts {
		c.packet.Broadcasts = append(c.packet.Broadcasts, bytes.Clone(b))
	}
	c.timeout = time.AfterFunc(payloadTimeout, func() { e.Tasks.Do(func() { c.sendOnce(nil) }) })
	return c
}

// To returns the receiver.
func (c *Carrier) To() swim.Target { return c.packet.To }

// Room is UserRoom for the rest of this packet.
func (c *Carrier) Room() int {
	room := gossip.PacketRoom(c.endpoint.Room(c.packet.To.Checksum))
	for _, msg := range c.packet.AppendMessages(nil) {
		room.Add(len(msg))
	}
	return max(0, room.Longest())
}

// Send sends the packet with user messages. Those that do not fit, or come too
// late, get packets of their own.
func (c *Carrier) Send(msgs [][]byte) {
	c.timeout.Stop()
	var queue gossip.UserQueue
	for _, msg := range msgs {
		queue.Put(msg)
	}
	c.sendOnce(&queue)
	all := gossip.ListRoom(0, queue.Bytes())
	c.endpoint.SendBroadcasts(c.packet.To, queue.Take(nil, &all))
}

// sendOnce sends the packet, unless it was sent. user may be nil.
func (c *Carrier) sendOnce(user gossip.Supplier) {
	if !c.sent.Swap(true) {
		c.endpoint.send(&c.packet, user)
	}
}
