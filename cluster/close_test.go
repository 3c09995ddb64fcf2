package cluster

import (
	"errors"
	"testing"
	"time"
)

// A signal handler and the function main may both call Close. Either can decide the
// exit status.
func TestEachCloseReportsLostWrite(t *testing.T) {
	t.Parallel()
	run(t, 2, func(t *testing.T, c *testCluster) {
		maps := openMaps(c.nodes)
		time.Sleep(2 * time.Second)
		c.net.Partition([]string{"n1"})
		c.put(maps[1], "tea", 250)
		results := make(chan error, 3)
		for range 2 {
			go func() { results <- c.nodes[1].Close() }()
		}
		time.Sleep(time.Minute)
		results <- c.nodes[1].Close()
		for range cap(results) {
			if err := <-results; !errors.Is(err, ErrNotConfirmed) {
				t.Errorf("Close returns %v, want ErrNotConfirmed", err)
			}
		}
	})
}

// The leave that ForceRemove causes looks like a move, but its caller knows better. The
// node may learn of the leave or of the removal first, so the test is repeated.
func TestRemoverDoesNotWaitForListedMember(t *testing.T) {
	t.Parallel()
	for range 15 {
		run(t, 2, func(t *testing.T, c *testCluster) {
			maps := openMaps(c.nodes)
			time.Sleep(2 * time.Second)
			c.net.Partition([]string{"n1"})
			if err := c.nodes[0].Memberlist().ForceRemove("n1"); err != nil {
				t.Fatal(err)
			}
			begun := time.Now()
			c.put(maps[0], "tea", 250)
			if err := c.nodes[0].Sync(t.Context()); err != nil || time.Since(begun) > time.Second {
				t.Errorf("Sync returns %v after %v", err, time.Since(begun))
			}
		})
	}
}
