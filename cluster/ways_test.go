package cluster

// The tests of this file show what a user would lose without the mechanisms
// that only save time or traffic on the way of a change.

import (
	"bytes"
	"fmt"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/memberlist/memberlist"
	"github.com/memberlist/memberlist/internal/testutil/longtest"
	"github.com/memberlist/memberlist/memberlisttest"
)

// startWith starts further nodes with a changed configuration.
func (c *testCluster) startWith(count int, change func(*memberlist.Config)) {
	c.t.Helper()
	for range count {
		n := c.newWith(fmt.Sprint("n", len(c.nodes)), func(conf *memberlist.Config) {
			conf.EnableCompression = false
			change(conf)
		})
		c.add(n)
	}
}

func asUsual(*memberlist.Config) {}

func withSlowStreams(conf *memberlist.Config) {
	conf.Transport = slowTransport{conf.Transport.(*memberlisttest.Transport)}
}

// openTexts opens a map on some nodes, and waits until all know that.
func openTexts(nodes []*Node) (maps []*Map[string]) {
	for _, n := range nodes {
		maps = append(maps, OpenMap[string](n, "texts"))
	}
	time.Sleep(10 * time.Second)
	return maps
}

// timeToAll puts a value on the first map, and returns when all have it.
func (c *testCluster) timeToAll(maps []*Map[string], key, value string) time.Duration {
	c.t.Helper()
	if err := maps[0].Put(key, value); err != nil {
		c.t.Fatal(err)
	}
	return c.eventually(time.Minute, "all have "+key, func() bool {
		return !slices.ContainsFunc(maps, func(m *Map[string]) bool { got, _ := m.Get(key); return got != value })
	})
}

// medianTimeToAll is timeToAll for several values of a size.
func (c *testCluster) medianTimeToAll(maps []*Map[string], size int) time.Duration {
	var times []time.Duration
	for i := range 15 {
		times = append(times, c.timeToAll(maps, fmt.Sprint(i), strings.Repeat("x", size)))
		time.Sleep(300 * time.Millisecond)
	}
	slices.Sort(times)
	return times[len(times)/2]
}

// A change is gossiped at once: it waits neither for GossipInterval nor for a
// comparison.
func TestPutSpreadsInMilliseconds(t *testing.T) {
	longtest.Require(t)
	t.Parallel()
	run(t, 0, func(t *testing.T, c *testCluster) {
		c.startWith(30, asUsual)
		c.net.SetAll(memberlisttest.Conditions{Latency: 250 * time.Microsecond})
		median := c.medianTimeToAll(openTexts(c.nodes), 10)
		if median > 60*time.Millisecond { // usually 25 ms; 100 ms if the first round of gossip waits for its timer
			t.Errorf("a change reaches all of 30 members after %v", median)
		}
	})
}

// Members that do not have a map gossip its changes nevertheless.
func TestMapOfFewMembers(t *testing.T) {
	longtest.Require(t)
	t.Parallel()
	run(t, 0, func(t *testing.T, c *testCluster) {
		c.startWith(20, asUsual)
		median := c.medianTimeToAll(openTexts(c.nodes[:3]), 10)
		if median > 100*time.Millisecond {
			t.Errorf("a change reaches 3 of 20 members after %v", median)
		}
	})
}

// As gossip, a batch would take many packets, and some would miss a member.
func TestBatchOfSmallChanges(t *testing.T) {
	t.Parallel()
	for _, size := range []int{2, 3, 5} {
		run(t, size, func(t *testing.T, c *testCluster) {
			const keys = 250
			maps := openTexts(c.nodes)
			for i := range keys {
				if err := maps[0].Put(fmt.Sprint(i), "x"); err != nil {
					t.Fatal(err)
				}
			}
			time.Sleep(50 * time.Millisecond)
			for i, m := range maps {
				got := 0
				for range m.All() {
					got++
				}
				if got != keys {
					t.Errorf("n%d of %d members has %d of %d keys", i, size, got, keys)
				}
			}
		})
	}
}

// The members behind a broken branch of the tree do not wait for a comparison.
func TestLargeValueAvoidsBrokenLink(t *testing.T) {
	t.Parallel()
	run(t, 0, func(t *testing.T, c *testCluster) {
		c.startWith(8, asUsual)
		maps := openTexts(c.nodes)
		c.kill("n1") // the first receiver, whose failure is not known yet
		took := c.timeToAll(slices.Delete(maps, 1, 2), "large", strings.Repeat("x", 5000))
		if took > 500*time.Millisecond {
			t.Errorf("the others have the value after %v", took)
		}
	})
}

// A comparison during a burst would send again what is still on its way.
func TestBurstOverSlowLink(t *testing.T) {
	t.Parallel()
	run(t, 0, func(t *testing.T, c *testCluster) {
		c.startWith(4, withSlowStreams)
		maps := openTexts(c.nodes)
		const keys, size = 300, 10_000
		for i := range keys {
			if err := maps[0].Put(fmt.Sprint(i), strings.Repeat("x", size)); err != nil {
				t.Fatal(err)
			}
		}
		c.timeToAll(maps, "last", strings.Repeat("x", size))
		time.Sleep(time.Minute)
		var sent int64
		for _, n := range c.nodes {
			sent += n.link.Sent()
		}
		copies := float64(sent) / keys / size / 3
		if copies > 1.2 {
			t.Errorf("each member has received %.1f copies", copies)
		}
	})
}

// The time for which a message waits for its stream counts as part of a
// lifetime.
func TestLifetimeOverSlowLink(t *testing.T) {
	t.Parallel()
	run(t, 0, func(t *testing.T, c *testCluster) {
		c.startWith(2, withSlowStreams)
		maps := openTexts(c.nodes)
		const lifetime = 10 * time.Second
		for i := range 100 { // the link needs more than 3 seconds for them
			if err := maps[0].PutTTL(fmt.Sprint(i), strings.Repeat("x", 10_000), lifetime); err != nil {
				t.Fatal(err)
			}
		}
		time.Sleep(lifetime - time.Second)
		before := countKeys(maps[1])
		time.Sleep(2 * time.Second)
		if after := countKeys(maps[1]); before != 100 || after != 0 {
			t.Errorf("the receiver has %d values a second before their end, and %d a second after it", before, after)
		}
	})
}

// The store is too full for a tombstone of the expired value. Close must still
// make sure that the value before it stays replaced.
func TestCloseAfterValueHasExpired(t *testing.T) {
	t.Parallel()
	runWith(t, 2, Options{MaxBytes: 16 << 10}, func(t *testing.T, c *testCluster) {
		maps := openTexts(c.nodes)
		c.timeToAll(maps, "filler", strings.Repeat("x", 8<<10))
		c.timeToAll(maps, "key", "previous")
		time.Sleep(time.Minute)
		if err := maps[0].PutTTL("key", "short", time.Millisecond); err != nil { // it ends before it is gossiped
			t.Fatal(err)
		}
		time.Sleep(2 * time.Millisecond)
		if err := c.nodes[0].Close(); err != nil {
			t.Fatal(err)
		}
		if value, ok := maps[1].Get("key"); ok {
			t.Errorf("the other member has the value %q", value)
		}
	})
}

// Gossip misses a member now and then, and moves of shards would wait for it.
// So a member also tells each other one about a change of its status or tags.
func TestAllLearnOfStatusAtOnce(t *testing.T) {
	longtest.Require(t)
	t.Parallel()
	run(t, 0, func(t *testing.T, c *testCluster) {
		c.startWith(9, asUsual)
		time.Sleep(10 * time.Second)
		var longest time.Duration
		for i := range 200 {
			tags := map[string]string{"step": fmt.Sprint(i)}
			if err := c.nodes[0].SetTags(tags); err != nil {
				t.Fatal(err)
			}
			longest = max(longest, c.timeUntilListed(tags))
			time.Sleep(300 * time.Millisecond)
		}
		if longest > 100*time.Millisecond {
			t.Errorf("a member has learned of a change only after %v", longest)
		}
	})
}

// timeUntilListed returns when all nodes list a member with these tags.
func (c *testCluster) timeUntilListed(tags map[string]string) time.Duration {
	return c.eventually(time.Minute, "all list the member", func() bool {
		return !slices.ContainsFunc(c.nodes, func(n *Node) bool { return len(n.Members(Filter{Tags: tags})) == 0 })
	})
}

// narrowTransport loses the packets that have more than limit bytes.
type narrowTransport struct {
	*memberlisttest.Transport
	limit int
}

func (l narrowTransport) WriteToAddress(packet []byte, to memberlist.Address) (time.Time, error) {
	if len(packet) > l.limit {
		return time.Now(), nil
	}
	return l.Transport.WriteToAddress(packet, to)
}

// No packet exceeds UDPBufferSize, including its label and encryption. That the
// data arrives would not show this, because repeated requests take streams.
func TestPacketsFitUDPBufferSize(t *testing.T) {
	t.Parallel()
	run(t, 0, func(t *testing.T, c *testCluster) {
		const limit = 600
		small := func(conf *memberlist.Config) {
			conf.UDPBufferSize, conf.Label, conf.SecretKey = limit, "label", make([]byte, 16)
			conf.Transport = observedTransport{conf.Transport.(*memberlisttest.Transport), func(packet []byte) {
				if len(packet) > limit {
					t.Errorf("a packet has %d bytes", len(packet))
				}
			}}
		}
		c.startWith(2, small)
		for size := limit / 2; size < limit+50; size += 10 {
			name := fmt.Sprint(size)
			// The second member opens the map later, and fetches its only value.
			if err := OpenMap[string](c.nodes[0], name).Put("key", strings.Repeat("x", size)); err != nil {
				t.Fatal(err)
			}
			time.Sleep(time.Second)
			fetched := OpenMap[string](c.nodes[1], name)
			c.eventually(time.Minute, "the value of "+name+" bytes arrives", func() bool { return countKeys(fetched) == 1 })
		}
	})
}

// A network may lose all packets or all long ones, whatever UDPBufferSize says.
// Repeated requests then take streams.
func TestLostPackets(t *testing.T) {
	t.Parallel()
	for name, limits := range map[string][3]int{
		"long ones":             {600, 600, 600},
		"all":                   {0, 0, 0},
		"those of the writer":   {0, 1400, 1400},
		"those of a new member": {1400, 1400, 0},
	} {
		t.Run(name, func(t *testing.T) {
			run(t, 0, func(t *testing.T, c *testCluster) {
				lose := func(conf *memberlist.Config) {
					conf.EnableCompression = false
					conf.Transport = narrowTransport{conf.Transport.(*memberlisttest.Transport), limits[len(c.nodes)]}
				}
				c.startWith(2, lose)
				maps := openTexts(c.nodes)
				value := strings.Repeat("x", 700)
				first := c.timeToAll(maps, "before", value)
				n := c.newWith("new", lose)
				maps = append(maps, OpenMap[string](n, "texts"))
				begun := time.Now()
				if err := n.Start(t.Context()); err != nil || countKeys(maps[2]) != 1 || time.Since(begun) > 6*time.Second {
					t.Errorf("after %v, Start returns %v, and the new member has %d keys", time.Since(begun), err, countKeys(maps[2]))
				}
				second := c.timeToAll(maps, "after", value)
				if max(first, second) > 30*time.Second {
					t.Errorf("changes reach all after %v and %v", first, second)
				}
			})
		})
	}
}

// Changes are gossiped even if the application always has a broadcast that
// fills the packet.
func TestBusyApplicationLeavesRoom(t *testing.T) {
	t.Parallel()
	run(t, 0, func(t *testing.T, c *testCluster) {
		var copies atomic.Int32
		c.startWith(2, func(conf *memberlist.Config) {
			conf.Delegate, conf.Zone = busyApp{newRecorder()}, "a" // with a zone, the change does not take the direct route
			conf.Transport = observedTransport{conf.Transport.(*memberlisttest.Transport), func(packet []byte) {
				copies.Add(int32(bytes.Count(packet, []byte("the value"))))
			}}
		})
		c.timeToAll(openTexts(c.nodes), "key", "the value")
		time.Sleep(5 * time.Second)
		if n := copies.Load(); n < 4 { // a comparison sends only one
			t.Errorf("the change is in %d packets", n)
		}
	})
}

type busyApp struct{ *recorder }

func (busyApp) NotifyMsg([]byte) {}

func (busyApp) GetBroadcasts(overhead, limit int) [][]byte {
	return [][]byte{make([]byte, limit-overhead)}
}

// If the node does not gossip, all changes take the tree.
func TestChangesWithoutGossipRounds(t *testing.T) {
	t.Parallel()
	for name, disable := range map[string]func(*memberlist.Config){
		"GossipInterval": func(conf *memberlist.Config) { conf.GossipInterval = 0 },
		"GossipNodes":    func(conf *memberlist.Config) { conf.GossipNodes = 0 },
	} {
		t.Run(name, func(t *testing.T) {
			run(t, 0, func(t *testing.T, c *testCluster) {
				c.startWith(5, disable)
				if median := c.medianTimeToAll(openTexts(c.nodes), 10); median > 100*time.Millisecond {
					t.Errorf("a change reaches all after %v", median)
				}
			})
		})
	}
}

func countKeys[T any](m *Map[T]) (n int) {
	for range m.All() {
		n++
	}
	return n
}
