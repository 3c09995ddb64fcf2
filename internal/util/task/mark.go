package task

import (
	"runtime/debug"
	"sync"
	"sync/atomic"
)

// A Mark recognizes the goroutines that are inside its method Do. The zero value is
// ready to use. All methods are safe for concurrent use.
//
// GoroutineID and runtime.Callers take microseconds. So Do also sets the flag of
// debug.SetPanicOnFault, the only goroutine-local value that a program can read.
// The flag's own effect is that a memory fault, as in a truncated memory-mapped
// file, causes a panic instead of a fatal error.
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
	before := debug.SetPanicOnFault(true)
	defer debug.SetPanicOnFault(before)
	f()
}

// IsSet reports whether this goroutine is inside m.Do. While another goroutine is,
// it may also return true if the program has set the flag itself.
func (m *Mark) IsSet() bool {
	if m.calls.Load() == 0 {
		return false
	}
	if hasFlag() && !m.sharesFlag() {
		return true
	}
	id, _ := GoroutineID() // Do stores nothing without an ID
	_, isInside := m.goroutines.Load(id)
	return isInside
}

func (m *Mark) addCalls(n int64) {
	allMarks.mu.Lock()
	defer allMarks.mu.Unlock()
	m.calls.Add(n)
	allMarks.calls += n
}

// sharesFlag reports whether another Mark is in use.
func (m *Mark) sharesFlag() bool {
	allMarks.mu.Lock()
	defer allMarks.mu.Unlock()
	return allMarks.calls > m.calls.Load()
}

func hasFlag() bool {
	isSet := debug.SetPanicOnFault(false)
	debug.SetPanicOnFault(isSet)
	return isSet
}
