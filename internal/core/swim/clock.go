package swim

import (
	"math"
	"math/bits"
	"time"
)

// instant is a point in time, in nanoseconds since the machine's epoch. It
// takes a third of the memory of a time.Time. Differences use the monotonic
// clock.
type instant int64

// never is the latest instant.
const never = instant(math.MaxInt64)

// after returns the instant d later, or never if the sum would overflow.
func (i instant) after(d time.Duration) instant {
	if d > 0 && i > never-instant(d) {
		return never
	}
	return i + instant(d)
}

// clock is the current time of a machine: that of the latest input. It never
// goes back. Callers read their clock before they take their lock, so the times
// of inputs may be slightly out of order.
type clock struct {
	epoch time.Time
	now   instant
}

// observe sets the clock to t, unless t is earlier.
func (c *clock) observe(t time.Time) {
	if c.epoch.IsZero() {
		c.epoch = t
	}
	c.now = max(c.now, instant(t.Sub(c.epoch)))
}

// past converts t to an instant. If t is later than now, it returns now.
func (c *clock) past(t time.Time) instant { return min(c.now, instant(t.Sub(c.epoch))) }

// between returns the duration from began to received. If received is earlier
// than began, because the clock is coarse or was set back, it returns the
// duration from began to now.
func (c *clock) between(began, received instant) time.Duration {
	if received < began {
		received = c.now
	}
	return time.Duration(received - began)
}

// time converts an instant to a time.Time.
func (c *clock) time(i instant) time.Time { return c.epoch.Add(time.Duration(i)) }

// since returns the time since i.
func (c *clock) since(i instant) time.Duration { return time.Duration(c.now - i) }

// multiply returns d*num/den for den > 0. It saturates on overflow.
func multiply(d time.Duration, num, den int) time.Duration {
	if d <= 0 || num <= 0 {
		return 0
	}
	hi, lo := bits.Mul64(uint64(d), uint64(num))
	if hi >= uint64(den) {
		return math.MaxInt64
	}
	q, _ := bits.Div64(hi, lo, uint64(den))
	return time.Duration(min(q, math.MaxInt64))
}
