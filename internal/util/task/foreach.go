package task

import "sync"

// ForEach calls f for each item in a goroutine of its own, for at most limit
// items at once. It returns when all calls have returned.
func ForEach[T any](items []T, limit int, f func(i int, item T)) {
	slots := make(chan struct{}, limit)
	var calls sync.WaitGroup
	for i, item := range items {
		slots <- struct{}{}
		calls.Go(func() {
			defer func() { <-slots }()
			f(i, item)
		})
	}
	calls.Wait()
}
