package swim

import (
	"slices"

	"github.com/memberlist/memberlist/internal/wire"
)

// This file carries out the checks of suspects and the sweeps that verification.go decides.

// accusersNeeded returns the number of accusers that can shorten the suspicion
// of a member; 0 means that it must not be shortened.
func (m *Machine) accusersNeeded(x *member) int {
	if !m.params.enabled(Verification) {
		return 0
	}
	r := m.records.find(x.Name)
	return accusersNeededAmong(m.table.present, r != nil && r.alarm > m.clock.now)
}

// verify decides whether this node asks a new suspect, too. It does so a moment
// later, because a refutation may be on its way. Many suspects cause a sweep.
func (m *Machine) verify(x *member) {
	if m.sweep.countSuspicion(m.clock.now, m.table.churnSize()) {
		m.scheduleSweep()
	}
	askedAlready := x.suspicion.accusers[0] == m.self.Name || m.asks.probes(x)
	if x.suspicion.enough == 0 || askedAlready || m.HasLeft() {
		return
	}
	if m.asks.count(pingSuspect) >= maxAskedSuspects || !m.chosenToReact() {
		return
	}
	a := m.asks.add(pingSuspect, x, x.Identity, m.params.indirectTime())
	m.timers.set(&a.timer, a, m.clock.now.after(m.params.ProbeTimeout/checkDelayParts))
}

// askSuspect asks a suspect in all ways at once, unless it has refuted.
func (m *Machine) askSuspect(a *ask) {
	x := a.target
	if x.suspicion == nil || x.incarnation != a.incarnation || m.table.find(a.identity.Name) != x {
		m.asks.end(a)
		return
	}
	if !m.params.ProbeByStream {
		m.out.Packets = append(m.out.Packets, Packet{To: x.target(), Body: m.encodePing(a.seq, x.Name), Extra: m.encodeState(x)})
	}
	m.asks.widen(a)
}

// askBeforeDeath asks a suspect for the last time, because declaredBy takes it for
// dead: this node after the shortest timeout, or another one that may have been
// on the other side of a partition.
func (m *Machine) askBeforeDeath(x *member, declaredBy string) {
	if x.suspicion.declaredBy == "" && m.params.enabled(Verification) && m.asks.count(pingBeforeDeath) < maxAsksBeforeDeath {
		x.suspicion.declaredBy = m.nameOf(declaredBy)
		m.asks.check(pingBeforeDeath, x, x.Identity, nil, m.params.ProbeTimeout)
		m.testLinkByStream(x)
	}
}

// deathAsked handles the end of such an ask, unless the suspect has refuted. Its
// silence counts only if this node has received something else meanwhile.
func (m *Machine) deathAsked(a *ask, answered bool) {
	x, s := a.target, a.target.suspicion
	if s == nil || x.incarnation != a.incarnation || s.declaredBy == "" {
		return
	}
	from := s.declaredBy
	s.declaredBy = ""
	s.refused = s.refused || a.refused
	if !answered && m.link.received >= a.began && !m.mayMissRefutations() {
		m.markDead(x, &wire.Dead{Incarnation: x.incarnation, Node: x.Name, From: from})
	}
}

// scheduleSweep sets the time of the next sweep, unless it is set.
func (m *Machine) scheduleSweep() {
	if s := &m.sweep; !s.isSet() && m.params.enabled(Sweep) {
		soon := m.clock.now.after(m.params.ProbeTimeout / checkDelayParts)
		m.timers.set(&s.timer, s, max(soon, s.earliest(m.params.unit())))
	}
}

// runSweep asks several random members at once.
func (m *Machine) runSweep() {
	if m.HasLeft() {
		return
	}
	m.emit(Event{Kind: Swept})
	for _, x := range slices.Clone(m.sample(m.sweep.begin(m.clock.now), nil, isAlive)) {
		if !m.asks.probes(x) {
			a := m.asks.add(pingSuspect, x, x.Identity, m.params.indirectTime())
			a.sweeps = true
			m.asks.ping(a, nil, m.params.ProbeTimeout/2) // a short wait: indirect pings follow
		}
	}
}
