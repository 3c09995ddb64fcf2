package direct

import (
	"time"

	"github.com/memberlist/memberlist/internal/util/tokens"
)

const (
	// maxOthers limits the size of the cluster. Beyond it, the writer needs longer for
	// its system calls than gossip for its hops.
	maxOthers = 127
	// maxRemote limits the members in other zones. Gossip sends about as many copies
	// between zones.
	maxRemote = 10
	// maxCopyTime is the most that all copies of a write may take at Limits.Bytes. By
	// default that is 17 kB, the burst that gossip also puts on the link.
	maxCopyTime = 30 * time.Millisecond
	// byteShare is the route's share of Limits.Bytes. The rest is for broadcasts that
	// only gossip carries.
	byteShare = 0.75

	// packetRate is per second. If no member sends more, none receives much more.
	packetRate = 4000
	// packetBurst is how long unused packets are saved.
	packetBurst = 20 * time.Millisecond
	// writeRate is per second. Faster writes are cheaper in streams.
	writeRate = 4000
	// writeBurst is how long unused writes are saved. That makes 200 writes, a fifth of
	// the queue of a member that runs hashicorp/memberlist.
	writeBurst = 50 * time.Millisecond
	// restTime follows a write that has exceeded a rate.
	restTime = time.Second
	// maxWait is how long a write may wait. Only a stall takes so long, and the later
	// copy is due by then.
	maxWait = time.Second

	// settleTime is how long the members need to learn of a join.
	settleTime = 500 * time.Millisecond
)

// Limits are those of a node's broadcasts.
type Limits struct {
	Longest int           // length of the longest message that fits into a packet with the mark
	Bytes   float64       // per second, for the route and gossip together
	Burst   time.Duration // how long unused bytes are saved
	Scale   float64       // how many times Bytes exceeds its default; it scales the other rates
}

// A Machine has the state of one node's route. It is not safe for concurrent use.
type Machine struct {
	limits Limits

	others   int       // members that are alive or suspect, without this node
	remote   int       // those of them in another zone
	joinedAt time.Time // when one has last joined
	link     link
	marks    marks
	hotKeys  hotKeys

	bytes, packets, writes tokens.Bucket
	restsUntil             time.Time

	waiting    [][]byte  // what Offer has accepted, and Take has not returned yet
	waitsSince time.Time // the first of them
}

// New returns a Machine without members.
func New(limits Limits) *Machine { return &Machine{limits: limits} }

// MembersChanged is called with the number of other members that are alive or suspect,
// and how many of them are in another zone.
func (m *Machine) MembersChanged(others, remote int) { m.others, m.remote = others, remote }

// Joined is called when a member has joined.
func (m *Machine) Joined(now time.Time) { m.joinedAt = now }

// Departed is called when a member has left or failed.
func (m *Machine) Departed(member string) { delete(m.link.usualRTT, member) }

// Probed is called after each probe.
func (m *Machine) Probed(p Probe) { m.link.note(p, m.others) }

// reachesAll reports whether one packet for each known member probably reaches all
// members.
func (m *Machine) reachesAll(now time.Time) bool {
	return !m.link.isLossy() && now.Sub(m.joinedAt) >= settleTime
}

// Offer reports whether the route takes a write. It then keeps msg, and the caller
// must see to a call of Take at the Deadline.
func (m *Machine) Offer(now time.Time, msg []byte) bool {
	copyTime := tokens.Cost(len(msg)*m.others, m.limits.Bytes)
	if m.others == 0 || m.others > maxOthers || m.remote > maxRemote || len(msg) > m.limits.Longest || copyTime > maxCopyTime {
		return false
	}
	if m.writes.PaidAt().After(now) || m.bytes.PaidAt().After(now) {
		m.restsUntil = now.Add(restTime)
		return false
	}
	// Refused writes count too, so the rest lasts as long as an import.
	m.writes.Spend(now, tokens.Cost(1, writeRate*max(1, m.limits.Scale)), writeBurst)
	if now.Before(m.restsUntil) || !m.reachesAll(now) || m.isStalled(now) {
		return false
	}
	m.bytes.Spend(now, time.Duration(float64(copyTime)/byteShare), m.limits.Burst)
	m.link.sent += len(msg) * m.others
	if len(m.waiting) == 0 {
		m.waitsSince = now
	}
	m.waiting = append(m.waiting, msg)
	return true
}

func (m *Machine) isStalled(now time.Time) bool {
	return len(m.waiting) > 0 && now.Sub(m.waitsSince) > maxWait
}

// Deadline returns when Take must be called, which may be in the past. ok is false if
// no write waits.
func (m *Machine) Deadline() (at time.Time, ok bool) { return m.packets.PaidAt(), len(m.waiting) > 0 }

// Take returns the waiting writes, oldest first. The caller sends them to all members,
// and then calls Sent. spare is an earlier result, whose memory Take reuses.
func (m *Machine) Take(now time.Time, spare [][]byte) (msgs [][]byte) {
	if m.isStalled(now) {
		m.waiting = nil
	}
	clear(spare)
	msgs, m.waiting = m.waiting, spare[:0]
	return msgs
}

// Sent is called with the number of packets that the result of Take has needed.
func (m *Machine) Sent(now time.Time, packets int) {
	m.packets.Spend(now, tokens.Cost(packets, packetRate*m.limits.Scale), packetBurst)
}

// Marked is called for each message of a packet with the mark.
func (m *Machine) Marked(msg []byte) { m.marks.add(msg) }

// WasMarked reports whether a message has recently arrived with the mark.
func (m *Machine) WasMarked(msg []byte) bool {
	return len(msg) <= m.limits.Longest && m.marks.contains(msg)
}

// NeedsGossip reports whether other members may lack a message that this node has
// received.
func (m *Machine) NeedsGossip(now time.Time, msg []byte) bool {
	return !m.reachesAll(now) || !m.WasMarked(msg)
}
