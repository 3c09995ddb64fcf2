package shards

import "time"

// backoff is a timer for repeated messages. The zero value is due.
type backoff struct {
	at    time.Duration
	pause time.Duration
}

// fire reports whether the timer is due, and then sets it again. The pauses
// double from 1/50 to 1/4 of the probe interval: 20 to 250 ms in a LAN. So a
// loss delays a move only briefly, and a member that is gone gets few messages.
func (b *backoff) fire(now, probeInterval time.Duration) bool {
	if now < b.at {
		return false
	}
	b.pause = min(max(2*b.pause, probeInterval/50), probeInterval/4)
	b.at = now + b.pause
	return true
}

// isLongest reports whether the pauses have reached their maximum. Several
// messages have then been sent in vain.
func (b *backoff) isLongest(probeInterval time.Duration) bool { return b.pause >= probeInterval/4 }
