package swim

import "time"

// This file carries out the checks that host.go decides.

// beginHostCheck schedules the next ping to a neighbor, unless HostTimeout is
// off or a check is in progress.
func (m *Machine) beginHostCheck(n *neighbor, at instant, orphan bool) {
	if m.params.HostTimeout <= 0 || n.hostSeq != 0 {
		return
	}
	a := m.asks.add(pingHost, n.member, n.member.Identity, 0)
	a.host = newHostCheck(m.params.HostTimeout, max(n.roundTrip(), n.hostRTTs.usual()), orphan)
	n.hostSeq = a.seq
	m.timers.set(&a.timer, a, at)
}

// endHostCheck ends the check of a neighbor, if there is one.
func (m *Machine) endHostCheck(n *neighbor) {
	if n.hostSeq != 0 {
		m.asks.end(m.asks.bySeq[n.hostSeq])
		n.hostSeq = 0
	}
}

// hostCheckOf returns the check of a neighbor's host, or nil. n may be nil.
func (m *Machine) hostCheckOf(n *neighbor) *hostCheck {
	if n == nil || n.hostSeq == 0 {
		return nil
	}
	return m.asks.bySeq[n.hostSeq].host
}

// isMissing reports whether a check of a neighbor may end in a verdict.
func (m *Machine) isMissing(n *neighbor) bool {
	return n.state == checked || m.hostCheckOf(n).missing()
}

// hostPause returns the time between two pings to a watched member.
func (p *Params) hostPause() time.Duration { return p.HostTimeout / hostPings }

// continueHostCheck sends the pings that are due, or decides.
func (m *Machine) continueHostCheck(a *ask) {
	c, n := a.host, m.watches.of(a.target)
	switch {
	case a.phase == delayed:
		a.phase, a.began = repeating, m.clock.now
		a.identity, a.incarnation = a.target.Identity, a.target.incarnation
		m.asks.pingNeighbor(a)
		m.timers.set(&a.timer, a, m.clock.now.after(c.firstWait()))
	case c.spared && n.state != watched:
		m.endHostCheck(n)
	case c.spared:
		a.identity = a.target.Identity
		m.asks.pingNeighbor(a)
		m.timers.set(&a.timer, a, m.clock.now.after(m.params.hostPause()))
	case c.continues(m.clock.since(a.began)):
		m.sendHostAttempt(a)
	default:
		m.concludeSilence(a, n)
	}
}

// sendHostAttempt asks the member in all ways, and pings witnesses. The first
// attempt only repeats the ping, which was most likely lost.
func (m *Machine) sendHostAttempt(a *ask) {
	c := a.host
	m.timers.set(&a.timer, a, c.countAttempt(a.at, m.clock.now))
	if c.made == 1 {
		m.asks.pingNeighbor(a)
		return
	}
	for range pingsPerHostAttempt {
		m.asks.pingNeighbor(a)
	}
	m.pingStream(a.identity, a.seq, m.clock.now.after(c.dialTime()), false)
	m.askHostWitnesses(a)
	if c.made == missingAttempts && !c.orphan {
		m.checkOrphans(false)
	}
}

// askHostWitnesses pings the next witnesses, and asks one of them for an
// indirect ping. It does so whatever IndirectChecks says, because one broken
// link would otherwise be a verdict.
func (m *Machine) askHostWitnesses(a *ask) {
	c := a.host
	if c.witnesses == nil {
		for _, x := range m.sample(maxWitnesses, a.target, isPresent) {
			c.witnesses = append(c.witnesses, witness{member: x})
		}
	}
	if len(c.witnesses) == 0 {
		return
	}
	helper := c.witnesses[c.made%len(c.witnesses)].member
	m.asks.sendIndirectPing(a, helper, false)
	for range min(witnessesPerAttempt, len(c.witnesses)) {
		w := c.nextWitness()
		m.askWitness(w.member, max(m.params.ProbeTimeout, c.dialTime())).witness = w
	}
}

// concludeSilence handles a check whose attempts have all met silence.
func (m *Machine) concludeSilence(a *ask, n *neighbor) {
	c := a.host
	switch nearer := m.watches.agreedBefore(n); {
	case a.isOutdated():
		m.endHostCheck(n)
		m.beginHostCheck(n, m.clock.now, c.orphan)
	case c.orphan && nearer != nil && m.isMissing(nearer):
		m.sendHostAttempt(a)
	case c.orphan && nearer != nil, !c.silent, !c.reachesMost():
		c.spared = true
		m.continueHostCheck(a)
	default:
		m.declareDead(n.member, n.ended)
	}
}

// hostAnswered ends a check with a direct ack, and schedules the next one. at is
// when the ack has arrived.
func (m *Machine) hostAnswered(a *ask, at instant) {
	n := m.watches.of(a.target)
	n.hostSeq = 0
	if !a.host.spared {
		n.hostRTTs.add(m.clock.between(a.began, at))
	}
	if n.state == watched {
		m.beginHostCheck(n, a.began.after(m.params.hostPause()), false)
	}
}

// notePing is called for each ping of a member. During the attempts, it is a
// sign of life.
func (m *Machine) notePing(x *member) {
	if c := m.hostCheckOf(m.watches.of(x)); c != nil && c.made > 1 {
		c.spared = true
	}
}
