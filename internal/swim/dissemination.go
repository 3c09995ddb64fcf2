package swim

import (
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
// one GossipInterval. Forwards count toward the limit of transmissions.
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

// dissemination is the queue of broadcasts, and decides when and how often they
// are sent.
type dissemination struct {
	queue    gossip.Queue[chan struct{}] // the owner of a broadcast is closed when it was sent often enough or was replaced
	finished []chan struct{}             // reused
	batch    gossip.Batch
	packets  int // number of gossip packets

	rounds  ticker // gossip rounds, while broadcasts or user messages are queued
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
	ts.set(&t.timer, t, at)
}
