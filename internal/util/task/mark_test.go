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

		debug.SetPanicOnFault(false)
		want("after the program has cleared the flag", true, false)
	})
	want("after a", false, false)
}
