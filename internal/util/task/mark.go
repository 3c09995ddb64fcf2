package task

import (
	"runtime"
	"slices"
	"sync"
	"sync/atomic"
)

// A Mark recognizes the goroutines that are inside its method Do. The zero value is
// ready to use. All methods are safe for concurrent use.
//
// It looks for callMarked among the callers, which is much faster than GoroutineID.
// All Marks share that function, so the ID decides while several are in use.
type Mark struct {
	calls      atomic.Int64 // running calls of Do; changed under allMarks.mu
	goroutines sync.Map     // the IDs of their goroutines
}

var allMarks struct {
	mu    sync.Mutex
	calls int64 // the sum of Mark.calls
}

// Do calls f, which must not call m.Do. Meanwhile, IsSet returns true on this
// goroutine, but not on those that f starts.
func (m *Mark) Do(f func()) {
	if id, ok := GoroutineID(); ok {
		m.goroutines.Store(id, nil)
		defer m.goroutines.Delete(id)
	}
	m.addCalls(1)
	defer m.addCalls(-1)
	callMarked(f)
}

// IsSet reports whether this goroutine is inside m.Do.
func (m *Mark) IsSet() bool {
	if m.calls.Load() == 0 {
		return false
	}
	if m.othersAreInUse() {
		id, _ := GoroutineID() // Do stores nothing without an ID
		_, isInside := m.goroutines.Load(id)
		return isInside
	}
	var nearest [8]uintptr // each caller takes time, and Do is usually near
	for pcs := nearest[:]; ; pcs = make([]uintptr, 4*len(pcs)) {
		n := runtime.Callers(2, pcs)
		if found := slices.Contains(pcs[:n], markPC); found || n < len(pcs) {
			return found
		}
	}
}

func (m *Mark) addCalls(n int64) {
	allMarks.mu.Lock()
	defer allMarks.mu.Unlock()
	m.calls.Add(n)
	allMarks.calls += n
}

func (m *Mark) othersAreInUse() bool {
	allMarks.mu.Lock()
	defer allMarks.mu.Unlock()
	return allMarks.calls > m.calls.Load()
}

//go:noinline
func callMarked(f func()) { f() }

// markPC is the return address in callMarked. There is only one, because that
// function is not inlined.
var markPC = func() uintptr {
	var pcs [1]uintptr
	callMarked(func() { runtime.Callers(2, pcs[:]) })
	return pcs[0]
}()
