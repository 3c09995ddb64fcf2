package task

// This file marks a goroutine, for callers to which GoroutineID is too slow. The
// mark is the flag of debug.SetPanicOnFault, the only goroutine-local value that
// the runtime lets a program read. Its own effect is that a memory fault, as in a
// truncated memory-mapped file, causes a panic instead of a fatal error.

import "runtime/debug"

// Mark calls f. Meanwhile, IsMarked returns true on this goroutine, but not on
// those that f starts.
func Mark(f func()) {
	before := debug.SetPanicOnFault(true)
	defer debug.SetPanicOnFault(before)
	f()
}

// IsMarked reports whether this goroutine is inside Mark, or has set the flag
// itself. It takes nanoseconds.
func IsMarked() bool {
	isSet := debug.SetPanicOnFault(false)
	debug.SetPanicOnFault(isSet)
	return isSet
}
