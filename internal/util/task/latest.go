package task

import (
	"sync"
	"time"
)

// Latest is the latest of the times that it was told. It is safe for concurrent
// use.
type Latest struct {
	mu sync.Mutex
	at time.Time
}

// Note records a time, unless a later one is known.
func (l *Latest) Note(at time.Time) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if at.After(l.at) {
		l.at = at
	}
}

// Time returns the latest time, or the zero time before the first.
func (l *Latest) Time() time.Time {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.at
}
