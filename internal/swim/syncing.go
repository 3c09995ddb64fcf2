package swim

import "errors"

// When push/pulls begin: the machine's side of pushpull.go, antientropy.go and
// inquiry.go. What happens in one is in exchange.go.

// requestPushPull requests a push/pull from the caller.
func (m *Machine) requestPushPull(with Peer, p Purpose) {
	m.out.PushPulls = append(m.out.PushPulls, PushPull{with, p})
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
	ok := err == nil
	switch s.Purpose {
	case Routine:
		m.nextPushPull()
	case AntiEntropy:
		m.antiEntropy.done(learned, ok)
	case Reconnect:
		m.reconnects.done(errors.Is(err, ErrOtherCluster))
		if ok {
			m.antiEntropy.afterReconnect(s.Peer)
		}
		if x := m.table.find(s.Name); ok && x != nil {
			m.emitFor(x, Event{Kind: Reconnected})
		}
	}
}
