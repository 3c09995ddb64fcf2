package swim

import (
	"bytes"
	"math"

	"github.com/memberlist/memberlist/internal/gossip"
	"github.com/memberlist/memberlist/internal/wire"
)

// This file encodes broadcasts, and puts them into packets. dissemination.go has
// the queue, the schedule and the limits.

// announce broadcasts an alive message with the identity of a member.
// During congestion it leaves out the joins of unknown members.
func (m *Machine) announce(x *member, done chan struct{}) {
	if m.dissemination.congested(&m.params) && x != m.self && !x.state.present() && m.records.find(x.Name) == nil {
		return
	}
	m.broadcast(x, bytes.Clone(m.appendAlive(newBody(), x)), done)
}

// announceDead broadcasts a dead message about a member. If accuser is the name
// of the member itself, the message means that the member has left.
func (m *Machine) announceDead(x *member, accuser string, done chan struct{}) (body []byte) {
	msg := wire.Dead{Incarnation: x.incarnation, Node: x.Name, From: accuser}
	body = bytes.Clone(msg.Append(newBody()))
	m.broadcast(x, body, done)
	return body
}

// announceSuspect broadcasts a suspect message. The message still names the
// original accuser, because other members count the accusers.
func (m *Machine) announceSuspect(x *member, s *wire.Suspect) {
	msg := *s
	msg.Ended = x.suspicion.ended
	m.broadcast(x, bytes.Clone(msg.Append(newBody())), nil)
}

// newBody returns an empty buffer that is large enough for most broadcasts. The
// queue gets a copy without the unused capacity.
func newBody() []byte { return make([]byte, 0, 192) }

// broadcast queues a message about a member. It replaces a queued message about
// the same member, and closes done when the message was sent often enough or was
// replaced. A message that is too long for a packet is dropped: the other
// members learn of the change by push/pulls.
func (m *Machine) broadcast(x *member, body []byte, done chan struct{}) {
	if m.params.MaxBroadcast > 0 && len(body) > m.params.MaxBroadcast {
		m.out.Dropped++
		m.finishBroadcasts([]chan struct{}{done})
		return
	}
	b := gossip.Message[chan struct{}]{Name: x.Name, Body: body, Owner: done}
	if m.params.enabled(Forward) {
		b.Priority = priorityOf(wire.Type(body[0]), x == m.self)
		if done == nil && m.params.ProbeInterval > 0 && !m.params.ProbeByStream { // piggybacks would delay done, and they need the packets of probes
			b.Piggybacks = extraPiggybacks
			b.Eager = uint8(min(eagerTransmissions(b.Priority, x, m.params.GossipNodes, m.Len(), m.table.present), math.MaxUint8))
		}
		if !confirms(b.Priority, x) { // a confirmation waits for the next gossip round
			m.dissemination.scheduleForward(&m.timers, m.clock.now)
		}
	}
	m.out.Queued = append(m.out.Queued, Broadcast{x.Name, body})
	m.finishBroadcasts(m.dissemination.queue.Add(b, m.dissemination.finished[:0]))
}

// finishBroadcasts adds the broadcasts that have left the queue to the output.
func (m *Machine) finishBroadcasts(done []chan struct{}) {
	for _, c := range done {
		if c != nil {
			m.out.Done = append(m.out.Done, c)
		}
	}
	clear(done)
	m.dissemination.finished = done[:0]
}

// fill adds to a packet as many broadcasts as fit. Few are piggybacked to other
// zones, unless one is about this node: it may be cut off from its own zone.
func (m *Machine) fill(p *Packet) {
	if m.Queued() == 0 || p.Body != nil && m.avoidsCrossing(p.To.Name) && !m.dissemination.queue.Has(m.self.Name) {
		return
	}
	room := gossip.PacketRoom(m.params.room(p.To.Checksum))
	for _, body := range [][]byte{p.Body, p.Extra} {
		if body != nil {
			room.Add(len(body))
		}
	}
	start := len(m.out.broadcasts)
	m.out.broadcasts = m.takeBroadcasts(m.out.broadcasts, &room)
	p.Broadcasts = m.out.broadcasts[start:len(m.out.broadcasts):len(m.out.broadcasts)]
}

// takeBroadcasts appends the next broadcasts that fit into room.
func (m *Machine) takeBroadcasts(dst [][]byte, room *gossip.Room) [][]byte {
	dst, done := m.dissemination.queue.Take(dst, m.dissemination.finished[:0], room, m.transmitLimit())
	m.finishBroadcasts(done)
	return dst
}

// forwardNew sends the broadcasts that were never sent to a few members. Each of
// them receives the same ones, in a few packets.
func (m *Machine) forwardNew() {
	d := &m.dissemination
	if !d.beginForward(m.clock.now) {
		return
	}
	to := m.sampleGossip(m.params.GossipNodes+forwardMore, true, isPresent)
	if len(to) == 0 {
		return
	}
	d.batch.Fill(m.params.room(true), func(dst [][]byte, room *gossip.Room) [][]byte {
		dst, done := d.queue.TakeFresh(dst, d.finished[:0], room, len(to), m.transmitLimit())
		m.finishBroadcasts(done)
		return dst
	})
	size := 0
	for _, x := range to {
		d.batch.Next() // begin with the first broadcast again
		for d.batch.Waiting() {
			p := Packet{To: x.target(), Filled: true}
			room, start := gossip.PacketRoom(m.params.room(p.To.Checksum)), len(m.out.broadcasts)
			m.out.broadcasts = d.batch.Take(m.out.broadcasts, &room)
			p.Broadcasts = m.out.broadcasts[start:len(m.out.broadcasts):len(m.out.broadcasts)]
			if len(p.Broadcasts) == 0 { // nothing fits: a key was just added, and encryption needs space
				break
			}
			for _, b := range p.Broadcasts {
				size += len(b)
			}
			m.out.Packets = append(m.out.Packets, p)
		}
	}
	d.forward.allowed.spend(m.clock.now, size)
}

// gossip sends a round to a few members. There are several rounds at once if the
// queued broadcasts do not fit into one packet, until the allowance is used up.
func (m *Machine) gossip() {
	d := &m.dissemination
	size, total := m.params.PacketSize, d.queue.Load().Bytes
	for i := range maxRounds {
		if i > 0 {
			if !m.params.enabled(Forward) || total <= i*size || !d.forward.allowed.available(m.clock.now) {
				return
			}
			d.forward.allowed.spend(m.clock.now, m.params.GossipNodes*size)
		}
		for _, x := range m.sampleGossip(m.params.GossipNodes, false, receivesGossip) {
			m.gossipTo(x)
		}
	}
}

// gossipTo sends a packet of broadcasts to a member. If there are none for which
// packets are sent, the packet has space for user messages only.
func (m *Machine) gossipTo(x *member) {
	p := Packet{To: x.target()}
	m.dissemination.packets++
	leftToUser := m.userSends.polling == PollInRounds && m.dissemination.packets%userTurn == 0 && m.dissemination.queue.Load().Bytes > m.params.PacketSize
	if !leftToUser && m.dissemination.queue.NeedsPacket(m.transmitLimit()) {
		m.fill(&p)
	}
	if len(p.Broadcasts) > 0 || m.userSends.needsRounds() {
		m.out.Gossip = append(m.out.Gossip, p)
	}
}

// transmitLimit returns how often each broadcast is sent.
func (m *Machine) transmitLimit() int { return m.dissemination.limit(&m.params, m.Len()) }

// needsGossip reports whether something is queued for gossip rounds.
func (m *Machine) needsGossip() bool {
	return m.Queued() > 0 && m.dissemination.queue.NeedsPacket(m.transmitLimit()) ||
		m.userSends.needsRounds() && m.Len() > 1 // the table includes this node
}
