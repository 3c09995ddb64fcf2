package outboxtest

import (
	"slices"
	"testing"
	"time"

	"github.com/memberlist/memberlist"
	"github.com/memberlist/memberlist/internal/testutil/longtest"
	"github.com/memberlist/memberlist/memberlisttest"
)

func TestWritesArriveAfterOutage(t *testing.T) {
	for _, length := range []time.Duration{150 * time.Millisecond, 1500 * time.Millisecond} {
		play(t, func(c *cluster) {
			c.grow(6) // the shortcuts alone would only connect pairs
			c.Partition([]string{"m00"})
			writes := slices.Concat(c.put(c.stores[0], 1, small), c.put(c.stores[0], 1, large), c.put(c.stores[4], 1, small))
			time.Sleep(length / 2)
			for _, s := range c.without(c.stores[0]) {
				c.Break("m00", s.name)
			}
			time.Sleep(length / 2)
			c.Heal()
			c.wantWithin(aboutASecond, asOfNow(writes), c.stores)
		})
	}
}

func TestRefusedBundleIsRetried(t *testing.T) {
	play(t, func(c *cluster) {
		c.grow(2)
		c.Link("m00", "m01").Set(memberlisttest.Conditions{Refuse: 1})
		writes := c.put(c.stores[0], 1, large)
		time.Sleep(time.Second)
		c.SetAll(lan)
		c.wantWithin(aboutASecond, asOfNow(writes), c.stores)
	})
}

func TestOneMemberHoldsUpNobody(t *testing.T) {
	for name, fault := range map[string]func(*cluster, *store){
		"lost":    func(c *cluster, s *store) { c.Partition([]string{s.name}) },
		"stalled": func(c *cluster, s *store) { c.Pause(s.name) },
		"slow":    func(c *cluster, s *store) { c.t.Cleanup(s.block()) },
	} {
		t.Run(name, func(t *testing.T) {
			play(t, func(c *cluster) {
				c.grow(8)
				fault(c, c.stores[3])
				var writes []write
				for _, s := range c.without(c.stores[3]) {
					writes = append(writes, c.put(s, 1, large)...)
				}
				c.wantWithin(aboutASecond, writes, c.without(c.stores[3]))
			})
		})
	}
}

// Both receivers of m00 are lost.
func TestSuspectsDoNotCount(t *testing.T) {
	play(t, func(c *cluster) {
		c.setup = func(_ int, conf *memberlist.Config, _ *store) { conf.SuspicionMult = 60 }
		c.grow(8)
		c.Partition([]string{"m01"}, []string{"m03"})
		time.Sleep(15 * time.Second)
		if states := c.stores[0].node.Stats().Members; states[memberlist.StateSuspect] != 2 {
			t.Fatalf("the members are %v, want two suspects", states)
		}
		writes := c.put(c.stores[0], 1, large)
		c.wantWithin(aboutASecond, writes, c.without(c.stores[1], c.stores[3]))
		c.Heal()
		c.wantWithin(aboutASecond, asOfNow(writes), c.stores)
	})
}

// Neither of the first receivers of m00 forwards large messages.
func TestOnlyForwardersCount(t *testing.T) {
	for name, change := range map[string]func(*cluster, *memberlist.Config, *store){
		"Stateless":   func(_ *cluster, conf *memberlist.Config, s *store) { conf.Stateless, s.isGateway = true, true },
		"no Delegate": func(_ *cluster, conf *memberlist.Config, _ *store) { conf.Delegate = nil },
		"no Outbox":   func(_ *cluster, _ *memberlist.Config, s *store) { s.usesQueue = true },
		"plain":       func(c *cluster, _ *memberlist.Config, s *store) { s.usesQueue = true; c.isPlain.Store(s.name, true) },
	} {
		t.Run(name, func(t *testing.T) {
			play(t, func(c *cluster) {
				c.setup = func(i int, conf *memberlist.Config, s *store) {
					if i == 1 || i == 3 {
						change(c, conf, s)
					}
				}
				c.grow(8)
				readers := c.without(c.stores[1], c.stores[3])
				if name == "no Outbox" {
					readers = c.stores
				}
				c.wantWithin(aboutASecond, c.put(c.stores[0], 1, large), readers)
			})
		})
	}
}

// The gateways m03 and m04 are the other source of m02, and the shortcut of m00.
func TestLateMemberDoesNotCount(t *testing.T) {
	play(t, func(c *cluster) {
		c.setup = func(i int, conf *memberlist.Config, s *store) { conf.Stateless, s.isGateway = i > 2, i > 2 }
		c.grow(5)
		defer c.stores[1].block()()
		c.wantWithin(aboutASecond, append(c.put(c.stores[0], 500, small), c.put(c.stores[0], 1, large)...), c.stores[2:3])
	})
}

// The sources of m03 are also those of the blocked m00.
func TestBlockedMemberFillsNoOutbox(t *testing.T) {
	longtest.Require(t)
	play(t, func(c *cluster) {
		c.grow(5)
		defer c.stores[0].block()()
		var writes []write
		for range 80 {
			writes = append(writes, c.put(c.stores[1], 1, 1<<20)...)
			time.Sleep(100 * time.Millisecond)
		}
		c.wantWithin(aboutASecond, writes, c.stores[1:])
	})
}

// twoZones selects the members whose number is even, or those whose number is odd.
// Only m00 and m01 prefer a member of the other zone: each other.
type twoZones int

func (z twoZones) SelectNodes(nodes []*memberlist.NodeState) (selected []*memberlist.NodeState, preferred *memberlist.NodeState) {
	for _, n := range nodes {
		switch number := twoZones(n.Name[2] - '0'); {
		case number%2 == z%2:
			selected = append(selected, n)
		case number+z == 1:
			preferred = n
		}
	}
	return selected, preferred
}

func TestMessagesCrossZones(t *testing.T) {
	play(t, func(c *cluster) {
		c.setup = func(i int, conf *memberlist.Config, _ *store) { conf.NodeSelection = twoZones(i) }
		c.grow(6)
		c.wantWithin(aboutASecond, append(c.put(c.stores[2], 1, large), c.put(c.stores[5], 1, large)...), c.stores)
	})
}

// The first burst comes before the writer knows that they cannot read bundles.
func TestPlainMembersGetBursts(t *testing.T) {
	play(t, func(c *cluster) {
		c.setup = func(i int, _ *memberlist.Config, s *store) {
			if i > 0 {
				s.usesQueue = true
				c.isPlain.Store(s.name, true)
			}
		}
		c.grow(5)
		for range 2 {
			c.wantWithin(3*time.Second, c.put(c.stores[0], 500, small), c.stores)
		}
	})
}

// callsOfPlain returns the calls of NotifyMsg on the plain members of a cluster in
// which only m00 writes and forwards.
func callsOfPlain(t *testing.T, size int, write func(*cluster)) (calls []int64) {
	play(t, func(c *cluster) {
		c.setup = func(i int, _ *memberlist.Config, s *store) {
			if i > 0 {
				s.usesQueue, s.isGateway = true, true
				c.isPlain.Store(s.name, true)
			}
		}
		c.grow(size)
		write(c)
		time.Sleep(3 * time.Second)
		for _, s := range c.stores[1:] {
			calls = append(calls, s.calls.Load())
		}
	})
	return calls
}

// Among five, a queue sends each broadcast four times.
func TestPlainMembersGetAllTransmissions(t *testing.T) {
	const writes = 500
	calls := callsOfPlain(t, 5, func(c *cluster) { c.put(c.stores[0], writes, small) })
	if sum := calls[0] + calls[1] + calls[2] + calls[3]; sum < 4*writes {
		t.Errorf("the members have got %v messages, want %d in all", calls, 4*writes)
	}
}

// Gossip reaches only four of the eight. But the first upgraded member of a large
// cluster must not send each write to all.
func TestPlainMembersInARowGetEachWrite(t *testing.T) {
	const writes = 20
	calls := callsOfPlain(t, 9, func(c *cluster) {
		for range writes {
			c.put(c.stores[0], 1, small)
			time.Sleep(time.Second)
		}
	})
	if slices.Min(calls[:4]) < writes || calls[7] >= writes {
		t.Errorf("of %d writes, the members have got %v", writes, calls)
	}
}

func TestUpgradeAndRollback(t *testing.T) {
	play(t, func(c *cluster) {
		c.setup = func(_ int, _ *memberlist.Config, s *store) { _, s.usesQueue = c.isPlain.Load(s.name) }
		restart := func() {
			c.Stop("m01")
			c.Join(c.create(1).node, "m00")
			time.Sleep(100 * time.Millisecond)
		}
		c.isPlain.Store("m01", true)
		c.grow(2)
		c.wantWithin(aboutASecond, c.put(c.stores[0], 1, small), c.stores)

		c.isPlain.Delete("m01")
		restart()
		c.wantWithin(100*time.Millisecond, c.put(c.stores[0], 1, large), c.stores)

		c.isPlain.Store("m01", true) // conn.Write now fails the test for each bundle
		restart()
		c.put(c.stores[0], 1, large)
		c.wantWithin(aboutASecond, c.put(c.stores[0], 200, small), c.stores)
	})
}

// As when members start together, m02 joins just after the write has been
// acknowledged, through a member that cannot give it the write.
func TestFirstWritesReachLaterReceivers(t *testing.T) {
	play(t, func(c *cluster) {
		c.setup = func(i int, conf *memberlist.Config, s *store) { conf.Stateless, s.isGateway = i == 1, i == 1 }
		writer, gateway, later := c.create(0), c.create(1), c.create(2)
		writes := c.put(writer, 1, large)
		c.Join(writer.node, gateway.name)
		time.Sleep(20 * time.Millisecond)
		c.Join(later.node, gateway.name)
		c.wantWithin(aboutASecond, writes, []*store{later})
		if later.calls.Load() == 0 {
			t.Error("only a push/pull has brought the write")
		}
	})
}
