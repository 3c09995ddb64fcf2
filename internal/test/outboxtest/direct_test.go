package outboxtest

import (
	"fmt"
	"testing"
	"time"

	"github.com/memberlist/memberlist"
	"github.com/memberlist/memberlist/internal/testutil/longtest"
	"github.com/memberlist/memberlist/memberlisttest"
)

// stream writes new keys on a member, with a pause after each.
func (c *cluster) stream(s *store, count, size int, pause time.Duration) (writes []write) {
	for range count {
		writes = append(writes, c.put(s, 1, size)...)
		time.Sleep(pause)
	}
	return writes
}

// slowerThan returns how many writes have taken longer than a limit to reach all members.
func (c *cluster) slowerThan(limit time.Duration, writes []write) (slow int) {
	c.t.Helper()
	c.wantWithin(5*time.Second, writes, c.stores)
	for _, w := range writes {
		for _, s := range c.stores {
			if e, _ := s.get(w.key); e.gotAt.Sub(w.at) > limit {
				slow++
				break
			}
		}
	}
	return slow
}

// packetsDuring returns the packets that members send during f, and their bytes.
func packetsDuring(members []*store, f func()) (packets, bytes int64) {
	add := func(sign int64) {
		for _, s := range members {
			stats := s.node.Stats().Packets
			packets, bytes = packets+sign*int64(stats.Out), bytes+sign*int64(stats.OutBytes)
		}
	}
	add(-1)
	f()
	add(1)
	return packets, bytes
}

func TestWritesTakeOneHop(t *testing.T) {
	play(t, func(c *cluster) {
		c.grow(9)
		const count = 200
		packets, _ := packetsDuring(c.stores, func() {
			c.wantWithin(lan.Latency, c.stream(c.stores[0], count, small, 5*time.Millisecond), c.stores)
		})
		if packets > count*8+50 {
			t.Errorf("%d writes for 8 members have taken %d packets", count, packets)
		}
	})
}

func TestHotKeyIsLeftToGossip(t *testing.T) {
	play(t, func(c *cluster) {
		c.grow(3)
		const count = 1000
		var last write
		for i := range count {
			last = write{fmt.Sprint("version", i), time.Now()}
			if err := c.stores[0].outbox.Put("hot", encode(last.key, small)); err != nil {
				t.Fatal(err)
			}
			time.Sleep(time.Millisecond)
		}
		c.wantWithin(100*time.Millisecond, []write{last}, c.stores[1:])
		if calls := c.stores[1].calls.Load(); calls > count/2 {
			t.Errorf("%d writes of one key within a second have caused %d calls of NotifyMsg", count, calls)
		}
	})
}

func TestStatelessWriterTakesOneHop(t *testing.T) {
	play(t, func(c *cluster) {
		c.setup = func(i int, conf *memberlist.Config, s *store) { conf.Stateless, s.isGateway = i >= 3, i >= 3 }
		c.grow(6)
		c.wantWithin(lan.Latency, c.stream(c.stores[4], 100, small, 5*time.Millisecond), c.stores[:3])
	})
}

func TestManyCopiesAreLeftToGossip(t *testing.T) {
	play(t, func(c *cluster) {
		c.grow(20)
		const size = 1200
		_, bytes := packetsDuring(c.stores[:1], func() { c.wantWithin(100*time.Millisecond, c.put(c.stores[0], 1, size), c.stores) })
		if bytes > 10*size {
			t.Errorf("the writer has put %d bytes on its link for a write of %d", bytes, size)
		}
	})
}

func TestBroadcastRateLimitsBothRoutes(t *testing.T) {
	const rate, seconds = 100_000, 5
	play(t, func(c *cluster) {
		c.setup = func(_ int, conf *memberlist.Config, _ *store) { conf.BroadcastRate = rate }
		c.grow(7)
		writer := c.stores[0]
		for range 5000 { // gossip alone would use the whole rate
			writer.queue.QueueBroadcast(broadcast(encode("queued", 400)))
		}
		for _, pause := range []time.Duration{40 * time.Millisecond, 5 * time.Millisecond} { // the route takes all, and a part
			_, bytes := packetsDuring(c.stores[:1], func() { c.stream(writer, int(seconds*time.Second/pause), 400, pause) })
			if bytes > rate*seconds*11/10 || bytes < rate*seconds*8/10 {
				t.Errorf("with a write in %v, the writer sends %d bytes per second, want about %d", pause, bytes/seconds, rate)
			}
		}
	})
}

func TestBusyWriterSharesPackets(t *testing.T) {
	play(t, func(c *cluster) {
		c.grow(9)
		packets, _ := packetsDuring(c.stores[:1], func() {
			c.wantWithin(5*time.Millisecond, c.stream(c.stores[0], 1000, 20, 500*time.Microsecond), c.stores)
		})
		if packets > 2500 {
			t.Errorf("1,000 writes for 8 members within half a second have taken %d packets", packets)
		}
	})
}

func TestImportIsLeftToBundles(t *testing.T) {
	play(t, func(c *cluster) {
		c.setup = func(_ int, conf *memberlist.Config, _ *store) { conf.HandoffQueueDepth = 1000 }
		c.grow(3)
		slow := c.stores[1]
		release := slow.block()
		writes := c.put(c.stores[0], 3000, 20)
		time.Sleep(time.Second)
		release()
		c.wantWithin(aboutASecond, asOfNow(writes), c.stores)
		if dropped := slow.node.Stats().Dropped["messages: queue full"]; dropped > 0 {
			t.Errorf("the slow member has dropped %d messages", dropped)
		}
	})
}

func TestGossipReturnsAfterLoss(t *testing.T) {
	play(t, func(c *cluster) {
		c.grow(5)
		path := c.Link("m00", "m02")
		path.Set(memberlisttest.Conditions{Latency: lan.Latency, NoUDP: true})
		time.Sleep(10 * time.Second) // two rounds of probes
		if slow := c.slowerThan(50*time.Millisecond, c.stream(c.stores[0], 20, small, time.Second)); slow > 2 {
			t.Errorf("%d of 20 writes have waited for a bundle", slow)
		}
		path.Set(lan)
		time.Sleep(3 * time.Minute)
		c.wantWithin(lan.Latency, c.stream(c.stores[0], 50, small, 5*time.Millisecond), c.stores)
	})
}

// The copies for all members need a little more than the writer's link has.
func TestGossipReturnsOnSlowLink(t *testing.T) {
	longtest.Require(t)
	play(t, func(c *cluster) {
		c.grow(16)
		time.Sleep(20 * time.Second) // a round of probes
		c.SetLine("m00", memberlisttest.Line{Up: memberlisttest.Mbit, Down: memberlisttest.Mbit, Queue: 2 * time.Second})
		writes := c.stream(c.stores[0], 400, 365, 50*time.Millisecond)
		if slow := c.slowerThan(300*time.Millisecond, writes); slow > len(writes)/20 {
			t.Errorf("%d of %d writes have waited in the queue of the link", slow, len(writes))
		}
	})
}

func TestLargeZonesKeepGossip(t *testing.T) {
	play(t, func(c *cluster) {
		c.setup = func(i int, conf *memberlist.Config, _ *store) { conf.Zone = []string{"east", "west"}[min(1, i/2)] }
		c.grow(14)
		const count = 20
		packets, _ := packetsDuring(c.stores[:1], func() {
			c.wantWithin(aboutASecond, c.stream(c.stores[0], count, small, 200*time.Millisecond), c.stores)
		})
		if packets >= count*12 {
			t.Errorf("for %d writes, the writer has sent %d packets, as if to each of the 12 members in the other zone", count, packets)
		}
	})
}
