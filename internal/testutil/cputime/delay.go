package cputime

import "time"

// WatchDelay measures how busy the computer is: it runs a ticker until end is
// called, and end returns the longest delay of a tick.
func WatchDelay() (end func() time.Duration) {
	const interval = 10 * time.Millisecond
	stop, result := make(chan struct{}), make(chan time.Duration)
	go func() {
		tick := time.NewTicker(interval)
		defer tick.Stop()
		longest := time.Duration(0)
		for last := time.Now(); ; {
			select {
			case <-tick.C:
				longest = max(longest, time.Since(last)-interval)
				last = time.Now()
			case <-stop:
				result <- max(longest, time.Since(last)-interval)
				return
			}
		}
	}()
	return func() time.Duration { close(stop); return <-result }
}
