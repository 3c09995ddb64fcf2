package readiness

// This file measures how long members were out of reach while the node lacked the state.
// Package cluster does not count that time against them.

import (
	"math"
	"time"
)

// silence is how long a peer has left questions unanswered.
type silence struct {
	since    time.Time     // the first question after its latest answer; zero if there is none
	longest  time.Duration // up to that answer
	hasEnded bool          // it has answered at least once
}

// longestSilence returns Verdict.Silence.
func (m *Machine) longestSilence() (longest time.Duration) {
	unheard := m.facts.Others
	for _, p := range m.survey.peers {
		if !p.isMember {
			continue
		}
		longest = max(longest, p.longestSilence(m.clock.now))
		if p.silence.hasEnded {
			unheard--
		}
	}
	if unheard > 0 && m.founded.IsZero() {
		return math.MaxInt64
	}
	return longest
}

// longestSilence returns the longest time for which the peer was a member that might
// have the state, and did not answer.
func (p *peer) longestSilence(now time.Time) time.Duration {
	if !p.isMember || p.isNew || p.silence.since.IsZero() {
		return p.silence.longest
	}
	return max(p.silence.longest, now.Sub(latest(p.silence.since, p.listedAt)))
}
