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
	histories, incomplete, lost, hung int
	exceptions                        map[exception]int

	// These are from the histories in which no exception has applied.
	waits       []time.Duration
	localStates int
}

func (s *summary) add(o outcome) {
	s.histories++
	s.incomplete += count(o.incomplete != "")
	s.lost += count(o.lost > 0)
	s.hung += count(o.hang != "")
	if o.exception == none {
		s.waits, s.localStates = append(s.waits, o.waits...), s.localStates+o.localStates
		return
	}
	if s.exceptions == nil {
		s.exceptions = make(map[exception]int)
	}
	s.exceptions[o.exception]++
}

func count(b bool) int {
	if b {
		return 1
	}
	return 0
}

// wait returns a percentile of the time until ready.
func (s *summary) wait(percent int) time.Duration {
	if len(s.waits) == 0 {
		return 0
	}
	slices.Sort(s.waits)
	return s.waits[(len(s.waits)-1)*percent/100].Round(100 * time.Microsecond)
}

func (s *summary) String() string {
	var text strings.Builder
	fmt.Fprintf(&text, "summary of %d histories: %d with a ready member that lacks writes, %d with a loss, %d hang\n",
		s.histories, s.incomplete, s.lost, s.hung)
	fmt.Fprintf(&text, "%d starts: ready after %v (median), %v (p90), %v (p99), %v (worst); %.2f calls of LocalState per start",
		len(s.waits), s.wait(50), s.wait(90), s.wait(99), s.wait(100), float64(s.localStates)/float64(max(len(s.waits), 1)))
	for _, e := range slices.Sorted(maps.Keys(s.exceptions)) {
		fmt.Fprintf(&text, "\nexception in %d: %s", s.exceptions[e], e)
	}
	return text.String()
}
