package repair

import "time"

const (
	// A comparison would find the changes that are on their way, and send them
	// again. So it waits until nothing has arrived for BurstPause, and longer
	// after a long burst. After MaxBurstWait, summaries are answered
	// nevertheless.
	BurstPause    = time.Second
	maxBurstPause = 5 * time.Second
	MaxBurstWait  = 20 * time.Second
)

// Period is the time in which changes of a space arrive in a burst.
type Period struct {
	since, until time.Duration
	// delayedSince is like since, but a short pause does not reset it.
	// Otherwise a large value in each second would prevent all comparisons.
	delayedSince time.Duration
}

// Extend records that a change of a burst is sent or has arrived.
func (p *Period) Extend(now time.Duration) {
	if p.until == 0 || now >= p.until+BurstPause {
		p.delayedSince = now
	}
	if now >= p.until {
		p.since = now
	}
	p.until = now + min(BurstPause+(now-p.since)/2, maxBurstPause)
}

// Lasts reports whether further changes may be on their way.
func (p *Period) Lasts(now time.Duration) bool { return now < p.until }

// delaysComparison reports whether a comparison that a summary has begun should
// wait.
func (p *Period) delaysComparison(now time.Duration) bool {
	return p.Lasts(now) && now-p.delayedSince < MaxBurstWait
}
