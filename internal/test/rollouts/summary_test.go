package rollouts

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"
)

// A summary adds up the outcomes of several histories.
type summary struct {
	histories  int
	excused    []uint64 // the seeds of those that have needed any exception
	faults     map[invariant]int
	exceptions map[exception]int
	seeds      map[exception][]uint64 // of those histories
	costs      map[change]cost        // of the histories in which no exception has applied
}

func newSummary() *summary {
	return &summary{
		faults: make(map[invariant]int), costs: make(map[change]cost),
		exceptions: make(map[exception]int), seeds: make(map[exception][]uint64),
	}
}

func (s *summary) add(seed uint64, o outcome) {
	s.histories++
	for broken := range o.faults {
		s.faults[broken]++
	}
	for e := range o.exceptions {
		s.exceptions[e]++
		s.seeds[e] = append(s.seeds[e], seed)
	}
	if len(o.exceptions) > 0 {
		s.excused = append(s.excused, seed)
		return
	}
	for change, c := range o.costs {
		sum := s.costs[change]
		s.costs[change] = cost{append(sum.waits, c.waits...), sum.plus(c.traffic)}
	}
}

// String returns lines that begin with "summary", in a fixed order, so that grep
// and diff compare two versions of the library.
func (s *summary) String() string {
	lines := []string{fmt.Sprintf("%d histories, %d of them with exceptions", s.histories, len(s.excused))}
	for _, broken := range []invariant{isComplete, keepsWrites, starts, handsOver, isFrugal} {
		lines = append(lines, fmt.Sprintf("fault in %d: %s", s.faults[broken], broken))
	}
	for _, e := range slices.Sorted(maps.Keys(s.exceptions)) {
		lines = append(lines, fmt.Sprintf("exception in %d: %s", s.exceptions[e], e))
	}
	for _, change := range []change{deploy, restart, roll} {
		if c := s.costs[change]; len(c.waits) > 0 {
			lines = append(lines, fmt.Sprintf("%s: %s", change, c))
		}
	}
	return "summary: " + strings.Join(lines, "\nsummary: ")
}

// A cost is what the starts of stateful members take.
type cost struct {
	waits []time.Duration // from each start until ready
	traffic
}

// wait returns a percentile of the time until ready.
func (c cost) wait(percent int) time.Duration {
	if len(c.waits) == 0 {
		return 0
	}
	slices.Sort(c.waits)
	return c.waits[(len(c.waits)-1)*percent/100].Round(100 * time.Microsecond)
}

func (c cost) String() string {
	perStart := func(n int) float64 { return float64(n) / float64(len(c.waits)) }
	return fmt.Sprintf("%d starts, ready after %v (median), %v (p90), %v (p99), %v (worst); "+
		"%.2f calls of LocalState, %.2f copies and %.1f connections per start",
		len(c.waits), c.wait(50), c.wait(90), c.wait(99), c.wait(100), perStart(c.localStates), perStart(c.copies), perStart(c.connections))
}
