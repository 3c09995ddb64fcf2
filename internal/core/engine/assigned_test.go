package engine_test

import (
	"testing"

	"github.com/memberlist/memberlist/internal/core/engine"
)

func TestAssignedFields(t *testing.T) {
	var f engine.AssignedFields
	values := make([][]byte, engine.MaxAssignedFields+1)
	want := func(when, want string) {
		t.Helper()
		if got := f.Assigned(); string(got) != want || (got == nil) != (want == "") {
			t.Errorf("%s: got %q, want %q", when, got, want)
		}
	}
	f.Add(&values[0], []byte("announced"))
	f.Add(&values[1], nil)
	values[0] = []byte("announced")
	want("without an assignment", "")
	values[1] = []byte("b")
	want("after an assignment", "b")
	f.Add(&values[1], nil) // has no effect, because the list contains the field
	want("after the same value was returned", "")
	values[1][0] = 'c'
	want("after a byte was changed", "c")
	for i := range values[2:] {
		f.Add(&values[2+i], nil)
	}
	values[0] = []byte("too old")
	want("after an assignment to a field that was removed", "")
}
