package repair

import "time"

// A comparison would find the changes that are on their way, and send them
// again. Over a slow link, that nearly doubles the traffic of a burst.
const (
	// BurstPause is how long a comparison waits after the latest change of a
	// burst. After a long burst it waits longer, up to maxBurstPause.
	BurstPause    = time.Second
	maxBurstPause = 5 * time.Second
	// MaxBurstWait is the time after which summaries are answered nevertheless,
	// so that a lasting burst does not prevent all repairs.
	MaxBurstWait = 20 * time.Second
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
