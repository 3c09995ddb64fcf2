package swim

import "time"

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
