package owners

import (
	"math"
	"time"
)

const (
	// failuresUntilUnhealthy and successesUntilHealthy are the numbers of equal
	// results in a row that change the status. So one result makes no member
	// flap.
	failuresUntilUnhealthy = 3
	successesUntilHealthy  = 2

	// resultsToFollow is the number of checks that a member needs to follow the
	// change of another one: two that it may be behind, and two more until its
	// status changes.
	resultsToFollow = 4

	never = time.Duration(math.MaxInt64)
)

// Result is the result of a check. Times are on a monotonic clock.
type Result struct {
	Begun, Returned time.Duration
	Failed          bool
}

func (r Result) took() time.Duration { return r.Returned - r.Begun }

// Checks derives the Health of a member from the results of its checks.
type Checks struct {
	interval, timeout time.Duration

	health      Health
	changedAt   time.Duration // of health.Unhealthy
	latest      Result
	lastFailure Result
	streak      int // results in a row that agree with the latest; 0 before the first
}

// NewChecks returns the Checks of a member that begins a check at an interval,
// unless the previous one still runs, and waits up to a timeout for each.
func NewChecks(interval, timeout time.Duration) *Checks {
	return &Checks{interval: interval, timeout: timeout}
}

// Health returns what the member must announce.
func (c *Checks) Health() Health { return c.health }

// Streak returns the number of results in a row that agree with the latest one.
func (c *Checks) Streak() int { return c.streak }

// Add records the result of a check. The first one decides the status.
func (c *Checks) Add(r Result) {
	if c.streak == 0 {
		c.health.Unhealthy = r.Failed
	}
	if r.Failed != c.latest.Failed {
		c.streak = 0
	}
	c.latest = r
	c.streak++
	needed := successesUntilHealthy
	if r.Failed {
		needed, c.lastFailure = failuresUntilUnhealthy, r
	}
	switch contradicts := r.Failed != c.health.Unhealthy; {
	case contradicts && c.streak >= needed:
		c.health, c.changedAt = Health{Unhealthy: r.Failed, Age: Fresh}, r.Returned
	case contradicts:
		c.health.Wavers = true
	case c.streak > resultsToFollow:
		c.health.Wavers = false
	}
	c.Tick(r.Returned)
}

// Next returns when Tick must be called, unless a result comes first. ok is
// false if no call is necessary.
func (c *Checks) Next() (at time.Duration, ok bool) {
	at = min(c.freshUntil(), c.overdueAt())
	return at, at != never
}

// Tick handles the time that has passed.
func (c *Checks) Tick(now time.Duration) {
	if now >= c.overdueAt() {
		c.health.Wavers = true
	}
	if now >= c.freshUntil() {
		c.health.Age = Recent
	}
	slowestCheck := max(c.interval, c.timeout)
	if c.health.Age == Recent && now-c.changedAt >= 2*c.interval+resultsToFollow*slowestCheck {
		c.health.Age = Old
	}
}

// freshUntil returns when a Fresh status becomes Recent.
func (c *Checks) freshUntil() time.Duration {
	mayChangeBack := c.latest.Failed != c.health.Unhealthy
	if c.health.Age != Fresh || mayChangeBack {
		return never
	}
	// Work moves this much later than the status changes. It is to be at most
	// two intervals, including the time that the announcement takes.
	fresh := 2*c.interval - c.interval/10
	if !c.health.Unhealthy {
		// Other members may still be in a check that hangs as this one did.
		fresh = max(fresh, c.lastFailure.took())
	}
	return c.changedAt + fresh
}

// overdueAt returns when the next check of a healthy member takes so much
// longer than the latest one that it probably hangs. If the checks of other
// members fail at once, its timeout would tell them too late.
func (c *Checks) overdueAt() time.Duration {
	if c.streak == 0 || c.health.Unhealthy || c.health.Wavers {
		return never
	}
	begins := max(c.latest.Begun+c.interval, c.latest.Returned)
	return begins + 2*c.latest.took() + c.interval/2
}
