package cluster

import (
	"context"
	"sync/atomic"
	"testing"
	"time"
)

// The voters cannot store the clock of the epochs then.
func TestLeaseOutlastsHangingDisks(t *testing.T) {
	t.Parallel()
	withCounters(t, func(t *testing.T, c *counterCluster) {
		var ends atomic.Int32
		c.start(threeVoters, onDisk, func(m *counter) {
			m.work = func(ctx context.Context, shard Shard) {
				m.serve(ctx, shard)
				ends.Add(1)
			}
		})
		c.wantTotal(c.members["a"], 1, 1)
		before, repaired := ends.Load(), make(chan struct{})
		for _, m := range c.members {
			m.files.Before(func(string, string) error { <-repaired; return nil })
		}
		time.Sleep(2 * time.Minute)
		if ends.Load() != before {
			t.Error("the shard has lost its lease")
		}
		for _, m := range c.members {
			if err := m.SaveError(); err == nil || len(m.Memberlist().Problems()) == 0 {
				t.Errorf("%s does not report its disk: %v", m.name, err)
			}
		}
		close(repaired)
		time.Sleep(time.Second)
		c.wantTotal(c.members["a"], 1, 2)
	})
}
