package swim

import "time"

// This file carries out the push/pulls that antientropy.go decides.

// startSeries starts a series of anti-entropy after a random delay in the given
// range. with is as for antiEntropy.start.
func (m *Machine) startSeries(least, most time.Duration, with Peer) {
	if m.params.enabled(JoinExchanges) && !m.HasLeft() {
		wait := m.randomBetween(least, most)
		m.antiEntropy.start(wait, with)
		m.timers.set(&m.antiEntropy.timer, &m.antiEntropy, m.clock.now.after(wait))
	}
}

// countChurn is called when a member has joined, left or failed.
func (m *Machine) countChurn() {
	if backoff, churn := m.antiEntropy.countChange(m.clock.now, m.table.churnSize()); churn {
		m.startSeries(backoff+minChurnDelay, backoff+maxChurnDelay, Peer{})
	}
}

// continueSeries starts the next push/pull of the series. The first one is with the
// preferred member (see Selection) if there is one, the others are with random
// members. With zones, these are mostly in our own while nothing new is learned.
func (m *Machine) continueSeries() {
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
