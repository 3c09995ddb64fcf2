package compare

import (
	"fmt"
	"testing"
	"time"

	"github.com/memberlist/memberlist/dev/compare/harness"
	"github.com/memberlist/memberlist/dev/compare/history"
)

// rollout returns a history in which size processes start, and are replaced one
// after the other.
func rollout(size int) *history.History {
	h, gap := new(history.History), 2*time.Second
	for i := range 2 * size {
		p := &history.Process{
			Name: fmt.Sprint("n", i), Host: history.Host(i + 1), Start: time.Duration(i) * gap,
			End: history.Never, Ending: history.Leaves,
		}
		if i < size {
			p.End = p.Start + time.Duration(size)*gap - gap/2
		}
		if i > 0 {
			p.Contacts = []history.Host{p.Host - 1}
		}
		h.Processes = append(h.Processes, p)
	}
	return h
}

// Each call of LocalState costs programs with a large state much time and
// traffic. The number of periodic calls is random, and varies by about a tenth.
func TestRolloutCallsLocalStateAsOftenAsReference(t *testing.T) {
	if raceDetector {
		t.Skip("the reference has data races")
	}
	calls := func(reference bool) float64 {
		asked := harness.NewCounter()
		rollout(20).Play(t, history.Options{Reference: reference, Hook: &harness.Hook{Asked: asked.Count}})
		return float64(asked.Sent())
	}
	ours, reference := calls(false), calls(true)
	t.Logf("calls of LocalState: ours %v, reference %v, ratio %.2f", ours, reference, ours/reference)
	if ours > 2*reference {
		t.Error("this library calls it much more often")
	}
}
