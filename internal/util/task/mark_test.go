package task

import (
	"runtime/debug"
	"sync"
	"testing"
)

func TestMark(t *testing.T) {
	var a, b Mark
	want := func(where string, wantA, wantB bool) {
		t.Helper()
		if gotA, gotB := a.IsSet(), b.IsSet(); gotA != wantA || gotB != wantB {
			t.Errorf("%s: the marks are %t and %t, want %t and %t", where, gotA, gotB, wantA, wantB)
		}
	}
	a.Do(func() {
		want("inside a", true, false)
		b.Do(func() { want("inside both", true, true) })
		want("after b", true, false)

		var other sync.WaitGroup
		other.Go(func() {
			want("on another goroutine", false, false)
			a.Do(func() { want("on another goroutine inside a", true, false) })
			b.Do(func() { want("on another goroutine inside b", false, true) })
		})
		other.Wait()
	})
	want("after a", false, false)
}

func isSetAt(m *Mark, depth int) bool {
	if depth == 0 {
		return m.IsSet()
	}
	return isSetAt(m, depth-1)
}

// A Mark depends neither on the depth of the call, nor on the runtime's
// goroutine-local flag, which stores with memory-mapped files use.
func TestMarkIsIndependentOfCaller(t *testing.T) {
	var m Mark
	want := func(isSet bool) {
		for depth := range 200 {
			debug.SetPanicOnFault(depth%2 == 0)
			if got := isSetAt(&m, depth); got != isSet {
				t.Errorf("at depth %d, IsSet returns %t, want %t", depth, got, isSet)
				return
			}
		}
	}
	m.Do(func() {
		want(true)
		var other sync.WaitGroup
		other.Go(func() { want(false) })
		other.Wait()
	})
}
