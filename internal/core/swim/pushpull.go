package swim

import (
	"math/bits"
	"time"
)

// Push/pulls. This node periodically exchanges its whole table with a random
// member, which repairs what gossip has missed. They begin in pushPullsDue. What
// is requested, refused and merged in one is in exchange.go.

// BusyPause returns the time to wait before a push/pull is repeated, because the
// other node is busy with other streams. Its random part grows with the number of
// earlier repetitions. random returns a number from 0 to n-1.
func BusyPause(repetitions int, random func(n int64) int64) time.Duration {
	const least = 20 * time.Millisecond // in which some push/pulls of the other node can end
	spread := 100 * time.Millisecond    // much longer, so that refused nodes do not return together
	for range repetitions {
		spread += spread / 2
	}
	return least + time.Duration(random(int64(spread)))
}

// JoinPatience returns how long a join is repeated while the other node is busy:
// thousands of nodes may join through it at the same time.
func JoinPatience(streamTimeout time.Duration) time.Duration { return streamTimeout / 2 }

// pushPulls are the periodic push/pulls.
type pushPulls struct {
	ticker
	waiting []string // members for the remaining push/pulls of this interval
	pull    instant  // earliest time of the next push/pull that replaces gossip
}

// interval returns the time between two push/pulls of a node whose table has so
// many rows. It is PushPullInterval in a small cluster and grows by one interval
// each time that the number of members doubles, as in hashicorp/memberlist. This
// limits the traffic of large tables.
func (p *pushPulls) interval(rows int) time.Duration {
	const smallCluster = 32
	doublings := bits.Len(uint(rows-1)) - bits.Len(smallCluster-1) // rounded up
	return multiply(p.period, 1+max(0, doublings), 1)
}

// pullsPerInterval is the number of additional push/pulls in an interval of a
// node that receives no packets, and so no gossip. With the default settings,
// it then learns of a change within about four seconds.
const pullsPerInterval = 8

// mayPull reports whether one of these may begin now, and records it if so.
func (p *pushPulls) mayPull(now instant, rows int) bool {
	if now < p.pull {
		return false
	}
	p.pull = now.after(p.interval(rows) / pullsPerInterval)
	return true
}

// begin begins an interval with push/pulls with these members, one after another.
func (p *pushPulls) begin(with []*member) {
	p.waiting = p.waiting[:0]
	for _, x := range with {
		p.waiting = append(p.waiting, x.Name)
	}
}

// next returns the member for the next push/pull, or nil. It skips members that
// are not alive anymore.
func (p *pushPulls) next(t *table) *member {
	for len(p.waiting) > 0 {
		x := t.find(p.waiting[0])
		p.waiting = p.waiting[1:]
		if x != nil && isAlive(x) {
			return x
		}
	}
	return nil
}

// pushPullsDue is the push/pull loop. It runs once per interval.
func (m *Machine) pushPullsDue() {
	p := &m.pushPulls
	m.timers.set(&p.timer, p, m.clock.now.after(p.interval(m.Len())))
	m.beginPushPulls()
}

// requestPushPull requests a push/pull from the caller.
func (m *Machine) requestPushPull(with Peer, p Purpose) {
	m.out.PushPulls = append(m.out.PushPulls, PushPull{Peer: with, Purpose: p})
}

// beginPushPulls chooses the members for the push/pulls of an interval, and
// starts the first one.
func (m *Machine) beginPushPulls() {
	m.pushPulls.begin(m.samplePreferred(max(1, m.params.PushPullNodes), m.takesPushPull))
	m.nextPushPull()
}

// takesPushPull reports whether a member is alive, and has compatible protocol
// versions. Otherwise it would refuse a push/pull.
func (m *Machine) takesPushPull(x *member) bool { return isAlive(x) && !m.omits(x) }

// nextPushPull starts the next push/pull of the interval.
func (m *Machine) nextPushPull() {
	if x := m.pushPulls.next(&m.table); x != nil {
		m.requestPushPull(x.target().Peer, Routine)
	}
}

// StreamPinged handles a ping that the caller has answered over a stream. If
// only streams reach this node, push/pulls are its only source of changes. So it
// does more of them, with the members that show by such pings that they are alive
// and can reach it.
func (m *Machine) StreamPinged(now time.Time, from Peer) {
	if !m.observe(now) || from.Name == "" {
		return
	}
	x := m.table.find(from.Name)
	if x == nil {
		m.inquire(from)
		return
	}
	m.received()
	if !isPresent(x) || !m.link.probes.noPackets() {
		return
	}
	m.link.note(x, m.clock.now)
	if m.params.enabled(JoinExchanges) && m.pushPulls.mayPull(m.clock.now, m.Len()) {
		m.out.PushPulls = append(m.out.PushPulls, PushPull{Peer: x.target().Peer, Purpose: Routine, MembersOnly: true})
	}
}

// pushPulled lists what follows from the result of a push/pull.
func (m *Machine) pushPulled(s PushPull, learned int, err error) {
	switch s.Purpose {
	case Routine:
		m.outage.notePeriodic(s, err)
		m.nextPushPull()
	case AntiEntropy:
		if err == nil && m.antiEntropy.done(learned) {
			m.antiEntropy.stop(&m.timers)
		}
	case Reconnect:
		m.reconnected(s.Peer, err)
	}
}
