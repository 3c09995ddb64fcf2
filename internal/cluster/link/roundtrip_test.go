package link

import (
	"testing"
	"time"
)

// The core's estimate stays that of the idle line.
func TestRoundTripFollowsSuddenQueue(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		const delay = 2 * time.Second
		w.set(1, host{delay: delay})
		w.Doubt("a")
		for i, step := range []struct{ pause, want time.Duration }{
			{maxUnanswered / 2, maxUnanswered / 2},
			{maxUnanswered, maxUnanswered},
			{time.Second, w.roundTrip + delay},
			{pingPatience, w.roundTrip},
		} {
			if w.after(step.pause); w.RoundTrip("a") != step.want {
				t.Errorf("step %d: the round trip is %v, want %v", i, w.RoundTrip("a"), step.want)
			}
		}
	})
}
