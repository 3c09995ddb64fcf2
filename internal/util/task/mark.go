package task

import (
	"runtime"
	"slices"
)

// Mark calls f. Meanwhile, IsMarked returns true on this goroutine.
//
//go:noinline
func Mark(f func()) { f() }

// markPC is the return address in Mark. There is only one, because Mark is not
// inlined.
var markPC = func() uintptr {
	var pcs [1]uintptr
	Mark(func() { runtime.Callers(2, pcs[:]) })
	return pcs[0]
}()

// IsMarked reports whether Mark is among its callers. It begins with the nearest
// ones, so near Mark it is several times faster than GoroutineID, which formats
// the whole stack.
func IsMarked() bool {
	var nearest [10]uintptr
	for pcs := nearest[:]; ; pcs = make([]uintptr, 4*len(pcs)) {
		n := runtime.Callers(2, pcs)
		if found := slices.Contains(pcs[:n], markPC); found || n < len(pcs) {
			return found
		}
	}
}
