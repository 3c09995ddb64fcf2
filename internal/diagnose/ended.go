package diagnose

// This file decides whether the process of a failed member has ended. Sync and
// Close rely on that, so it follows from the evidence alone. The causes in
// cause.go only put it into words.

import "time"

// HasEnded reports whether the process of a failed member is known to have ended.
func (l *History) HasEnded(member string, s Surroundings) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	c := l.contacts.peek(truncateName(member))
	return c != nil && !c.since.IsZero() && l.refusalOf(c) == nil && c.hasEnded(s)
}

// hasEnded reports whether the member's host has shown that the process is gone,
// and nothing suggests that it runs.
func (c *contact) hasEnded(s Surroundings) bool {
	if c.runs() || c.hasRival() || c.pingedFromElsewhere() && !c.answered {
		return false
	}
	switch c.stream {
	case Refused:
		return c.answered || c.hasStoppedPinging(s)
	case OtherNode, Closed:
		return true
	case NoStream, Unanswered:
		return c.ended
	}
	return false
}

// runs reports whether a ping has arrived after the first sign of the failure.
// This sign comes a probe timeout after the failure, so the ping was sent later.
func (c *contact) runs() bool {
	return !c.since.IsZero() && c.pingedAt.After(c.since) && time.Since(c.pingedAt) < maxPingGap || c.onlySends()
}

// hasRival reports whether another node has recently used the member's name.
func (c *contact) hasRival() bool {
	return c.rival.IsValid() && c.rival != c.addr && c.rivalAt.After(c.since.Add(-recently))
}

// hasStoppedPinging reports whether a ping would have arrived if the process
// still ran and could send. It allows two periods, because one ping may be lost.
func (c *contact) hasStoppedPinging(s Surroundings) bool {
	return !c.since.IsZero() && s.PingPeriod > 0 && time.Since(c.since) > 2*s.PingPeriod
}
