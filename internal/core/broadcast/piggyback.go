package broadcast

// This file piggybacks the application's broadcasts on pings and acks, as SWIM
// does. The pacer does not count them, because they cause no packets.

import (
	"slices"

	"github.com/memberlist/memberlist/internal/core/swim"
)

// A Carrier is a ping or an ack that waits for broadcasts, as packet.Carrier does.
type Carrier interface {
	// To returns the receiver.
	To() swim.Target
	// Room is Packets.UserRoom for the rest of the packet.
	Room() int
	// Send sends the packet with the messages. It must be called once.
	Send(msgs [][]byte)
}

// wantsCarriers reports whether pings and acks should carry broadcasts. Otherwise
// sends are faster. An endless source has only gossip rounds, and without carriers
// it would be slower than with hashicorp/memberlist.
func (s *Sender) wantsCarriers() bool { return s.GossipsRarely || s.app.kind() == endless }

// piggyback sends a carrier with the application's messages. One that is too long
// for it would never be sent, so it gets a packet of its own.
func (s *Sender) piggyback(carrier Carrier) {
	to := carrier.To()
	if s.Packets.IsSlow(to.Peer) {
		carrier.Send(nil)
		return
	}
	hadQueued := !s.app.port.queuesAreEmpty()
	s.writeWith(carrier, s.app.takeFor(carrier))
	if !s.app.mayHaveLonger(hadQueued) {
		return
	}
	if c := s.app.take(s.Packets.UserRoom(), 0); len(c.msgs) > 0 {
		s.write(c, s.receivers().Ring, to)
	}
}

// takeFor is take for the room in a carrier. With less room, a state would seem to
// have changed, so the call says nothing about whether the source is still endless.
func (a *appSource) takeFor(carrier Carrier) *call {
	if a.kind() != endless {
		return a.take(carrier.Room(), 0)
	}
	a.latest = a.ask(carrier.Room(), 0)
	return a.latest
}

// writeWith sends the messages of a call with a carrier. The ring gets a copy of
// new ones; there is none if gossip is disabled.
func (s *Sender) writeWith(carrier Carrier, c *call) {
	msgs := s.divertLarge(c.msgs)
	carrier.Send(msgs)
	if c.isKept {
		s.recent.add(msgs, s.Now())
	}
	if c.newBytes() == 0 {
		return
	}
	for _, to := range s.receivers().Ring {
		if to.Name != carrier.To().Name {
			s.writeTo(to, msgs)
		}
	}
}

// mayHaveLonger reports whether the latest take may have left a message because it
// was too long for that room. hadQueued says whether a queue had messages before that
// take: a later one waits for the next carrier.
func (a *appSource) mayHaveLonger(hadQueued bool) bool {
	if len(a.latest.msgs) == 0 && (hadQueued || a.kind() != queued) {
		return true
	}
	return slices.ContainsFunc(a.latest.reports, Report.hasOversized)
}
