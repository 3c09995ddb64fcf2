package link

import "time"

const (
	// ackValidity is how long an acknowledgement shows that streams work. If
	// they make no progress for as long, they count as blocked.
	ackValidity = 5 * time.Second
	// hedgeBudget limits the bytes per second that are hedged while nothing is
	// known about streams. It is 7 % of a line of 2 Mbit/s.
	hedgeBudget = 16 << 10
)

// hedge decides whether a message on a stream also takes a packet. That helps
// if streams are blocked, but harms if they are slow because the line is full.
// The zero value knows nothing about streams.
type hedge struct {
	ackedAt   time.Time // of the latest acknowledgement
	hasFailed bool      // a stream has failed since then

	since time.Time // the beginning of the second to which spent applies
	spent int       // at most hedgeBudget
}

func (h *hedge) noteAck()     { h.ackedAt, h.hasFailed = time.Now(), false }
func (h *hedge) noteFailure() { h.hasFailed = true }

// take reports whether a message may take a packet, and counts it. stalled is
// the time for which streams have made no progress.
func (h *hedge) take(length int, stalled time.Duration) bool {
	switch {
	case h.hasFailed || stalled >= ackValidity:
		return true
	case time.Since(h.ackedAt) < ackValidity:
		return false
	case time.Since(h.since) >= time.Second:
		h.since, h.spent = time.Now(), 0
	}
	if h.spent+length > hedgeBudget {
		return false
	}
	h.spent += length
	return true
}
