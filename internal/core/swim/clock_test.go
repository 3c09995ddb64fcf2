package swim

import (
	"testing"
	"time"
)

// If received is earlier than began, between returns the time from began until
// now, which is 100.
func TestClockBetween(t *testing.T) {
	c := clock{now: 100}
	for _, test := range []struct {
		began, received instant
		want            time.Duration
	}{{40, 70, 30}, {40, 40, 0}, {40, 39, 60}} {
		if got := c.between(test.began, test.received); got != test.want {
			t.Errorf("between %d and %d: %v, want %v", test.began, test.received, got, test.want)
		}
	}
}
