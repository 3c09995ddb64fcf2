package engine

// Unlocked calls f without the lock, which the caller holds. At the end of a
// callback, f acts as a goroutine that gets the lock next.
func (e *Engine) Unlocked(f func()) {
	e.mu.Unlock()
	defer e.mu.Lock()
	f()
}
