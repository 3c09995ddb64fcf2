package shards

import "time"

// MaxEpoch limits the epochs that a member adopts, so that its own ones fit
// into an int64.
const MaxEpoch = 1 << 62

// epochClock is the source of epochs. It counts microseconds, never goes back,
// and moves ahead to the wall clock and to the clock in each message. So
// participants that exchange messages follow the fastest clock, and continue it
// when its member has failed. A new one learns it when it settles.
type epochClock struct {
	offset uint64 // to the monotonic clock
}

func (c *epochClock) read(now time.Duration) uint64 { return uint64(now/time.Microsecond) + c.offset }

// observe moves the clock ahead to another one.
func (c *epochClock) observe(now time.Duration, other uint64) {
	if own := c.read(now); other > own && other <= MaxEpoch {
		c.offset += other - own
	}
}

// next returns an epoch above all that the clock has returned or observed.
func (c *epochClock) next(now time.Duration) uint64 {
	c.offset++
	return c.read(now)
}
