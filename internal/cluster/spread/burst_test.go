package spread

import (
	"strings"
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

func TestBurstCollectsChangesOnlyUnderLoad(t *testing.T) {
	const ms = time.Millisecond
	for _, c := range []struct {
		name         string
		size         int
		gap, maxWait time.Duration
		backlog      int64
		maxPortions  int // in the last second
	}{
		{name: "short", size: 100, gap: 10 * ms, maxPortions: 100},
		{name: "long", size: 20_000, gap: 10 * ms, maxPortions: 100},
		{name: "behind a message in flight", size: 2000, gap: 10 * ms, backlog: 8000, maxPortions: 100},
		{name: "many long ones", size: 2000, gap: ms, maxWait: 4 * ms, maxPortions: 250},
		{name: "many short ones", size: 100, gap: 5 * ms, maxWait: 20 * ms, maxPortions: 50},
		{name: "on a busy link", size: 2000, gap: 10 * ms, backlog: 1 << 20, maxWait: 270 * ms, maxPortions: 4},
	} {
		var b Burst
		var portions int
		var maxWait time.Duration
		for now := time.Second; now < 3*time.Second; now += ms {
			if now%c.gap == 0 {
				b.Add(now, Item{Entry: &entries.Entry{Value: strings.Repeat("v", c.size), Written: now}})
			}
			if now < b.Next() {
				continue
			}
			if portion := b.Take(now, c.backlog); len(portion) > 0 && now >= 2*time.Second {
				portions, maxWait = portions+1, max(maxWait, now-portion[0].Items[0].Entry.Written)
			}
		}
		if portions == 0 || portions > c.maxPortions || maxWait > c.maxWait {
			t.Errorf("%s: %d portions in a second, and a change waits %v", c.name, portions, maxWait)
		}
	}
}
