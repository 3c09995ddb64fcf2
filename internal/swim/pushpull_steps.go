package swim

import "time"

// This file begins the push/pulls that pushpull.go decides. What happens in one
// is in exchange.go.

// requestPushPull requests a push/pull from the caller.
func (m *Machine) requestPushPull(with Peer, p Purpose) {
	m.out.PushPulls = append(m.out.PushPulls, PushPull{Peer: with, Purpose: p})
}

// beginPushPulls chooses the members for the push/pulls of an interval, and
// starts the first one. It skips members with incompatible protocol versions,
// which would refuse the push/pull.
func (m *Machine) beginPushPulls() {
	m.pushPulls.begin(m.samplePreferred(max(1, m.params.PushPullNodes), func(x *member) bool { return isAlive(x) && !m.omits(x) }))
	m.nextPushPull()
}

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
		m.nextPushPull()
	case AntiEntropy:
		if err == nil && m.antiEntropy.done(learned) {
			m.antiEntropy.stop(&m.timers)
		}
	case Reconnect:
		m.reconnected(s.Peer, err)
	}
}
