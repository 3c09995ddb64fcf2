package compare

import (
	"os"
	"sync"
	"testing"
	"time"
)

// pause waits between two polls.
func pause() { time.Sleep(10 * time.Millisecond) }

// skipWithRaceDetector skips a test under the race detector, because
// hashicorp/memberlist modifies members while the application reads them.
func skipWithRaceDetector(t *testing.T) {
	t.Helper()
	if raceDetector {
		t.Skip("hashicorp/memberlist has data races")
	}
}

// concurrency is the number of clusters that are tested at the same time. More
// clusters could overload a slow machine and so cause false suspicions.
const concurrency = 4

// TestMixedClusters tests clusters with nodes of both libraries. Each cluster
// has another combination of settings. By default, the combinations contain
// each value of each setting. If the environment variable COMPARE is "all",
// they contain each possible pair of values of two settings.
func TestMixedClusters(t *testing.T) {
	skipWithRaceDetector(t)
	allPairs, allValues := matrix()
	combinations := allValues
	if os.Getenv("COMPARE") == "all" {
		combinations = allPairs
	}
	var workers sync.WaitGroup
	next := make(chan int)
	for range concurrency {
		workers.Go(func() {
			for i := range next {
				t.Run(combinations[i].String(), func(t *testing.T) { combinations[i].run(t, i) })
			}
		})
	}
	for i := range combinations {
		next <- i
	}
	close(next)
	workers.Wait()
}
