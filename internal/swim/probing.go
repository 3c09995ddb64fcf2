package swim

import (
	"bytes"
	"slices"

	"github.com/memberlist/memberlist/internal/wire"
)

// Probes, and the machine's side of verification.go.

// probe begins the probe of the next member, unless the previous one is still
// running. Its time limit grows with the health score (Lifeguard, section IV-A).
func (m *Machine) probe() {
	for a := m.asks.probe; a != nil && a.at <= m.clock.now; a = m.asks.probe { // a probe that ends now must not delay the next one
		m.askDue(a)
	}
	if m.link.idle++; m.table.present <= 1 { // there is nobody who could answer
		m.link.idle = 0
	}
	m.testLink()
	if m.isolated() {
		m.loseContact()
	}
	if m.asks.probe != nil {
		return
	}
	if x := m.table.nextToProbe(m.self, m.rand); x != nil {
		limit := multiply(m.params.ProbeInterval, m.health+1, 1)
		wait := min(m.params.ProbeTimeout, limit)
		m.asks.probe = m.asks.add(toProbe, x, x.Identity, limit-wait)
		m.distances.noteProbe(sentPing{m.asks.probe.seq, x, m.clock.now})
		m.asks.ping(m.asks.probe, nil, wait)
	}
}

// probeAnswered ends a successful probe.
func (m *Machine) probeAnswered(a *ask, at instant, payload []byte) {
	rtt := m.clock.between(a.began, at)
	inTime := a.phase == direct && rtt-a.extra <= m.params.ProbeTimeout
	switch {
	case inTime:
		m.link.probes.next(false)
		m.emitFor(a.target, Event{Kind: Pinged, RTT: rtt, Payload: bytes.Clone(payload)})
	case a.streamed:
		m.emitFor(a.target, Event{Kind: StreamOnly})
	case a.phase != direct:
		m.link.probes.packets |= 1
	}
	m.emitFor(a.target, Event{Kind: ProbeDone, OK: true, Direct: inTime, RTT: m.clock.since(a.began)})
	m.addHealth(-1)
}

// probeFailed ends a probe without an answer. It suspects the target, unless
// the fault may be our own. It also raises the health score by the number of
// missing nacks (Lifeguard, section IV-A), or by one if none was expected.
func (m *Machine) probeFailed(a *ask) {
	m.emitFor(a.target, Event{Kind: ProbeDone, RTT: m.clock.since(a.began), Asked: a.helpers, Nacks: a.nacks})
	corroborated := m.asks.corroborated(a)
	if !corroborated || m.link.probes.missed&3 == 3 { // or the previous probe had no answer either
		m.scheduleSweep()
	}
	if !corroborated {
		m.addHealth(1)
		return
	}
	if a.helpers > 0 {
		m.addHealth(a.helpers - a.nacks)
	} else {
		m.addHealth(1)
	}
	m.accuse(a)
}

// accuse suspects a member that did not answer this node, unless another process
// has its name by now. It may also shorten the suspicion, because this node has
// asked the member itself.
func (m *Machine) accuse(a *ask) {
	x, id := a.target, a.identity
	if m.table.find(id.Name) != x || x.Addr != id.Addr {
		return
	}
	m.receiveSuspect(&wire.Suspect{Incarnation: a.incarnation, Node: id.Name, From: m.self.Name})
	if s := x.suspicion; s != nil && x.incarnation == a.incarnation {
		s.refused = s.refused || a.refused
		s.shorten(&m.params, a.refused)
		m.scheduleDeath(x)
	}
}

// quorum returns quorumFor the suspicion of a member.
func (m *Machine) quorum(x *member) int {
	if !m.params.enabled(Verification) {
		return 0
	}
	r := m.records.find(x.Name)
	return quorumFor(m.table.present, r != nil && r.alarm > m.clock.now)
}

// verify decides whether this node asks a new suspect, too. It does so a moment
// later, because a refutation may be on its way. Many suspects cause a sweep.
func (m *Machine) verify(x *member) {
	if m.sweep.noteSuspicion(m.clock.now, m.table.churnSize()) {
		m.scheduleSweep()
	}
	if x.suspicion.quorum == 0 || x.suspicion.accusers[0] == m.self.Name || m.HasLeft() || m.asks.probes(x) ||
		m.asks.count(toVerify) >= maxChecks || !m.chosenToReact() {
		return
	}
	a := m.asks.add(toVerify, x, x.Identity, m.params.searchTime())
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

// confirmDeath asks a suspect for the last time, because declaredBy takes it for
// dead: this node after the shortest timeout, or another one that may have been
// on the other side of a partition.
func (m *Machine) confirmDeath(x *member, declaredBy string) {
	if x.suspicion.declaredBy == "" && m.params.enabled(Verification) && m.asks.count(toConfirm) < maxConfirms {
		x.suspicion.declaredBy = m.nameOf(declaredBy)
		m.asks.check(toConfirm, x, x.Identity, nil, m.params.ProbeTimeout)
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
	s.declaredBy, s.refused = "", s.refused || a.refused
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
			a := m.asks.add(toVerify, x, x.Identity, m.params.searchTime())
			a.sweeps = true
			m.asks.ping(a, nil, m.params.ProbeTimeout/2)
		}
	}
}
