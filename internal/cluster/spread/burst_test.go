package spread

import (
	"testing"
	"time"

	"github.com/memberlist/memberlist/internal/cluster/entries"
)

// A burst that went on would fill the queues of the link, which then drops the
// answers of comparisons.
func TestBurstWaitsForFullBacklog(t *testing.T) {
	const full = 8<<20 + 1
	var b Burst
	b.Add(0, Item{Entry: &entries.Entry{Key: "key", Value: "value"}})
	for b.Next() < time.Minute {
		if now := b.Next(); len(b.Take(now, full)) > 0 {
			t.Fatalf("a portion is sent at %v, although %d bytes wait", now, full)
		}
	}
	if len(b.Take(b.Next(), full-1)) != 1 {
		t.Error("no portion is sent although the link has room again")
	}
}
