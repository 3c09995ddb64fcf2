package swim

import (
	"testing"
	"time"
)

// The factors are those of hashicorp/memberlist.
func TestPushPullInterval(t *testing.T) {
	p := pushPulls{ticker: ticker{period: time.Minute}}
	for rows, want := range map[int]time.Duration{1: 1, 32: 1, 33: 2, 64: 2, 65: 3, 10_000: 10} {
		if got := p.interval(rows); got != want*time.Minute {
			t.Errorf("%d rows: %v, want %d minutes", rows, got, want)
		}
	}
}
