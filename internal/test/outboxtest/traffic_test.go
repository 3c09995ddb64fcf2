package outboxtest

import (
	"testing"
	"time"

	"github.com/memberlist/memberlist"
	"github.com/memberlist/memberlist/internal/testutil/longtest"
	"github.com/memberlist/memberlist/memberlisttest"
)

// trickle writes on one member after another.
func (c *cluster) trickle(count, size int, pause time.Duration) (writes []write) {
	for i := range count {
		writes = append(writes, c.put(c.stores[i%len(c.stores)], 1, size)...)
		time.Sleep(pause)
	}
	return writes
}

// sentDuring returns the bytes that all members send during a call.
func (c *cluster) sentDuring(f func()) int64 {
	before := c.bytes.Load()
	f()
	return c.bytes.Load() - before
}

func TestSteadyWritesCostNoMoreBytes(t *testing.T) {
	cost := func(usesQueue bool) (bytes int64) {
		play(t, func(c *cluster) {
			c.setup = func(_ int, _ *memberlist.Config, s *store) { s.usesQueue = usesQueue }
			c.grow(5)
			bytes = c.sentDuring(func() { c.wantWithin(aboutASecond, c.trickle(200, small, 50*time.Millisecond), c.stores) })
		})
		return bytes
	}
	if outbox, queue := cost(false), cost(true); outbox > queue {
		t.Errorf("20 writes per second cost %d bytes, but only %d with a TransmitLimitedQueue", outbox, queue)
	}
}

func TestIdleOutboxSendsNothing(t *testing.T) {
	play(t, func(c *cluster) {
		c.grow(3)
		c.wantWithin(aboutASecond, c.put(c.stores[0], 100, small), c.stores)
		bundles, streams := c.bundles.Load(), c.stores[0].node.Stats().Streams.OutBytes
		time.Sleep(time.Minute)
		if more := c.stores[0].node.Stats().Streams.OutBytes - streams; more > 0 || c.bundles.Load() > bundles {
			t.Errorf("the writer has sent %d more bytes by stream, and all members %d more bundles", more, c.bundles.Load()-bundles)
		}
	})
}

func TestBusyWriterSharesBundles(t *testing.T) {
	play(t, func(c *cluster) {
		c.grow(2)
		var writes []write
		for range 500 {
			writes = append(writes, c.put(c.stores[0], 1, 2000)...)
			time.Sleep(time.Millisecond)
		}
		c.wantWithin(5*time.Millisecond, writes, c.stores)
		if bundles := c.bundles.Load(); bundles > 400 { // in both directions
			t.Errorf("500 messages within half a second have taken %d bundles", bundles)
		}
	})
}

func TestSmallWritesOvertakeImport(t *testing.T) {
	play(t, func(c *cluster) {
		c.grow(3)
		for _, s := range c.stores {
			c.SetLine(s.name, memberlisttest.Line{Up: 10 * memberlisttest.Mbit, Down: 10 * memberlisttest.Mbit})
		}
		imported := c.put(c.stores[0], 2000, 1000)
		time.Sleep(time.Second)
		c.wantWithin(300*time.Millisecond, c.put(c.stores[0], 1, small), c.stores)
		c.wantWithin(10*time.Second, imported, c.stores)
	})
}

func TestImportIsOverWithinSecond(t *testing.T) {
	play(t, func(c *cluster) {
		c.grow(5)
		c.wantWithin(aboutASecond, c.put(c.stores[0], longtest.Pick(5000, 50_000), small), c.stores)
		if queued := c.stores[0].node.Stats().Queued; queued["outbox"]+queued["user_broadcasts"] > 0 {
			t.Errorf("the writer's queues are %v", queued)
		}
	})
}

// The link would need 16 seconds for the message, and TCPTimeout is 10.
func TestUndeliverableMessageExpires(t *testing.T) {
	play(t, func(c *cluster) {
		c.grow(2)
		c.SetLine("m01", memberlisttest.Line{Down: memberlisttest.Mbit})
		c.put(c.stores[0], 1, 2_000_000)
		time.Sleep(35 * time.Second)
		sent := c.sentDuring(func() {
			c.wantWithin(aboutASecond, c.put(c.stores[0], 1, large), c.stores)
			time.Sleep(20 * time.Second)
		})
		if expired := c.stores[0].node.Stats().Dropped["outbox: expired"]; sent > 10*large || expired != 1 {
			t.Errorf("%d bytes were sent later, and %d messages have expired", sent, expired)
		}
	})
}

// The members delete the entries, as when those expire.
func TestAcknowledgedMessageIsNotSentAgain(t *testing.T) {
	play(t, func(c *cluster) {
		c.grow(4)
		c.wantWithin(aboutASecond, c.put(c.stores[0], 10, small), c.stores)
		for _, s := range c.stores {
			s.deleteOf("m00")
		}
		c.leave(c.stores[1])
		c.Join(c.create(4).node, "m00")
		time.Sleep(10 * time.Second)
		for _, s := range c.stores {
			if s.len() > 0 {
				t.Errorf("%s has %d entries again", s.name, s.len())
			}
		}
	})
}

func TestLoneNodeSendsNoOldMessage(t *testing.T) {
	play(t, func(c *cluster) {
		c.grow(1)
		if c.put(c.stores[0], 1, small); c.stores[0].outbox.Buffered() != small {
			t.Error("the message does not wait for a member")
		}
		time.Sleep(time.Minute)
		c.stores[0].deleteOf("m00")
		c.Join(c.create(1).node, "m00")
		time.Sleep(10 * time.Second)
		expired, isCounted := c.stores[0].node.Stats().Dropped["outbox: expired"]
		if c.stores[1].len() > 0 || expired > 0 || !isCounted {
			t.Errorf("the new member has %d entries; the first counts expired messages: %t, and has %d", c.stores[1].len(), isCounted, expired)
		}
	})
}

func TestEchoIsNotForwarded(t *testing.T) {
	play(t, func(c *cluster) {
		c.setup = func(_ int, _ *memberlist.Config, s *store) { s.forwardAll = true }
		c.grow(3)
		c.wantWithin(aboutASecond, c.put(c.stores[0], 1, large), c.stores)
		if calls := c.stores[1].calls.Load(); calls > 2 {
			t.Errorf("a member has got one message %d times", calls)
		}
	})
}

// Programs repeat messages on purpose, as to renew an entry with a TTL. Only Forward
// may ignore a recent message.
func TestNotifyMsgGetsRepeatedMessage(t *testing.T) {
	for name, test := range map[string]struct {
		size   int
		repeat func(from, to *store, msg []byte) error
	}{
		"Put":            {small, func(from, _ *store, msg []byte) error { return from.outbox.Put("", msg) }},
		"large Put":      {large, func(from, _ *store, msg []byte) error { return from.outbox.Put("", msg) }},
		"SendReliable":   {small, func(from, to *store, msg []byte) error { return from.node.SendReliable(to.node.LocalNode(), msg) }},
		"SendBestEffort": {small, func(from, to *store, msg []byte) error { return from.node.SendBestEffort(to.node.LocalNode(), msg) }},
	} {
		t.Run(name, func(t *testing.T) {
			play(t, func(c *cluster) {
				c.grow(2)
				writer, reader := c.stores[0], c.stores[1]
				writes := c.put(writer, 1, test.size)
				c.wantWithin(aboutASecond, writes, c.stores)
				reader.deleteOf(writer.name)
				if err := test.repeat(writer, reader, encode(writes[0].key, test.size)); err != nil {
					t.Fatal(err)
				}
				c.wantWithin(aboutASecond, asOfNow(writes), c.stores)
			})
		})
	}
}

func TestLoadedStateIsNotForwarded(t *testing.T) {
	play(t, func(c *cluster) {
		c.grow(2)
		for _, s := range c.stores {
			s.load(2000, small)
		}
		newcomer := c.create(2)
		c.SetLine(newcomer.name, memberlisttest.Line{Up: memberlisttest.Mbit})
		c.Join(newcomer.node, "m00")
		if waiting := newcomer.node.Stats().Queued["outbox"]; newcomer.len() != 2000 || waiting > 0 {
			t.Errorf("the new member has %d entries, and forwards %d", newcomer.len(), waiting)
		}
	})
}

// startLoading adds a member whose load lasts until finish is called. It returns
// when the relay has ended, so the member passes on only what it forwards.
func (c *cluster) startLoading() (newcomer *store, finish func()) {
	c.stores[0].load(1, small)
	loaded := make(chan struct{})
	c.setup = func(_ int, _ *memberlist.Config, s *store) { s.afterMerge = func() { <-loaded } }
	newcomer = c.create(len(c.stores))
	go newcomer.node.Join([]string{c.Addr("m00")})
	time.Sleep(5 * time.Second)
	if newcomer.merges.Load() == 0 || newcomer.node.CheckReady() == nil {
		c.t.Error("the new member is not loading the state")
	}
	return newcomer, func() { close(loaded) }
}

// The write may be from the program's node in another cluster, or from a bundle
// that has waited for a worker.
func TestOtherGoroutineForwardsDuringLoad(t *testing.T) {
	play(t, func(c *cluster) {
		c.grow(2)
		newcomer, finish := c.startLoading()
		defer finish()
		newcomer.merge(encode("other", large))
		c.wantWithin(aboutASecond, []write{{"other", time.Now()}}, c.stores)
	})
}

// A bridge joins two clusters at once. What it loads from one is new to the other.
func TestLoadOfOtherNodeIsForwarded(t *testing.T) {
	play(t, func(c *cluster) {
		c.grow(2)
		bridge, finish := c.startLoading()
		defer finish()
		ownCluster := c.stores

		c.setup = nil
		otherSeed, otherSide := c.create(3), c.create(4)
		otherSeed.load(1, small)
		otherSide.afterMerge = func() { bridge.merge(encode("other", large)) }
		c.Join(otherSide.node, otherSeed.name)
		c.wantWithin(aboutASecond, []write{{"other", time.Now()}}, ownCluster)
	})
}

// The members m00 and m01 cannot open streams to each other, so a message of one
// reaches the other only through the new member.
func TestMessageIsForwardedDuringLoad(t *testing.T) {
	play(t, func(c *cluster) {
		c.grow(2)
		c.Link("m00", "m01").Set(memberlisttest.Conditions{Refuse: 1})
		_, finish := c.startLoading()
		defer finish()
		c.wantWithin(aboutASecond, c.put(c.stores[0], 1, large), c.stores)
	})
}

// The write cannot reach m01 directly, and waits for it when m02 loads it.
func TestLoadedWriteStillSpreads(t *testing.T) {
	play(t, func(c *cluster) {
		c.grow(2)
		c.Link("m00", "m01").Set(memberlisttest.Conditions{Refuse: 1})
		writes := c.put(c.stores[0], 1, large)
		c.Join(c.create(2).node, "m00")
		c.wantWithin(aboutASecond, writes, c.stores)
	})
}

// An actor is a store whose NotifyMsg returns before the message is merged.
type actor struct{ *store }

func (a actor) NotifyMsg(msg []byte) { go a.store.NotifyMsg(msg) }

// Only the new member gets the write, and forwards it in the middle of a long load.
// That must be no reason to forward the state, too.
func TestDirectMessageIsForwardedDuringLoad(t *testing.T) {
	for name, test := range map[string]struct {
		send    func(*memberlist.Memberlist, *memberlist.Node, []byte) error
		isActor bool
	}{
		"stream":          {(*memberlist.Memberlist).SendReliable, false},
		"packet":          {(*memberlist.Memberlist).SendBestEffort, false},
		"stream to actor": {(*memberlist.Memberlist).SendReliable, true},
		"packet to actor": {(*memberlist.Memberlist).SendBestEffort, true},
	} {
		t.Run(name, func(t *testing.T) {
			play(t, func(c *cluster) {
				c.grow(3)
				for _, s := range c.stores {
					s.load(100, large)
				}
				if test.isActor {
					c.setup = func(_ int, conf *memberlist.Config, s *store) { conf.Delegate = actor{s} }
				}
				seed, newcomer := c.stores[0], c.create(3)
				release := newcomer.block()
				newcomer.afterMerge = func() {
					release()
					time.Sleep(2 * time.Second)
				}
				if err := test.send(seed.node, newcomer.node.LocalNode(), encode("direct", small)); err != nil {
					t.Fatal(err)
				}
				time.Sleep(time.Second) // until NotifyMsg is called
				go c.Join(newcomer.node, seed.name)
				c.wantWithin(aboutASecond, []write{{"direct", time.Now()}}, c.stores)
				time.Sleep(5 * time.Second)
				if calls := seed.calls.Load(); calls > 20 {
					t.Errorf("the seed has got %d messages", calls)
				}
			})
		})
	}
}

// The Delegate's own broadcasts have no bundle to fall back on. If gossip has begun
// during the import, its pace delays the event by up to 20 ms. Behind the gossip of
// the import, it would wait for about 200 ms.
func TestOwnBroadcastsComeFirst(t *testing.T) {
	play(t, func(c *cluster) {
		c.grow(2)
		writer := c.stores[0]
		imported := c.put(writer, 2000, 1000)
		writer.queue.QueueBroadcast(broadcast(encode("event", 1000)))
		c.wantWithin(50*time.Millisecond, []write{{"event", time.Now()}}, c.stores[1:])
		c.wantWithin(aboutASecond, imported, c.stores)
	})
}
