package conformance

import (
	"testing"
	"time"

	. "github.com/memberlist/memberlist"
	"github.com/memberlist/memberlist/internal/core/gossip"
	"github.com/memberlist/memberlist/internal/core/swim"
	"github.com/memberlist/memberlist/internal/core/wire"
	. "github.com/memberlist/memberlist/internal/testutil/nodetest"
	"go.uber.org/goleak"
)

// TestMain fails the tests when one of them leaves a goroutine behind.
func TestMain(m *testing.M) {
	goleak.VerifyTestMain(m)
}

// takeBroadcasts returns the next membership broadcasts of m, up to a total of
// limit bytes. Each broadcast counts with its length plus overhead.
func takeBroadcasts(m *Memberlist, overhead, limit int) (queued [][]byte) {
	r := gossip.ListRoom(overhead, limit)
	Engine(m).Step(func(c *swim.Machine, _ time.Time) { queued = c.TakeBroadcasts(&r) })
	return queued
}

// keysOf returns the keys in a Keyring, the primary key first.
func keysOf(ring *Keyring) (keys []*wire.Key) {
	if ring == nil {
		return nil
	}
	for _, raw := range ring.GetKeys() {
		key, err := wire.NewKey(raw)
		if err != nil {
			panic(err)
		}
		keys = append(keys, key)
	}
	return keys
}

// primaryKey returns the primary key of a Keyring, or nil if it has no keys.
func primaryKey(ring *Keyring) *wire.Key {
	if keys := keysOf(ring); len(keys) > 0 {
		return keys[0]
	}
	return nil
}
