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
// It looks for callMarked among the callers, which is faster than GoroutineID, but
// takes longer the deeper the call is. All Marks share that function, so the ID
// decides while several are in use.
type Mark struct {
	calls      atomic.Int64 // running calls of Do; changed under allMarks.mu
	goroutines sync.Map     // the IDs of their goroutines
}

var allMarks struct {
	mu    sync.Mutex
	calls int64 // the sum of Mark.calls
}

// Do calls f, which must be a closure (see markPC), and must not call m.Do. Meanwhile,
// IsSet returns true on this goroutine, but not on those that f starts.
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
	var nearest [8]uintptr // each caller takes time; a deeper Do costs another search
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

// markPC is the return address in callMarked. That function is not inlined, so
// there is only one as long as it calls f indirectly. With profile-guided
// optimization, this holds only for closures: the compiler may add a direct call of
// a named function, which has another return address.
var markPC = func() uintptr {
	var pcs [1]uintptr
	callMarked(func() { runtime.Callers(2, pcs[:]) })
	return pcs[0]
}()
