package spread

import (
	"testing"
	"time"

	"github.com/memberlist/memberlist/internal/cluster/entries"
	"github.com/memberlist/memberlist/internal/util/tokens"
)

// Gossip passes a member that hangs, and the tree waits a moment for it. So one batch
// must not keep a steady writer on the tree, unless it exceeds gossipRate.
func TestWriterAfterBatch(t *testing.T) {
	const maxBroadcast = 900
	item := Item{Entry: &entries.Entry{Key: "key", Value: "value"}}
	for _, c := range []struct {
		pause   time.Duration // between two changes
		gossips bool
	}{
		{burstInterval, true},
		{tokens.Cost(item.Length(), gossipRate) / 2, false},
	} {
		var g Gossip
		for g.Admit(0, item, maxBroadcast) { // until the batch takes the tree
		}
		for now := c.pause; now < time.Second; now += c.pause {
			if got := g.Admit(now, item, maxBroadcast); got != c.gossips && now >= 2*burstInterval {
				t.Fatalf("with a change every %v, Admit is %v at %v after the batch", c.pause, got, now)
			}
		}
	}
}
