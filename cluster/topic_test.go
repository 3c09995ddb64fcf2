package cluster

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/memberlist/memberlist"
	"github.com/memberlist/memberlist/internal/testutil/longtest"
	"github.com/memberlist/memberlist/memberlisttest"
)

// The subscriber is n1, and n0 and n2 have the topic open, too. n3 has not.
func TestTopicGaps(t *testing.T) {
	t.Parallel()
	cut := func(d time.Duration, side ...string) func(*testCluster) {
		return func(c *testCluster) {
			c.net.Partition(side)
			time.Sleep(d)
			c.net.Heal()
		}
	}
	restart := func(end func(*testCluster)) func(*testCluster) {
		return func(c *testCluster) {
			end(c)
			time.Sleep(2 * time.Minute)
			OpenTopic[int](c.start("n2"), "t")
		}
	}
	for name, test := range map[string]struct {
		trouble func(*testCluster)
		gap     bool
	}{
		"the subscriber is cut off":     {cut(90*time.Second, "n1"), true},
		"a publisher is cut off":        {cut(61*time.Second, "n2"), true},
		"half are cut off":              {cut(5*time.Minute, "n1", "n3"), true},
		"a short cut":                   {cut(20*time.Second, "n1"), false},
		"a member without it is absent": {cut(90*time.Second, "n3"), false},
		"a publisher is killed":         {restart(func(c *testCluster) { c.kill("n2") }), false},
		"a publisher crashes":           {restart(func(c *testCluster) { c.crash("n2") }), false},
		"a publisher is closed":         {restart(func(c *testCluster) { _ = c.nodes[2].Close() }), false},
	} {
		t.Run(name, func(t *testing.T) {
			run(t, 4, func(t *testing.T, c *testCluster) {
				publisher, topic := OpenTopic[int](c.nodes[0], "t"), OpenTopic[int](c.nodes[1], "t")
				OpenTopic[int](c.nodes[2], "t")
				var reported atomic.Bool
				messages, gaps := topic.Subscribe(t.Context()), topic.Gaps(t.Context())
				go func() {
					for range gaps {
						reported.Store(true)
					}
				}()
				time.Sleep(5 * time.Second)
				test.trouble(c)
				time.Sleep(3 * time.Minute)
				if reported.Load() != test.gap {
					t.Errorf("Gaps has reported a gap: %v", reported.Load())
				}
				for i := range 2 {
					if err := publisher.Publish(i); err != nil {
						t.Fatal(err)
					}
					time.Sleep(time.Second)
				}
				for m := range messages {
					if (m.Missed > 0) != (test.gap && m.Value == 0) {
						t.Errorf("got %+v", m)
					}
					if m.Value == 1 {
						break
					}
				}
			})
		})
	}
}

// A subscriber that is cut off gets no confirmations of its suspicions, so it
// declares few members dead, and late. It also does not see who opens the topic.
func TestGapOfSubscriberThatIsCutOff(t *testing.T) {
	longtest.Require(t)
	t.Parallel()
	for name, test := range map[string]struct {
		timing    *memberlist.Config
		cut       time.Duration
		opensLate bool // the publisher opens the topic during the cut
	}{
		"LAN":           {timing: memberlist.DefaultLANConfig(), cut: 62 * time.Second},
		"WAN":           {timing: memberlist.DefaultWANConfig(), cut: 90 * time.Second},
		"new publisher": {timing: memberlist.DefaultLANConfig(), cut: 90 * time.Second, opensLate: true},
	} {
		t.Run(name, func(t *testing.T) {
			run(t, 0, func(t *testing.T, c *testCluster) {
				for i := range 8 {
					n := c.newWith(fmt.Sprint("n", i), func(conf *memberlist.Config) {
						conf.ProbeInterval, conf.ProbeTimeout = test.timing.ProbeInterval, test.timing.ProbeTimeout
						conf.SuspicionMult = test.timing.SuspicionMult
					})
					c.add(n)
				}
				if !test.opensLate {
					OpenTopic[string](c.nodes[1], "t")
				}
				var missed atomic.Int32
				messages := OpenTopic[string](c.nodes[0], "t").Subscribe(t.Context())
				go func() {
					for m := range messages {
						missed.Add(int32(m.Missed))
					}
				}()
				time.Sleep(20 * time.Second)
				c.net.Partition([]string{"n0"})
				publisher := OpenTopic[string](c.nodes[1], "t")
				time.Sleep(test.cut)
				c.net.Heal()
				time.Sleep(time.Minute)
				if err := publisher.Publish("after the cut"); err != nil {
					t.Fatal(err)
				}
				c.eventually(time.Minute, "a message has Missed above 0", func() bool { return missed.Load() > 0 })
			})
		})
	}
}

// No order is promised. But the end of a row takes the tree, which is faster
// than gossip, and must not overtake its beginning on each healthy network.
func TestMessagesInARowKeepTheirOrder(t *testing.T) {
	t.Parallel()
	rows := map[string][]int{"small, then large": {1, 1, 5000}}
	for _, count := range []int{12, 30, 500} {
		rows[fmt.Sprint(count, " small")] = make([]int, count)
	}
	run(t, 7, func(t *testing.T, c *testCluster) {
		c.net.SetAll(memberlisttest.Conditions{Latency: 250 * time.Microsecond})
		var topics []*Topic[string]
		for _, n := range c.nodes {
			topics = append(topics, OpenTopic[string](n, "t"))
		}
		for name, sizes := range rows {
			time.Sleep(10 * time.Second)
			ctx, cancel := context.WithTimeout(t.Context(), 10*time.Second)
			var subscribers sync.WaitGroup
			for i, topic := range topics {
				messages := topic.Subscribe(ctx)
				subscribers.Go(func() {
					var order []uint64
					for m := range messages {
						order = append(order, m.Seq)
					}
					if len(order) != len(sizes) || !slices.IsSorted(order) {
						t.Errorf("%s: n%d receives %v", name, i, order)
					}
				})
			}
			time.Sleep(time.Second) // members disagree a little about the time of a message
			for _, size := range sizes {
				if err := topics[0].Publish(strings.Repeat("x", size)); err != nil {
					t.Error(err)
				}
			}
			subscribers.Wait()
			cancel()
		}
	})
}

// Gossip misses a member now and then, also on a healthy network.
func TestRepairedMessagesKeepTheirOrder(t *testing.T) {
	t.Parallel()
	run(t, 2, func(t *testing.T, c *testCluster) {
		const count = 8
		ctx, cancel := context.WithTimeout(t.Context(), 30*time.Second)
		defer cancel()
		topic, messages := OpenTopic[int](c.nodes[0], "t"), OpenTopic[int](c.nodes[1], "t").Subscribe(ctx)
		time.Sleep(5 * time.Second)
		c.net.SetAll(memberlisttest.Conditions{NoUDP: true})
		for i := range count {
			if err := topic.Publish(i); err != nil {
				t.Fatal(err)
			}
		}
		time.Sleep(2 * time.Second)
		c.net.SetAll(memberlisttest.Conditions{})
		var order []uint64
		for m := range messages {
			order = append(order, m.Seq)
		}
		if len(order) != count || !slices.IsSorted(order) {
			t.Errorf("the subscriber receives %v", order)
		}
	})
}
