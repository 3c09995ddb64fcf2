package readiness

import (
	"testing"
	"time"
)

// A restarted seed also has members when a holder joins it, but they have that state.
func TestOnlyPossibleFounderMergesNews(t *testing.T) {
	for _, hasDenied := range []bool{false, true} {
		now := time.Unix(1, 0)
		m, facts := New(now, false), Facts{Since: now, NeedsState: true, Others: 1}
		m.Review(now, facts)
		if hasDenied {
			m.Denied()
		}
		m.Received(m.BeginTransfer(false), true, true)
		m.Review(now, facts)
		if got := m.Verdict().MergesNews; got != hasDenied {
			t.Errorf("the node has denied the state: %v, and MergesNews is %v", hasDenied, got)
		}
	}
}
