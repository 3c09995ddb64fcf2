package swim

import (
	"math"
	"slices"
)

// This file has what a node does while it receives nothing, and afterwards.
// link.go has what it knows about its link.

// received records that a message was received, and handles the end of a
// silence.
func (m *Machine) received() {
	if m.clock.since(m.link.received) > m.params.intervals(silenceLimit) {
		if !m.HasLeft() && m.holdDown.silenceEnds(m.link.received, m.clock.now, m.params.ProbeTimeout, m.params.unit()) {
			m.announce(m.self, nil)
		}
		if m.params.enabled(Corroboration) {
			m.link.resumed = m.clock.now
			m.scheduleSweep()
		}
	}
	m.link.received = m.clock.now
}

// mayMissRefutations reports whether this node receives nothing, or has begun to
// receive again so recently that refutations may be on their way.
func (m *Machine) mayMissRefutations() bool {
	return m.silent() && m.table.present > 2 || // in a cluster of two, only the suspect could send messages
		m.link.resumed > 0 && m.clock.since(m.link.resumed) < m.params.intervals(resumeGrace)
}

// isolated reports whether nobody has answered this node for so long that it would
// have declared members dead if its own network worked: the time of a silence,
// and of the longest suspicion or the current probe. Only probe intervals in
// which this process was running count.
func (m *Machine) isolated() bool {
	_, longest, _ := m.params.suspicionBounds(len(m.table.order))
	return m.params.enabled(Corroboration) && m.params.intervals(m.link.idle-silenceLimit) > max(longest, m.params.intervals(m.health))
}

// loseContact lists all other members as dead, because this node is isolated.
func (m *Machine) loseContact() {
	for _, x := range m.table.order {
		if x != m.self && x.state.present() {
			m.lose(x)
		}
	}
}

// lose lists a member as dead while this node receives nothing. The fault may be
// its own, so it tells nobody, and keeps an incarnation below the known one. Then
// any message that lists the member as alive is newer.
func (m *Machine) lose(x *member) {
	sus := x.suspicion
	x.incarnation--
	m.change(x, Dead)
	m.record(x).incarnation++ // so that the member can refute our state
	m.emitFor(x, Event{Kind: Departed, From: m.self.Name, SuspectFor: sus.age(m.clock.now), LocalOnly: true})
}

// testLink is called in every probe interval. While this node receives nothing,
// it announces itself once, and pings members that have answered before. Probes
// do not suffice to test the link: during a silence each of them may take eight
// probe intervals, and its target may be a forged member.
func (m *Machine) testLink() {
	if !m.silent() || !m.params.enabled(HoldDown) {
		return
	}
	if !m.HasLeft() && m.holdDown.announces(m.link.received, m.clock.now) {
		m.self.incarnation = next(m.self.incarnation)
		m.announce(m.self, nil)
	}
	to := m.sample(1, nil, hasAnswered)
	for _, last := range m.link.recent { // if few members are left, they keep in touch by this
		if x := last.member; x != nil && m.table.find(x.Name) == x && x.state.present() && !slices.Contains(to, x) {
			to = append(to, x)
		}
	}
	for _, x := range to {
		m.out.Packets = append(m.out.Packets, Packet{To: x.target(), Body: m.encodePing(m.nextSeq(), x.Name), NoPiggyback: true})
		m.holdDown.noteTest(m.link.received, m.clock.now)
	}
	m.testLinkByStream(nil)
}

// testLinkByStream pings the member that was heard last, other than the excluded
// one, if no packets reach this node. The answer replaces acks and nacks as a
// sign that its link works.
func (m *Machine) testLinkByStream(excluded *member) {
	x := m.link.lastActive(&m.table, excluded, m.clock.now, math.MaxInt64)
	if x != nil && m.link.probes.noPackets() && m.link.streamTested < m.clock.now {
		m.link.streamTested = m.clock.now
		m.pingStream(x.Identity, m.nextSeq(), m.clock.now.after(m.params.unit()), false)
	}
}
