package swim

import (
	"time"

	"github.com/memberlist/memberlist/internal/wire"
)

// This file carries out the checks that crash.go decides.

// beginCrashCheck asks a neighbor whose watch stream has ended, or an orphan.
func (m *Machine) beginCrashCheck(n *neighbor, orphan bool) {
	x := n.member
	r := m.records.find(x.Name)
	careful := m.link.probes.missed != 0 || r != nil && r.alarm > m.clock.now
	a := m.asks.add(pingCrashed, x, x.Identity, m.params.indirectTime())
	a.phase, a.crash = repeating, newCrashCheck(m.params.ProbeTimeout, n.roundTrip(), careful)
	a.crash.orphan = orphan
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
	case m.hasCrashed(a) && !a.refused && age < closedTime:
		m.timers.set(&a.timer, a, max(m.clock.now, a.began.after(c.repeat())))
	case m.hasCrashed(a) && age >= c.minAge:
		m.asks.end(a)
		m.concludeCrash(a)
	case age < m.params.ProbeTimeout:
		m.seekWitness(c, m.witness(a.target)) // most members may have crashed
		m.timers.set(&a.timer, a, m.clock.now.after(c.gap))
	default:
		m.asks.widen(a)
	}
}

// sendAttempt asks the member once in all ways.
func (m *Machine) sendAttempt(a *ask) {
	c := a.crash
	c.attempts--
	c.attemptedAt = m.clock.now
	for range pingsPerAttempt {
		m.asks.pingNeighbor(a)
	}
	if !a.refused && !c.dialing {
		m.dialCrashed(a)
	}
	helper := m.witness(a.target)
	if helper != nil && m.params.IndirectChecks > 0 {
		m.asks.sendIndirectPing(a, helper, false) // a nack would come too late
	}
	m.seekWitness(c, helper)
	m.timers.set(&a.timer, a, m.clock.now.after(c.gap))
}

// dialCrashed pings the member by stream.
func (m *Machine) dialCrashed(a *ask) {
	a.crash.dialing, a.crash.dialedAt = true, m.clock.now
	m.pingStream(a.identity, a.seq, m.clock.now.after(a.indirectFor).after(2*a.extra), false)
}

// crashDialed handles a stream ping that was neither answered nor refused.
func (m *Machine) crashDialed(a *ask, how Outcome) {
	switch {
	case how != Closed:
		a.crash.dialing = false
	case a.crash.noteClosed(m.clock.now):
		m.dialCrashed(a)
	}
}

// witness returns a random living member other than the excluded one, whose
// watch stream has not just ended. It returns nil if there is none.
func (m *Machine) witness(excluded *member) *member {
	for _, x := range m.sample(1, excluded, func(x *member) bool {
		n := m.watches.of(x)
		return isAlive(x) && (n == nil || n.state != checked || !n.ended)
	}) {
		return x
	}
	return nil
}

// seekWitness pings x, unless the check has a witness. x may be nil.
func (m *Machine) seekWitness(c *crashCheck, x *member) {
	if x != nil && !c.witnessed {
		m.askWitness(x, m.params.ProbeTimeout).crash = c
	}
}

// askWitness pings a member, to see whether packets of this node pass.
func (m *Machine) askWitness(x *member, wait time.Duration) *ask {
	a := m.asks.add(pingWitness, x, x.Identity, 0)
	a.phase = direct
	m.asks.pingNeighbor(a)
	m.timers.set(&a.timer, a, m.clock.now.after(wait).after(a.extra))
	return a
}

// witnessAnswered tells the check that has asked a witness of its ack.
func (m *Machine) witnessAnswered(a *ask) {
	if a.crash != nil {
		a.crash.noteWitness(a.began, m.clock.since(a.began))
	} else {
		a.witness.answered++
	}
}

// hasCrashed reports whether a check without an answer has the facts of a crash.
func (m *Machine) hasCrashed(a *ask) bool {
	if a.crash.orphan && m.watches.agreedBefore(m.watches.of(a.target)) != nil {
		return false
	}
	return m.isRefused(a) && m.packetsPass(a)
}

// isRefused reports whether a check has the second fact. Closed connections
// count only after the end of a watch stream, and only if packets have a path of
// their own.
func (m *Machine) isRefused(a *ask) bool {
	return a.refused || a.crash.closesAtOnce() && !a.crash.orphan && m.params.Watches == WatchToDeclare
}

// packetsPass reports whether the missing acks of a check are a fact about the
// member, and not about this node. If the streams of all members have ended,
// none is left to be a witness, and the latest probes decide. But
// connections that are only closed need a witness, because the proxy of this
// node closes them, too.
func (m *Machine) packetsPass(a *ask) bool {
	switch {
	case a.crash.witnessed || a.nacks > 0:
		return true
	case a.crash.orphan, !a.refused:
		return false
	}
	return m.witness(a.target) == nil && !m.link.probes.noPackets()
}

// crashCheckAnswered handles a member that has not crashed.
func (m *Machine) crashCheckAnswered(a *ask) {
	n := m.watches.bySeq(a.seq)
	n.ended = false
	if a.crash.orphan { // no watch has failed, so an offer needs no pause
		n.state = unwatched
		m.adjustWatches()
		return
	}
	n.intact = true // a proxy or firewall has ended the stream
	m.offerAgainLater(a)
}

// crashCheckFailed handles a check that had no answer in the time of a probe.
func (m *Machine) crashCheckFailed(a *ask) {
	if m.hasCrashed(a) {
		m.concludeCrash(a)
		return
	}
	m.offerAgainLater(a)
	alone := !m.packetsPass(a)
	if alone && m.isRefused(a) {
		m.askRemaining(a.began)
	}
	if m.asks.corroborated(a) && !(alone && a.crash.orphan) {
		m.accuse(a)
	}
}

// concludeCrash handles a check that has found the three facts.
func (m *Machine) concludeCrash(a *ask) {
	switch {
	case a.isOutdated():
		m.beginCrashCheck(m.watches.bySeq(a.seq), a.crash.orphan)
	case m.params.Watches == WatchToSuspect:
		m.offerAgainLater(a)
		m.accuse(a)
	default:
		m.declareDead(a.target, true)
	}
}

// declareDead spreads the verdict of a check. crashed is false if nothing shows
// that the process has ended, and its host is only silent.
func (m *Machine) declareDead(x *member, crashed bool) {
	d := &wire.Dead{Incarnation: x.incarnation, Node: x.Name, From: m.self.Name, Crashed: crashed, Silent: !crashed}
	m.markDead(x, d)
	m.sendDirectly(d.Append(newBody())) // a member that the forwards miss would wait for a gossip round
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
