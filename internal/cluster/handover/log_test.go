package handover

import (
	"slices"
	"testing"
)

// The key of each change is its number.
func TestChangeLog(t *testing.T) {
	var l changeLog
	add := func(n int) {
		for range n {
			l.add(l.latest + 1)
		}
	}
	want := func(after uint64, keys ...uint64) {
		t.Helper()
		if got, ok := l.after(after); !slices.Equal(got, keys) || ok != (keys != nil) {
			t.Errorf("after change %d of %d: got %v, %v, want %v", after, l.latest, got, ok, keys)
		}
	}
	add(3)
	want(0, 1, 2, 3)
	l.trim(1)
	want(0)
	want(1, 2, 3)
	l.widenNext()
	add(2)
	want(3)
	want(4, 5)
	l.addWhole()
	add(1)
	want(5)
	want(6, 7)
	add(3 * maxLogged)
	want(l.latest - maxLogged - 1)
	want(l.latest-2, l.latest-1, l.latest)
}
