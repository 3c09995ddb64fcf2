package swim

import "time"

// Silent hosts. With Params.HostTimeout, the check of crash.go has a second
// reason: a watcher pings the members that it watches, and a missing ack begins
// the attempts. The member is dead on three facts:
//
//  1. It has answered the previous ping directly.
//  2. For the whole timeout, nothing answers: no direct or indirect ping, and
//     no new connection, which the kernel accepts even for a stalled process.
//  3. Most of the other members, the witnesses, answer this node meanwhile. So
//     a rack that is cut off judges nobody, and has no dead messages to spread
//     when it returns.
//
// Only a direct ack ends the check. After any other sign of life, or without
// the third fact, the member is spared: it is left to probes until it answers
// directly again. Further connections would fill the backlog of a stalled
// process, whose host would then be silent, too. That also happens if other
// connections fill it before the check begins, within about a third of the
// timeout. The backlog holds 4,096 connections since Linux 5.4
// (net.core.somaxconn), and 128 on older kernels, on macOS and in package
// memberlisttest.
//
// The attempts are counted, not timed. A watcher that stalls makes the rest of
// them afterwards, so its own absence is no silence of the member.
//
// Probes must detect a host that is lost while its process stalls, or within
// 0.6 s after a restart. The same holds for a member without UDP or behind a
// proxy, and for half of the hosts at once, except in a cluster of two.
const (
	// hostPings is the number of pings to a watched member in each timeout. On
	// average, half a pause between them passes before a failure shows.
	hostPings = 5
	// The attempts are HostTimeout/hostGaps apart. There is one more than that,
	// so that the last one comes after an outage that lasts for the timeout.
	// Each opens a connection, because the kernel repeats a lost SYN only
	// after a second.
	hostGaps     = 16
	hostAttempts = hostGaps + 1
	// hostRoundTrips is the least duration of a check, in round trips.
	hostRoundTrips = 4
	// pingsPerHostAttempt is the number of direct pings of an attempt. It is
	// low, because Linux rejects only six packets in a row with ICMP, and the
	// first connection must be among them.
	pingsPerHostAttempt = 2
	// witnessesPerAttempt are pinged in turn, from at most maxWitnesses. A
	// third of 100 members then takes itself for the majority once in 10,000
	// checks.
	witnessesPerAttempt = 4
	maxWitnesses        = witnessesPerAttempt * hostGaps
	// After missingAttempts, mere loss is unlikely, and the check of orphans
	// may begin.
	missingAttempts = 4
	// rejectTime is the least duration of a check in which the host is reported
	// as unreachable. A router does that for a lost host, but so does a
	// firewall while its rules are reloaded.
	rejectTime = 2 * time.Second
)

// hostCheck is the progress of the pings to a member whose ack is due.
type hostCheck struct {
	gap       time.Duration // between two attempts
	roundTrip time.Duration // within which an ack usually arrives
	made      int           // number of attempts so far
	remaining int           // number of attempts until the verdict

	orphan      bool // this node does not watch the member, see orphans.go
	spared      bool // there will be no verdict
	silent      bool // the host has not answered a connection
	unreachable bool // a router or a firewall has answered instead

	witnesses []witness // a random sample of the other members
	turn      int       // number of pings to witnesses so far
}

// witness is a member whose acks show that this node reaches the cluster.
type witness struct {
	member          *member
	asked, answered int // number of pings
}

// newHostCheck returns the check of a member with that round-trip time. It lasts
// for at least hostRoundTrips. The attempts that would come before an ack can
// arrive are left out.
func newHostCheck(timeout, rtt time.Duration, orphan bool) *hostCheck {
	c := &hostCheck{
		gap:       max(1, timeout/hostGaps, multiply(rtt, hostRoundTrips, hostGaps)),
		roundTrip: multiply(rtt, 3, 2), // with a margin for jitter
		orphan:    orphan,
	}
	c.remaining = hostAttempts - int(c.roundTrip/c.gap)
	return c
}

// firstWait returns the time from the first ping to the first attempt.
func (c *hostCheck) firstWait() time.Duration {
	return multiply(c.gap, 1+hostAttempts-c.remaining, 1)
}

// countAttempt counts the attempt that was due at the given time. It returns the
// time of the next one, or of the verdict. Timers that are a little late do not
// add up, but after a stall the attempts keep their distance.
func (c *hostCheck) countAttempt(due, now instant) (next instant) {
	c.made++
	c.remaining = max(0, c.remaining-1)
	earliest := now.after(c.gap / 2)
	if c.remaining == 0 {
		return earliest.after(c.roundTrip)
	}
	return max(earliest, due.after(c.gap))
}

// dialTime returns how long a connection of the check waits for an answer.
func (c *hostCheck) dialTime() time.Duration { return multiply(c.gap, hostGaps, 2) + c.roundTrip }

// continues reports whether a check of that age needs another attempt.
func (c *hostCheck) continues(age time.Duration) bool {
	return c.remaining > 0 || c.unreachable && age < rejectTime
}

// missing reports whether the member has been silent for several attempts. c may
// be nil.
func (c *hostCheck) missing() bool { return c != nil && !c.spared && c.made >= missingAttempts }

// noteDial records the outcome of a connection. An error of this node, such as a
// lack of file descriptors, spares the member, too.
func (c *hostCheck) noteDial(how Outcome) {
	switch how {
	case NoAnswer:
		c.silent = true
	case Unreachable:
		c.silent, c.unreachable = true, true
	default:
		c.spared = true
	}
}

// nextWitness returns the witness whose turn it is, and counts a ping to it.
// There must be one.
func (c *hostCheck) nextWitness() *witness {
	w := &c.witnesses[c.turn%len(c.witnesses)]
	c.turn++
	w.asked++
	return w
}

// reachesMost reports whether more than half of the witnesses have answered at
// least half of their pings. In a cluster of two there are none, and each side
// carries on alone.
func (c *hostCheck) reachesMost() bool {
	asked, reached := c.witnesses[:min(c.turn, len(c.witnesses))], 0
	for _, w := range asked {
		if 2*w.answered >= w.asked {
			reached++
		}
	}
	return len(asked) == 0 || 2*reached > len(asked)
}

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
