// Package task runs functions that must end when a node shuts down. It has
// groups of goroutines, and calls with a timeout for functions that may block.
// It also has values that goroutines share, such as quotas for memory.
package task

import "sync"

// Group is a set of functions that are running. After Close no further function
// starts, and Wait waits for those that are still running. All methods are safe
// for concurrent use.
type Group struct {
	closed chan struct{} // closed by Close
	idle   chan struct{} // closed when the last function has returned after Close

	mu     sync.Mutex // guards the following fields; no other lock is taken while it is held
	ended  bool       // Close was called
	active int        // number of functions that are running
}

// NewGroup returns a group without functions.
func NewGroup() *Group {
	return &Group{closed: make(chan struct{}), idle: make(chan struct{})}
}

// Closed returns a channel that is closed by Close.
func (g *Group) Closed() <-chan struct{} { return g.closed }

// Do calls f, unless the group is closed. It reports whether it has called f.
func (g *Group) Do(f func()) bool {
	if !g.enter() {
		return false
	}
	defer g.leave()
	f()
	return true
}

// Go calls f on a new goroutine, unless the group is closed. It reports whether
// it has started the goroutine.
func (g *Group) Go(f func()) bool {
	if !g.enter() {
		return false
	}
	go func() {
		defer g.leave()
		f()
	}()
	return true
}

// enter counts a function that is about to run. It returns false if the group
// is closed.
func (g *Group) enter() bool {
	g.mu.Lock()
	defer g.mu.Unlock()
	if g.ended {
		return false
	}
	g.active++
	return true
}

// leave is called when a function has returned.
func (g *Group) leave() {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.active--
	if g.active == 0 && g.ended {
		close(g.idle)
	}
}

// Active returns the number of functions that are running.
func (g *Group) Active() int {
	g.mu.Lock()
	defer g.mu.Unlock()
	return g.active
}

// Close prevents further functions from starting. It returns false if the group
// was closed before.
func (g *Group) Close() bool {
	g.mu.Lock()
	defer g.mu.Unlock()
	if g.ended {
		return false
	}
	g.ended = true
	close(g.closed)
	if g.active == 0 {
		close(g.idle)
	}
	return true
}

// Wait returns when the group is closed and all its functions have returned, or
// when done is closed.
func (g *Group) Wait(done <-chan struct{}) {
	select {
	case <-g.idle:
	case <-done:
	}
}

// IsClosed reports whether Close was called.
func (g *Group) IsClosed() bool {
	select {
	case <-g.Closed():
		return true
	default:
		return false
	}
}
