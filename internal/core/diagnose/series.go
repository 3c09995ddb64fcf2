package diagnose

// This file decides for how long refused messages are a problem. Nothing tells a
// node that their sender was corrected, so it waits until a retry is overdue.

import (
	"net/netip"
	"time"
)

const (
	// attemptTime is the time in which refusals count as a single attempt, such as
	// one command with a wrong flag.
	attemptTime = 10 * time.Second
	// attemptWarning is how long a single attempt is a warning. A refused node
	// retries sooner, and the alert MemberlistProblem waits longer.
	attemptWarning = 90 * time.Second
	// backoffFactor is how much a sender's pause may grow from one retry to the
	// next: it doubles, and has a random part of up to a half.
	backoffFactor = 3
	// minRetries is the number of retries that show such a backoff. Fewer may be a
	// person who repeats a command.
	minRetries = 3
)

// A series is the refusals with one code that follow each other within its TTL.
// The zero value has ended.
type series struct {
	first, last time.Time
	host        netip.Addr    // of the last one
	pause       time.Duration // the longest between two; 0 after a member has joined from host
	retries     int           // the pauses of at least attemptTime
}

// add returns the series after another refusal.
func (s series) add(now time.Time, host netip.Addr) series {
	pause := now.Sub(s.last)
	if pause >= s.ttl() {
		return series{first: now, last: now, host: host}
	}
	if pause >= attemptTime {
		s.retries++
	}
	s.last, s.host, s.pause = now, host, max(s.pause, pause)
	return s
}

// ttl returns how long a refusal is listed as a problem.
func (s series) ttl() time.Duration {
	if s.retries < minRetries {
		return recently
	}
	return min(max(recently, backoffFactor*s.pause), maxPingGap)
}

// wasSingle reports whether the series is one attempt that nobody has retried.
func (s series) wasSingle(now time.Time) bool {
	return s.last.Sub(s.first) < attemptTime && now.Sub(s.last) >= attemptWarning
}

// expectNoRetry is called when a member has joined from a host. If that was refused
// before, it has probably been corrected. The lock must be held.
func (l *History) expectNoRetry(host netip.Addr) {
	for code, s := range l.series {
		if s.host == host {
			s.pause = 0
			l.series[code] = s
		}
	}
}

// isolatingCodes returns why a node that has lost all members has refused them since.
// These problems last while it is alone, although the members soon retry only rarely.
// The lock must be held.
func (l *History) isolatingCodes(n *Node) map[Code]bool {
	if !n.hasLostAll() {
		return nil
	}
	codes := make(map[Code]bool)
	for _, c := range l.contacts.all {
		for _, r := range l.refusedFrom(c.addr.Addr()) {
			if c.suspected && r.packet.IsValid() && r.time.After(n.Answered) {
				codes[r.code] = true
			}
		}
	}
	return codes
}
