package peers

import (
	"testing"
	"time"
)

func TestMarks(t *testing.T) {
	const ttl = time.Hour + 500*time.Millisecond
	for f := range Closed + 1 {
		marked := f.Mark(ttl)
		if got := MarkedFate(marked, ttl); got != f {
			t.Errorf("fate %d is read as %d", f, got)
		}
		if dismissed := marked%time.Second == time.Millisecond; dismissed == f.IsExpected() {
			t.Errorf("the fraction of fate %d means dismissed: %v", f, dismissed)
		}
		if got := MarkedFate(marked, 2*ttl); got != Failed && got != Dismissed || got.IsExpected() != f.IsExpected() {
			t.Errorf("with another TombstoneTTL, fate %d is read as %d", f, got)
		}
	}
}
