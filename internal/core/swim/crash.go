package swim

import (
	"time"

	"github.com/memberlist/memberlist/internal/core/wire"
)

// Crashes. The end of a watch stream is a reason to ask, never a verdict:
// proxies and firewalls end streams, too. A member is dead without a suspicion
// only on three facts:
//
//  1. Its watch stream has ended without a goodbye.
//  2. Its host refuses a new connection. Or new ones are closed at once without
//     a byte, as by a proxy whose destination refuses them, and still are after
//     closedTime.
//  3. It answers none of many direct and indirect pings for some round trips,
//     while another member, the witness, answers this node.
//
// If a fact is missing, the ask goes on like a probe, and may begin a
// suspicion. A missing ack is the second reason for a check (host.go), and the
// loss of a member's watchers may replace the first fact (orphans.go).
const (
	// A check has checkAttempts attempts, each with pingsPerAttempt direct
	// pings and an indirect one. If 30 % of all packets are lost, a living
	// member misses all of them once in 10^8 checks, and with 50 % once in
	// 1,700.
	checkAttempts   = 8
	pingsPerAttempt = 3
	// checkRoundTrips is the least duration of a check, in round trips. So most
	// of its pings can be answered in time.
	checkRoundTrips = 4
	// So there are carefulFactor times as many attempts after signs of loss, or
	// of a slow member.
	carefulFactor = 3
	// The attempts are ProbeTimeout/attemptGapParts apart, which is 8 ms in a
	// LAN. They are at least minAttemptGap apart, because a busy host delays a
	// process by some tens of milliseconds.
	attemptGapParts = 64
	minAttemptGap   = 7 * time.Millisecond
	// enoughClosed connections that are closed at once count as a refusal. One
	// alone may have met a proxy at the moment of its restart. A check dials
	// again after up to maxClosed: a process that is ending closes its listener
	// last, and resets the connections that it has accepted until then.
	enoughClosed = 2
	maxClosed    = 4
	// closedTime is the least duration of a check that meets no real refusal. A
	// proxy also closes connections while it restarts, and may take the packets
	// or the processor from the member meanwhile. It is the most with which all
	// members still know of a crash within a second.
	closedTime = 750 * time.Millisecond
)

// crashCheck is the progress of the pings to a member that may have crashed.
type crashCheck struct {
	attempts    int           // that remain
	gap         time.Duration // between two attempts
	attemptedAt instant       // time of the latest attempt
	orphan      bool          // no watch stream has ended, see orphans.go

	dialing      bool    // a stream ping is in progress
	dialedAt     instant // when it began
	closed       int     // number of connections that were closed without a byte
	closedAtOnce int     // those of them that were closed within roundTime

	witnessed bool          // another member has answered since the check began
	minAge    time.Duration // of the check at its verdict, for the round trip of the witness
}

// newCrashCheck returns the check of a member with that round-trip time. It
// lasts for at least four round trips. careful is true after signs of loss, or
// that the member is slow.
func newCrashCheck(probeTimeout, rtt time.Duration, careful bool) *crashCheck {
	c := &crashCheck{attempts: checkAttempts, gap: max(minAttemptGap, probeTimeout/attemptGapParts, multiply(rtt, checkRoundTrips, checkAttempts))}
	if careful {
		c.attempts *= carefulFactor
	}
	return c
}

// noteClosed records a connection that was closed without a byte, and reports
// whether to dial again. A slow close shows nothing: a proxy also gives up on a
// process that only stalls.
func (c *crashCheck) noteClosed(now instant) (again bool) {
	c.closed++
	if now <= c.dialedAt.after(c.roundTime()) {
		c.closedAtOnce++
	}
	return !c.closesAtOnce() && c.closed < maxClosed
}

// roundTime returns the duration of checkAttempts attempts.
func (c *crashCheck) roundTime() time.Duration { return multiply(c.gap, checkAttempts, 1) }

// closesAtOnce reports whether the closed connections count as a refusal.
func (c *crashCheck) closesAtOnce() bool { return c.closedAtOnce >= enoughClosed }

// repeat forgets the closed connections, and prepares another round of attempts
// that ends at closedTime. It returns the age of the check at which that begins.
func (c *crashCheck) repeat() time.Duration {
	c.attempts, c.dialing, c.closed, c.closedAtOnce = checkAttempts, false, 0, 0
	return max(0, closedTime-c.roundTime())
}

// noteWitness records the ack of a witness that was pinged at askedAt. If the
// first one is slow, the network or this host is busy now, and the member needs
// that time, too. If it was pinged after the last attempt, the attempts may have
// met a fault of this node, so they are repeated.
func (c *crashCheck) noteWitness(askedAt instant, rtt time.Duration) {
	if c.witnessed {
		return
	}
	c.witnessed, c.minAge = true, multiply(rtt, checkRoundTrips, 1)
	if askedAt > c.attemptedAt {
		c.attempts = checkAttempts
	}
}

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
