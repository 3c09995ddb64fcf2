package handover

import (
	"slices"
	"time"
)

const (
	// maxSpareBytes limits the unanswered bytes up to which a member gets copies
	// that a push can do without. They hold up a link of 2 Mbit/s for 65 ms.
	maxSpareBytes = 16 << 10
	// maxRoundTrip is the time after which a request counts as lost, so that a
	// member that was silent gets spare copies again.
	maxRoundTrip = 2 * time.Second
)

// pace measures how quickly a member answers pushes, and the first messages of
// attempts. The zero value assumes the best.
type pace struct {
	roundTrip  time.Duration // of the latest request that was answered
	hasLost    bool          // a request was lost or refused since then
	unanswered []request     // oldest first
	bytes      int           // sum over unanswered
}

type request struct {
	token uint64
	at    time.Duration
	bytes int
}

func (p *pace) noteRequest(now time.Duration, token uint64, bytes int) {
	p.unanswered = append(p.unanswered, request{token, now, bytes})
	p.bytes += bytes
}

// noteAnswer measures a round trip. Earlier requests are no longer awaited.
func (p *pace) noteAnswer(now time.Duration, token uint64) {
	if i := slices.IndexFunc(p.unanswered, func(s request) bool { return s.token == token }); i >= 0 {
		p.roundTrip, p.hasLost = now-p.unanswered[i].at, false
		p.removeFirst(i + 1)
	}
}

// noteLoss makes the member count as slow until its next answer.
func (p *pace) noteLoss() { p.hasLost = true }

// expire removes the requests that count as lost.
func (p *pace) expire(now time.Duration) {
	for len(p.unanswered) > 0 && now-p.unanswered[0].at >= maxRoundTrip {
		p.noteLoss()
		p.removeFirst(1)
	}
}

func (p *pace) removeFirst(n int) {
	for _, s := range p.unanswered[:n] {
		p.bytes -= s.bytes
	}
	p.unanswered = slices.Delete(p.unanswered, 0, n)
}

// delay returns how long the next receipt is expected to take.
func (p *pace) delay(now time.Duration) time.Duration {
	switch {
	case p.hasLost:
		return maxRoundTrip
	case len(p.unanswered) == 0:
		return p.roundTrip
	}
	return max(p.roundTrip, now-p.unanswered[0].at)
}

// hasRoom reports whether a further push would hardly burden the member.
func (p *pace) hasRoom(bytes int) bool {
	return len(p.unanswered) < maxPushes && p.bytes+bytes <= maxSpareBytes
}
