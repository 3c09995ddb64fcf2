package readiness

import (
	"math"
	"testing"
	"time"
)

func TestLongestSilence(t *testing.T) {
	now := time.Now()
	ago := func(seconds time.Duration) time.Time { return now.Add(-seconds * time.Second) }
	answered := silence{hasEnded: true, longest: 2 * time.Second}
	pending := silence{since: ago(30)}
	for name, c := range map[string]struct {
		peer    peer
		founded time.Time
		want    time.Duration
	}{
		"loaded after an answer":        {peer{isMember: true, silence: answered}, time.Time{}, 2 * time.Second},
		"loaded before an answer":       {peer{isMember: true, silence: pending}, time.Time{}, math.MaxInt64},
		"founded before an answer":      {peer{isMember: true, listedAt: ago(40), silence: pending}, now, 30 * time.Second},
		"a seed that has booted late":   {peer{isMember: true, listedAt: ago(1), silence: pending}, now, time.Second},
		"a member that is known as new": {peer{isMember: true, isNew: true, listedAt: ago(40), silence: pending}, now, 0},
		"a member that has failed":      {peer{listedAt: ago(40), silence: answered}, now, 0},
	} {
		m := New(now, false)
		m.clock.now, m.facts.Others, m.founded, m.survey.peers = now, 1, c.founded, []*peer{&c.peer}
		if got := m.longestSilence(); got != c.want {
			t.Errorf("%s: the silence is %v, want %v", name, got, c.want)
		}
	}
}
