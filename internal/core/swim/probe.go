package swim

import (
	"bytes"

	"github.com/memberlist/memberlist/internal/core/wire"
)

// Probes. This node pings one member in each ProbeInterval, and suspects it if it
// does not answer by any path (SWIM, section 3.1).

// probing is the timer of the probe loop.
type probing struct{ ticker }

// probeDue is the probe loop. It runs once per ProbeInterval.
func (m *Machine) probeDue() {
	p := &m.probing
	m.timers.set(&p.timer, p, m.clock.now.after(p.period))
	m.probe()
}

// probe begins the probe of the next member, unless the previous one is still
// running. Its time limit grows with the health score (Lifeguard, section IV-A).
func (m *Machine) probe() {
	for a := m.asks.probe; a != nil && a.at <= m.clock.now; a = m.asks.probe { // a probe that ends now must not delay the next one
		m.askDue(a)
	}
	m.link.idle++
	if m.table.present <= 1 { // there is nobody who could answer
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
		m.asks.probe = m.asks.add(pingAsProbe, x, x.Identity, limit-wait)
		m.distances.noteProbe(sentPing{seq: m.asks.probe.seq, target: x, at: m.clock.now})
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
		m.link.probes.packets.setLatest()
	}
	m.emitFor(a.target, Event{Kind: ProbeDone, OK: true, Direct: inTime, RTT: m.clock.since(a.began)})
	m.noteProbeEnd(a, true)
	m.addHealth(-1)
}

// probeFailed ends a probe without an answer. It suspects the target, unless
// the fault may be our own. It also raises the health score by the number of
// missing nacks (Lifeguard, section IV-A), or by one if none was expected.
func (m *Machine) probeFailed(a *ask) {
	m.emitFor(a.target, Event{Kind: ProbeDone, RTT: m.clock.since(a.began), Asked: a.helpers, Nacks: a.nacks})
	m.noteProbeEnd(a, false)
	corroborated := m.asks.corroborated(a)
	if !corroborated || m.link.probes.missed.all(2) { // or the previous probe had no answer either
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
		a.noteAccepted()
		s.shorten(&m.params, a.refused)
		m.scheduleDeath(x)
	}
}
