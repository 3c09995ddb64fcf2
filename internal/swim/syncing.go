package swim

import "time"

// When push/pulls begin: the machine's side of pushpull.go, antientropy.go and
// inquiry.go. What happens in one is in exchange.go.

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

// startRound starts a round of anti-entropy after a random delay in the given
// range. with is as for antiEntropy.start.
func (m *Machine) startRound(least, most time.Duration, with Peer) {
	if m.params.enabled(JoinExchanges) && !m.HasLeft() {
		wait := m.randomBetween(least, most)
		m.antiEntropy.start(wait, with)
		m.timers.set(&m.antiEntropy.timer, &m.antiEntropy, m.clock.now.after(wait))
	}
}

// noteChurn is called when a member has joined, left or failed.
func (m *Machine) noteChurn() {
	if backoff, churn := m.antiEntropy.noteChange(m.clock.now, m.table.churnSize()); churn {
		m.startRound(backoff+minChurnDelay, backoff+maxChurnDelay, Peer{})
	}
}

// continueRound starts the next push/pull of the round. The first one is with the
// preferred member (see Selection) if there is one, the others are with random
// members. With zones, these are mostly in our own while nothing new is learned.
func (m *Machine) continueRound() {
	m.firstJoin = false
	a := &m.antiEntropy
	with, first := a.next()
	var to []*member
	switch x := m.named(with.Name); {
	case x != nil && x.state != Left && x.Addr == with.Addr:
		to = []*member{x}
	case first, a.idle > 0 && m.usesZones():
		to = m.samplePreferred(1, isAlive)
	default:
		to = m.sampleSelected(1, nil, isAlive)
	}
	for _, x := range to {
		membersOnly := a.with == Peer{} // after a partition, the applications have missed changes, too
		m.out.PushPulls = append(m.out.PushPulls, PushPull{Peer: x.target().Peer, Purpose: AntiEntropy, MembersOnly: membersOnly})
	}
	if len(to) == 0 || a.left == 0 {
		a.stop(&m.timers)
		return
	}
	m.timers.set(&a.timer, a, m.clock.now.after(a.pause))
}

// inquire begins a push/pull with an unknown node that has pinged this one by
// its name. After a join or churn, other push/pulls follow anyway.
func (m *Machine) inquire(with Peer) {
	if m.params.enabled(JoinExchanges) && !m.HasLeft() && !m.antiEntropy.isSet() &&
		m.inquiries.allow(m.clock.now, m.params.unit(), m.pushPulls.interval(m.Len())) {
		m.requestPushPull(with, Inquiry)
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
