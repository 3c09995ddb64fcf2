package swim

import "github.com/memberlist/memberlist/internal/wire"

// This file carries out the checks that crash.go decides.

// beginCrashCheck asks a neighbor whose watch stream has ended.
func (m *Machine) beginCrashCheck(n *neighbor) {
	x, rtt := n.member, n.rtt
	if x.place != nil && x.place.rtts.usual() > 0 { // two probes say more than one offer
		rtt = x.place.rtts.usual()
	}
	r := m.records.find(x.Name)
	careful := m.link.probes.missed != 0 || r != nil && r.alarm > m.clock.now
	a := m.asks.add(pingCrashed, x, x.Identity, m.params.indirectTime())
	a.phase, a.crash = repeating, newCrashCheck(m.params.ProbeTimeout, rtt, careful)
	n.state, n.seq = checked, a.seq
	m.sendAttempt(a)
}

// continueCrashCheck sends the pings of the next attempt. After the last one it
// decides as soon as it has the facts. If it lacks one after ProbeTimeout, it
// continues like a probe.
func (m *Machine) continueCrashCheck(a *ask) {
	c, age := a.crash, m.clock.since(a.began)
	switch {
	case c.attempts > 0:
		m.sendAttempt(a)
	case a.refused && m.packetsPass(a) && age >= c.minAge:
		m.asks.end(a)
		m.concludeCrash(a)
	case age < m.params.ProbeTimeout:
		m.timers.set(&a.timer, a, m.clock.now.after(c.gap))
	default:
		m.asks.widen(a)
	}
}

// sendAttempt asks the member once in all ways. The stream ping is repeated,
// because a process that is ending may accept a last connection.
func (m *Machine) sendAttempt(a *ask) {
	c := a.crash
	c.attempts--
	for range pingsPerAttempt {
		m.asks.pingNeighbor(a)
	}
	if !a.refused && !c.dialing {
		c.dialing = true
		m.pingStream(a.identity, a.seq, m.clock.now.after(a.indirectFor).after(2*a.extra), false)
	}
	if helper := m.witness(); helper != nil {
		if m.params.IndirectChecks > 0 {
			m.asks.sendIndirectPing(a, helper, false) // a nack would come too late
		}
		if !c.witnessed {
			m.askWitness(helper, c)
		}
	}
	m.timers.set(&a.timer, a, m.clock.now.after(c.gap))
}

// witness returns a random living member that is not being checked, or nil.
func (m *Machine) witness() *member {
	for _, x := range m.sample(1, nil, func(x *member) bool {
		n := m.watches.of(x)
		return isAlive(x) && (n == nil || n.state != checked)
	}) {
		return x
	}
	return nil
}

// askWitness pings a member, to see whether packets of this node pass.
func (m *Machine) askWitness(x *member, c *crashCheck) {
	a := m.asks.add(pingWitness, x, x.Identity, 0)
	a.phase, a.crash = direct, c
	m.asks.pingNeighbor(a)
	m.timers.set(&a.timer, a, m.clock.now.after(m.params.ProbeTimeout).after(a.extra))
}

// packetsPass reports whether the missing acks of a check are a fact about the
// member, and not about this node. If no member is left to be a witness, the
// latest probes decide.
func (m *Machine) packetsPass(a *ask) bool {
	return a.crash.witnessed || a.nacks > 0 || m.witness() == nil && !m.link.probes.noPackets()
}

// crashCheckFailed handles a check that had no answer in the time of a probe.
func (m *Machine) crashCheckFailed(a *ask) {
	if a.refused && m.packetsPass(a) {
		m.concludeCrash(a)
		return
	}
	m.offerAgainLater(a)
	if m.asks.corroborated(a) {
		m.accuse(a)
	}
}

// concludeCrash handles a check that has found the three facts.
func (m *Machine) concludeCrash(a *ask) {
	x, n := a.target, m.watches.bySeq(a.seq)
	switch {
	case x.incarnation != a.incarnation: // it may have announced itself during the check
		m.beginCrashCheck(n)
	case m.params.Watches == WatchToSuspect:
		m.offerAgainLater(a)
		m.accuse(a)
	default:
		d := &wire.Dead{Incarnation: x.incarnation, Node: x.Name, From: m.self.Name, Crashed: true}
		m.markDead(x, d)
		m.sendDirectly(d.Append(newBody())) // a member that the forwards miss would wait for a gossip round
	}
}

// handleCrash is called before a member is marked dead because it has crashed.
func (m *Machine) handleCrash(x *member) {
	if m.sweep.countSuspicion(m.clock.now, m.table.churnSize()) { // some may have crashed with both of their watchers
		m.scheduleSweep()
	}
	r := m.record(x)
	r.crashed = true
	r.alarm = 0 // the false alarms were not about the next process
}
