package swim

import "time"

// Crashes. The end of a watch stream is a reason to ask, never a verdict:
// proxies and firewalls end streams, too. A member is dead without a suspicion
// only on three facts:
//
//  1. Its watch stream has ended without a goodbye.
//  2. Its host refuses a new connection.
//  3. It answers none of many direct and indirect pings for some round trips,
//     while another member, the witness, answers this node.
//
// If a fact is missing, the ask goes on like a probe, and may begin a
// suspicion.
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
)

// crashCheck is the progress of the pings to a member whose watch stream has
// ended.
type crashCheck struct {
	attempts  int           // that remain
	gap       time.Duration // between two attempts
	dialing   bool          // a stream ping is in progress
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

// noteWitness records the ack of a witness. If the first one is slow, the
// network or this host is busy now, and the member needs that time, too.
func (c *crashCheck) noteWitness(rtt time.Duration) {
	if !c.witnessed {
		c.witnessed, c.minAge = true, multiply(rtt, checkRoundTrips, 1)
	}
}
