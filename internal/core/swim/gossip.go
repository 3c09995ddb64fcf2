package swim

import (
	"bytes"
	"math"
	"time"

	"github.com/memberlist/memberlist/internal/core/gossip"
	"github.com/memberlist/memberlist/internal/core/wire"
)

// Dissemination. Each change of a member is broadcast: it is queued, and sent a
// limited number of times. Queued broadcasts are piggybacked on other packets
// (SWIM, section 4.1), and are gossiped to a few random members every
// GossipInterval.
//
// New broadcasts do not wait for the next gossip round. A node forwards them a
// few milliseconds later, to a few more members than in a gossip round. These
// members forward them, too, so nearly all members receive a broadcast within
// one GossipInterval. Forwards count toward the limit of transmissions.
//
// The rounds begin in gossipDue, and the forwards in forwardNew.
const (
	// GossipInterval/forwardGapParts is the minimum time between two forwards
	// of a node: 50 of 200 ms. In a busy cluster it saves packets. A longer
	// time would delay each hop of a broadcast.
	forwardGapParts = 4
	// A forward goes to GossipNodes + forwardMore members. If each node
	// forwards to k random members, about one in e^k is left out: one in 150
	// with the default settings, instead of one in 20.
	forwardMore = 2
	// maxRounds is the maximum number of gossip rounds at the same time. There
	// is more than one if the queued broadcasts fill several packets. With a
	// maximum of 4, the queues grow to 700 broadcasts in a cluster of 1,000
	// members with 150 membership events per second.
	maxRounds = 8
)

// The priorities of broadcasts. Of the broadcasts that were sent equally often,
// the one with the highest priority is sent first. Joins and updates of other
// members have priority 0.
const (
	prioritySuspect uint8 = iota + 1
	priorityDead
	priorityOwn // messages of this node about itself, such as refutations
)

// extraPiggybacks is how often a broadcast is sent again after its regular
// transmissions, because a few members may have missed all of these. The
// additional transmissions are piggybacked on packets that are sent anyway. If
// each node does this once, the broadcast reaches about two thirds of the
// members that have missed it.
const extraPiggybacks = 3

// dissemination is the queue of broadcasts, and decides when and how often they
// are sent.
type dissemination struct {
	queue    gossip.Queue[chan struct{}] // the owner of a broadcast is closed when it was sent often enough or was replaced
	finished []chan struct{}             // reused
	batch    gossip.Batch

	rounds  ticker // gossip rounds, while broadcasts are queued
	forward forward
}

// forward is the next forward of new broadcasts.
type forward struct {
	timer
	next    instant   // its earliest time
	allowed allowance // for forwards and additional gossip rounds
}

// priorityOf returns the priority of a message. own is true if it is about this
// node.
func priorityOf(kind wire.Type, own bool) uint8 {
	switch {
	case own:
		return priorityOwn
	case kind == wire.TypeDead:
		return priorityDead
	case kind == wire.TypeSuspect:
		return prioritySuspect
	}
	return 0
}

// eagerTransmissions returns for how many transmissions of a broadcast about x
// packets are sent. The others are piggybacked on packets that are sent anyway.
// 0 means that packets are sent for all transmissions. The table has so many
// rows, and so many members that are present.
//
// Suspicions and their refutations are less urgent than other broadcasts,
// because a suspicion lasts for seconds. So a node sends packets for them only
// in one forward. If the suspicion only confirms an earlier one, it sends them
// in one gossip round instead.
func eagerTransmissions(priority uint8, x *member, gossipNodes, rows, present int) int {
	forwardTargets, others := gossipNodes+forwardMore, rows-1
	if !x.state.present() {
		present++ // x joins or returns, but its state changes only after this call
	}
	switch {
	case confirms(priority, x):
		return gossipNodes
	case priority == prioritySuspect, priority == 0 && x.state == Suspect: // a suspicion, or the refutation of one
		return forwardTargets
	case priority != priorityDead && others <= forwardTargets && present > others:
		return others + gossipNodes // the forward reaches all other members, and one gossip round repeats it
	}
	return 0
}

// confirms reports whether a broadcast about x only confirms an earlier
// suspicion.
func confirms(priority uint8, x *member) bool {
	return priority == prioritySuspect && x.suspicion.confirmations() > 0
}

// limit returns how often each broadcast is sent if the table has so many rows.
func (d *dissemination) limit(p *Params, rows int) int {
	if !p.enabled(Forward) {
		return gossip.TransmitLimit(p.RetransmitMult, rows)
	}
	limit := gossip.MembershipLimit(p.RetransmitMult, rows)
	if d.congested(p) && limit/2 >= minCongestedLimit {
		return limit / 2
	}
	return limit
}

// congested reports whether there are more broadcasts than gossip can send in a
// few seconds.
func (d *dissemination) congested(p *Params) bool {
	return d.queue.Len() >= congestionSize && p.enabled(JoinExchanges)
}

// scheduleForward sets the time of the next forward, unless it is set.
func (d *dissemination) scheduleForward(ts *timers, now instant) {
	if f := &d.forward; !f.isSet() {
		ts.set(&f.timer, f, max(now.after(forwardDelay(d.rounds.period)), f.next))
	}
}

// beginForward reports whether a forward takes place now, and records it if so.
// There is none if the allowance is used up, or if all broadcasts were sent in
// the meantime.
func (d *dissemination) beginForward(now instant) bool {
	if d.queue.Load().Fresh == 0 || !d.forward.allowed.available(now) {
		return false
	}
	d.forward.next = now.after(d.rounds.period / forwardGapParts)
	return true
}

// scheduleRounds sets the timer for gossip rounds if something is pending for
// them, and clears it otherwise. After a pause the rounds continue in the same
// rhythm as before.
func (d *dissemination) scheduleRounds(ts *timers, now instant, pending bool) {
	t := &d.rounds
	if !t.enabled() || pending == t.isSet() {
		return
	}
	if !pending {
		ts.clear(&t.timer)
		return
	}
	at := t.at // the time of the next round, as planned before the pause
	if at <= now {
		at = now.after(t.period - time.Duration(now-at)%t.period)
	}
	ts.set(&t.timer, d, at)
}

// announce broadcasts an alive message with the identity of a member.
// During congestion it leaves out the joins of unknown members.
func (m *Machine) announce(x *member, done chan struct{}) {
	if m.dissemination.congested(&m.params) && !x.state.present() && m.records.find(x.Name) == nil {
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
		if done == nil && m.params.probesByPacket() { // piggybacks would delay done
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
	to := m.withoutBlocking(m.sampleGossip(m.params.GossipNodes+forwardMore, true, isPresent))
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

// forwardEarly does the scheduled forward now, unless the previous one is too
// recent.
func (m *Machine) forwardEarly() {
	if f := &m.dissemination.forward; f.isSet() && f.next <= m.clock.now {
		m.timers.clear(&f.timer)
		m.forwardNew()
	}
}

// gossipDue is the gossip loop. It runs once per GossipInterval while something
// is queued: see scheduleRounds.
func (m *Machine) gossipDue() {
	d := &m.dissemination
	m.timers.set(&d.rounds.timer, d, m.clock.now.after(d.rounds.period))
	m.gossip()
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

// gossipTo sends a packet of broadcasts to a member, if there are any for which
// packets are sent.
func (m *Machine) gossipTo(x *member) {
	p := Packet{To: x.target()}
	if m.needsGossip() {
		m.fill(&p)
	}
	if len(p.Broadcasts) > 0 && !m.mayBlock(x) { // the transmissions count anyway, so that broadcasts end
		m.out.Gossip = append(m.out.Gossip, p)
	}
}

// transmitLimit returns how often each broadcast is sent.
func (m *Machine) transmitLimit() int { return m.dissemination.limit(&m.params, m.Len()) }

// needsGossip reports whether something is queued for gossip rounds. A broadcast can
// be over a limit that has fallen since, and leaves the queue with its next packet.
func (m *Machine) needsGossip() bool {
	return m.Queued() > 0 && (!m.params.probesByPacket() || m.dissemination.queue.NeedsPacket(m.transmitLimit()))
}
