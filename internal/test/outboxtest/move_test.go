package outboxtest

import (
	"slices"
	"testing"
	"time"

	"github.com/memberlist/memberlist"
	"github.com/memberlist/memberlist/internal/testutil/nodetest"
	"github.com/memberlist/memberlist/internal/testutil/testbed"
)

// afterMove is the time in which a member announces a new address and does its
// repair, even with the WAN preset.
const afterMove = 5 * time.Second

// The other members take one that moves for gone, until it announces its new address.
func TestWritesDuringMoveArrive(t *testing.T) {
	for name, test := range map[string]struct {
		preset    testbed.Preset
		usesQueue bool
		moves     int
	}{
		"Outbox":            {moves: 3},
		"queue":             {usesQueue: true, moves: 1}, // see TestFlappingAddressLimitsRepairs
		"late announcement": {preset: testbed.WANPreset, moves: 3},
	} {
		t.Run(name, func(t *testing.T) {
			play(t, func(c *cluster) {
				c.preset = test.preset
				hosts := c.roam(func(s *store) { s.usesQueue = test.usesQueue })
				c.grow(3)
				for range test.moves {
					hosts.Move(c.stores[1].node)
					var writes []write
					for range 10 {
						time.Sleep(100 * time.Millisecond)
						writes = slices.Concat(writes, c.put(c.stores[0], 1, small), c.put(c.stores[1], 1, small))
					}
					c.wantWithin(afterMove, writes, c.stores)
				}
			})
		})
	}
}

func TestFlappingAddressLimitsRepairs(t *testing.T) {
	const moves = 20
	for name, test := range map[string]struct {
		usesQueue bool
		most      int64
	}{
		"Outbox": {most: moves / 4}, // a rest of 20 s follows each
		"queue":  {usesQueue: true, most: 1},
	} {
		t.Run(name, func(t *testing.T) {
			play(t, func(c *cluster) {
				hosts := c.roam(func(s *store) {
					s.usesQueue, s.afterMerge = test.usesQueue, func() { time.Sleep(time.Second) }
					s.load(1, small)
				})
				c.grow(3)
				mover := c.stores[1]
				before := mover.merges.Load()
				for range moves {
					hosts.Move(mover.node)
					time.Sleep(afterMove)
				}
				if n := mover.merges.Load() - before; n == 0 || n > test.most {
					t.Errorf("%d moves have caused %d push/pulls, want 1 to %d", moves, n, test.most)
				}
			})
		})
	}
}

// roam prepares a cluster for moves, without periodic push/pulls. Call it before grow.
func (c *cluster) roam(setup func(*store)) *nodetest.Roaming {
	hosts := new(nodetest.Roaming)
	c.setup = func(_ int, conf *memberlist.Config, s *store) {
		hosts.Install(conf)
		conf.PushPullInterval = onlyRepairs
		setup(s)
	}
	return hosts
}
