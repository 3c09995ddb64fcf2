package owners

import "time"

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
)

// Checks derives the Health of a member from the results of its checks. Times
// are on a monotonic clock.
type Checks struct {
	interval, timeout time.Duration

	health    Health
	changedAt time.Duration // of health.Unhealthy
	failed    bool          // the latest result
	streak    int           // results in a row that equal it; 0 before the first
}

// NewChecks returns the Checks of a member that begins a check at an interval,
// and waits up to a timeout for each.
func NewChecks(interval, timeout time.Duration) *Checks {
	return &Checks{interval: interval, timeout: timeout}
}

// Health returns what the member must announce.
func (c *Checks) Health() Health { return c.health }

// Streak returns the number of results in a row that equal the latest one.
func (c *Checks) Streak() int { return c.streak }

// Add records the result of a check. The first one decides the status.
func (c *Checks) Add(now time.Duration, failed bool) {
	if c.streak == 0 {
		c.health.Unhealthy = failed
	}
	if failed != c.failed {
		c.failed, c.streak = failed, 0
	}
	c.streak++
	needed := successesUntilHealthy
	if failed {
		needed = failuresUntilUnhealthy
	}
	switch contradicts := failed != c.health.Unhealthy; {
	case contradicts && c.streak >= needed:
		c.health, c.changedAt = Health{Unhealthy: failed, Age: Fresh}, now
	case contradicts:
		c.health.Wavers = true
	case c.streak > resultsToFollow:
		c.health.Wavers = false
	}
	c.Tick(now)
}

// Next returns when Tick must be called. ok is false if no call is necessary
// before the next result.
func (c *Checks) Next() (at time.Duration, ok bool) {
	// A member that may be about to change back stays Fresh.
	if c.health.Age != Fresh || c.failed != c.health.Unhealthy {
		return 0, false
	}
	// Work moves this much later than the status changes. It is to be at most
	// two intervals, including the time that the announcement takes.
	return c.changedAt + 2*c.interval - c.interval/10, true
}

// Tick lets the status age.
func (c *Checks) Tick(now time.Duration) {
	if at, ok := c.Next(); ok && now >= at {
		c.health.Age = Recent
	}
	slowestCheck := max(c.interval, c.timeout)
	if c.health.Age == Recent && now-c.changedAt >= 2*c.interval+resultsToFollow*slowestCheck {
		c.health.Age = Old
	}
}
