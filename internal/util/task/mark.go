package task

// This file recognizes goroutines, for callers to which GoroutineID is too slow. It
// uses the flag of debug.SetPanicOnFault, the only goroutine-local value that the
// runtime lets a program read. The flag's own effect is that a memory fault, as in
// a truncated memory-mapped file, causes a panic instead of a fatal error.
//
// All Marks share that flag. While several are in use, the goroutine's ID decides.

import (
	"runtime/debug"
	"sync"
)

// A Mark recognizes the goroutines that are inside its method Do. The zero value is
// ready to use. All methods are safe for concurrent use.
type Mark struct {
	calls      int      // running calls of Do; guarded by allMarks.mu
	goroutines sync.Map // the IDs of their goroutines
}

var allMarks struct {
	mu    sync.Mutex
	calls int // the sum of Mark.calls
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
	before := debug.SetPanicOnFault(true)
	defer debug.SetPanicOnFault(before)
	f()
}

func (m *Mark) addCalls(n int) {
	allMarks.mu.Lock()
	defer allMarks.mu.Unlock()
	m.calls += n
	allMarks.calls += n
}

// IsSet reports whether this goroutine is inside m.Do. While m is the only Mark in
// use, it takes nanoseconds, and is also true if the program has set the flag itself.
func (m *Mark) IsSet() bool {
	hasFlag := debug.SetPanicOnFault(false)
	debug.SetPanicOnFault(hasFlag)
	if !hasFlag {
		return false
	}
	allMarks.mu.Lock()
	own, all := m.calls, allMarks.calls
	allMarks.mu.Unlock()
	switch own {
	case 0:
		return false
	case all:
		return true
	}
	id, _ := GoroutineID() // Do stores nothing without an ID
	_, isInside := m.goroutines.Load(id)
	return isInside
}
