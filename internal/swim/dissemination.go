package swim

import (
	"bytes"
	"math"
	"time"

	"github.com/memberlist/memberlist/internal/gossip"
	"github.com/memberlist/memberlist/internal/wire"
)

// Dissemination. Each change of a member is broadcast: it is queued, and sent a
// limited number of times. Queued broadcasts are piggybacked on other packets
// (SWIM, section 4.1), and are gossiped to a few random members every
// GossipInterval.
//
// New broadcasts do not wait for the next gossip round. A node forwards them a
// few milliseconds later, to a few more members than in a gossip round. These
// members forward them, too, so nearly all members receive a broadcast within
// one GossipInterval. Each node still sends a broadcast the same number of times
// as without forwarding.
const (
	// GossipInterval/forwardDelayParts is how long a node collects broadcasts
	// before it forwards them together: 5 of 200 ms.
	forwardDelayParts = 40
	// GossipInterval/forwardGapParts is the minimum time between two forwards
	// of a node: 50 of 200 ms. In a busy cluster it saves packets.
	forwardGapParts = 4
	forwardMore     = 2 // a forward goes to GossipNodes + forwardMore members
	// maxRounds is the maximum number of gossip rounds at the same time. There
	// is more than one if the queued broadcasts fill several packets. With a
	// maximum of 4, the queues grow to 700 broadcasts in a cluster of 1,000
	// members with 150 membership events per second.
	maxRounds = 8
	// extraBytesPerSecond is the number of bytes per second that a node may
	// send in addition to the regular gossip rounds, which are one per
	// GossipInterval. The limit applies to forwards and additional rounds.
	// Broadcasts beyond it wait for regular rounds.
	extraBytesPerSecond = 192 << 10
	// If more broadcasts are queued than fit into a packet, one of userTurn gossip
	// packets is left to user messages. Otherwise they would wait as long as many
	// members join.
	userTurn = 4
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

// dissemination is the queue of broadcasts, and decides when and to whom they
// are sent.
type dissemination struct {
	*node
	queue    gossip.Queue[chan struct{}] // the owner of a broadcast is closed when it was sent often enough or was replaced
	finished []chan struct{}             // reused
	batch    gossip.Batch
	packets  int // number of gossip packets

	rounds  ticker // gossip rounds, while broadcasts or user messages are queued
	forward forward
	user    userSends
}

// forward is the next forward of new broadcasts.
type forward struct {
	timer
	next    instant   // its earliest time
	allowed allowance // for forwards and additional gossip rounds
}

// announce broadcasts an alive message with the identity of a member.
// During a backlog it leaves out the joins of unknown members.
func (d *dissemination) announce(x *member, done chan struct{}) {
	if d.hasBacklog() && x != d.self && !x.state.present() && d.records.find(x.Name) == nil {
		return
	}
	d.broadcast(x, bytes.Clone(d.appendAlive(newBody(), x)), done)
}

// announceDead broadcasts a dead message about a member. If accuser is the name
// of the member itself, the message means that the member has left.
func (d *dissemination) announceDead(x *member, accuser string, done chan struct{}) (body []byte) {
	m := wire.Dead{Incarnation: x.incarnation, Node: x.Name, From: accuser}
	body = bytes.Clone(m.Append(newBody()))
	d.broadcast(x, body, done)
	return body
}

// announceSuspect broadcasts a suspect message. The message still names the
// original accuser, because other members count the accusers.
func (d *dissemination) announceSuspect(x *member, s *wire.Suspect) {
	d.broadcast(x, bytes.Clone(s.Append(newBody())), nil)
}

// newBody returns an empty buffer that is large enough for most broadcasts. The
// queue gets a copy without the unused capacity.
func newBody() []byte { return make([]byte, 0, 192) }

// broadcast queues a message about a member. It replaces a queued message about
// the same member, and closes done when the message was sent often enough or was
// replaced. A message that is too long for a packet is dropped: the other
// members learn of the change by push/pulls.
func (d *dissemination) broadcast(x *member, body []byte, done chan struct{}) {
	if d.params.MaxBroadcast > 0 && len(body) > d.params.MaxBroadcast {
		d.out.Dropped++
		d.finish([]chan struct{}{done})
		return
	}
	b := gossip.Message[chan struct{}]{Name: x.Name, Body: body, Owner: done}
	if d.params.enabled(Forward) {
		b.Priority = d.priority(x, wire.Type(body[0]))
		if done == nil && d.params.ProbeInterval > 0 && !d.params.ProbeByStream { // piggybacks would delay done, and they need the packets of probes
			b.Piggybacks = extraPiggybacks
			b.Eager = uint8(min(d.eager(b.Priority, x), math.MaxUint8))
		}
		if b.Priority != prioritySuspect || x.suspicion.confirmations() == 0 { // a confirmation waits for the next gossip round
			d.scheduleForward()
		}
	}
	d.out.Queued = append(d.out.Queued, Broadcast{x.Name, body})
	d.finish(d.queue.Add(b, d.finished[:0]))
}

// priority returns the priority of a message about a member.
func (d *dissemination) priority(x *member, kind wire.Type) uint8 {
	switch {
	case x == d.self:
		return priorityOwn
	case kind == wire.TypeDead:
		return priorityDead
	case kind == wire.TypeSuspect:
		return prioritySuspect
	}
	return 0
}

// eager returns for how many transmissions of a broadcast packets are sent. The
// others are piggybacked on packets that are sent anyway. 0 means that packets
// are sent for all transmissions.
//
// Suspicions and their refutations are less urgent than other broadcasts,
// because a suspicion lasts for seconds. So a node sends packets for them only
// in one forward. If the suspicion only confirms an earlier one, it sends them
// in one gossip round instead.
func (d *dissemination) eager(priority uint8, x *member) int {
	forwardTargets, others := d.params.GossipNodes+forwardMore, len(d.table.order)-1
	present := d.table.present
	if !x.state.present() {
		present++ // x joins or returns, but its state changes only after this call
	}
	switch {
	case priority == prioritySuspect && x.suspicion.confirmations() > 0:
		return d.params.GossipNodes
	case priority == prioritySuspect, priority == 0 && x.state == Suspect: // a suspicion, or the refutation of one
		return forwardTargets
	case priority != priorityDead && others <= forwardTargets && present > others:
		return others + d.params.GossipNodes // the forward reaches all other members, and one gossip round repeats it
	}
	return 0
}

// finish adds the broadcasts that have left the queue to the output.
func (d *dissemination) finish(done []chan struct{}) {
	for _, c := range done {
		if c != nil {
			d.out.Done = append(d.out.Done, c)
		}
	}
	clear(done)
	d.finished = done[:0]
}

// limit returns how often each broadcast is sent.
func (d *dissemination) limit() int {
	if !d.params.enabled(Forward) {
		return gossip.TransmitLimit(d.params.RetransmitMult, len(d.table.order))
	}
	limit := gossip.MembershipLimit(d.params.RetransmitMult, len(d.table.order))
	if d.hasBacklog() && limit/2 >= backlogLimit {
		return limit / 2
	}
	return limit
}

// hasBacklog reports whether there are more broadcasts than gossip can send in a
// few seconds.
func (d *dissemination) hasBacklog() bool {
	return d.queue.Len() >= backlog && d.params.enabled(JoinExchanges)
}

// fill adds to a packet as many broadcasts as fit.
func (d *dissemination) fill(p *Packet) {
	room := gossip.PacketRoom(d.params.room(p.To.Checksum))
	for _, body := range [][]byte{p.Body, p.Extra} {
		if body != nil {
			room.Add(len(body))
		}
	}
	start := len(d.out.broadcasts)
	d.out.broadcasts = d.take(d.out.broadcasts, &room)
	p.Broadcasts = d.out.broadcasts[start:len(d.out.broadcasts):len(d.out.broadcasts)]
}

// take appends the next broadcasts that fit into room.
func (d *dissemination) take(dst [][]byte, room *gossip.Room) [][]byte {
	dst, done := d.queue.Take(dst, d.finished[:0], room, d.limit())
	d.finish(done)
	return dst
}

// scheduleForward sets the time of the next forward, unless it is set.
func (d *dissemination) scheduleForward() {
	if f := &d.forward; !f.isSet() {
		delay := d.rounds.period / forwardDelayParts // to collect further broadcasts
		d.timers.set(&f.timer, f, max(d.clock.now.after(delay), f.next))
	}
}

// forwardNew sends the broadcasts that were never sent to a few members. Each of
// them receives the same ones, in a few packets. Nothing is sent if the allowance
// is used up, or if all broadcasts were sent in the meantime.
func (d *dissemination) forwardNew() {
	f := &d.forward
	if d.queue.Load().Fresh == 0 || !f.allowed.available(d.clock.now) {
		return
	}
	f.next = d.clock.now.after(d.rounds.period / forwardGapParts)
	to := d.sampleGossip(d.params.GossipNodes+forwardMore, true, isPresent)
	if len(to) == 0 {
		return
	}
	d.batch.Fill(d.params.room(true), func(dst [][]byte, room *gossip.Room) [][]byte {
		dst, done := d.queue.TakeFresh(dst, d.finished[:0], room, len(to), d.limit())
		d.finish(done)
		return dst
	})
	size := 0
	for _, x := range to {
		d.batch.Next() // begin with the first broadcast again
		for d.batch.Waiting() {
			p := Packet{To: x.target(), Filled: true}
			room, start := gossip.PacketRoom(d.params.room(p.To.Checksum)), len(d.out.broadcasts)
			d.out.broadcasts = d.batch.Take(d.out.broadcasts, &room)
			p.Broadcasts = d.out.broadcasts[start:len(d.out.broadcasts):len(d.out.broadcasts)]
			if len(p.Broadcasts) == 0 { // nothing fits: a key was just added, and encryption needs space
				break
			}
			for _, b := range p.Broadcasts {
				size += len(b)
			}
			d.out.Packets = append(d.out.Packets, p)
		}
	}
	f.allowed.spend(d.clock.now, size)
}

// round sends gossip to a few members. There are several rounds at once if the
// queued broadcasts do not fit into one packet, until the allowance is used up.
func (d *dissemination) round() {
	size, total := d.params.PacketSize, d.queue.Load().Bytes
	for i := range maxRounds {
		if i > 0 {
			if !d.params.enabled(Forward) || total <= i*size || !d.forward.allowed.available(d.clock.now) {
				return
			}
			d.forward.allowed.spend(d.clock.now, d.params.GossipNodes*size)
		}
		for _, x := range d.sampleGossip(d.params.GossipNodes, false, receivesGossip) {
			d.gossipTo(x)
		}
	}
}

// gossipTo sends a packet of broadcasts to a member. If there are none for which
// packets are sent, the packet has space for user messages only.
func (d *dissemination) gossipTo(x *member) {
	p := Packet{To: x.target()}
	d.packets++
	forUser := d.user.polled && d.packets%userTurn == 0 && d.queue.Load().Bytes > d.params.PacketSize
	if !forUser && d.queue.NeedsPacket(d.limit()) {
		d.fill(&p)
	}
	if len(p.Broadcasts) > 0 || d.user.polled {
		d.out.Gossip = append(d.out.Gossip, p)
	}
}

// scheduleRounds sets the timer for gossip rounds if something is queued for
// them, and clears it otherwise. After a pause the rounds continue in the same
// rhythm as before.
func (d *dissemination) scheduleRounds() {
	t := &d.rounds
	pending := d.queue.NeedsPacket(d.limit()) || d.user.polled && len(d.table.order) > 1 // the table includes this node
	if !t.enabled() || pending == t.isSet() {
		return
	}
	if !pending {
		d.timers.clear(&t.timer)
		return
	}
	at := t.at // the time of the next round, as planned before the pause
	if late := d.clock.since(at); late >= 0 {
		at = d.clock.now.after(t.period - late%t.period)
	}
	d.timers.set(&t.timer, t, at)
}

// allowance limits the additional bytes to extraBytesPerSecond, like a token
// bucket. paid is the time from which this node may send again. It moves
// forward with each sent byte.
type allowance struct{ paid instant }

// available reports whether this node may send now. The number of bytes is not
// limited: the more are sent, the longer the next send must wait.
func (a allowance) available(now instant) bool { return a.paid <= now }

// spend records sent bytes. Unused bytes of the last half second can be used
// later.
func (a *allowance) spend(now instant, bytes int) {
	const saved = time.Second / 2
	a.paid = max(a.paid, now-instant(saved)).after(multiply(time.Second, bytes, extraBytesPerSecond))
}
