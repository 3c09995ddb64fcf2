package cluster

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/memberlist/memberlist"
	"github.com/memberlist/memberlist/internal/cluster/replica"
	"github.com/memberlist/memberlist/internal/core/gossip"
	"github.com/memberlist/memberlist/internal/testutil/nodetest"
	"github.com/memberlist/memberlist/memberlisttest"
)

// waitForValue waits until all maps have the wanted value of a key, and returns
// how long that took. If the wanted value is 0, the key must not exist. If the
// limit is 0, the maps must have the value already.
func (c *testCluster) waitForValue(limit time.Duration, maps []*Map[price], key string, want int) time.Duration {
	c.t.Helper()
	return c.eventually(limit, fmt.Sprintf("all members have %s = %d", key, want), func() bool {
		return !slices.ContainsFunc(maps, func(m *Map[price]) bool {
			v, ok := m.Get(key)
			return v.Cents != want || ok != (want != 0)
		})
	})
}

func (c *testCluster) put(m *Map[price], key string, cents int) {
	c.t.Helper()
	if err := m.Put(key, price{cents}); err != nil {
		c.t.Fatal(err)
	}
}

// startWithMap opens a map on a new node, and then starts the node. It returns
// the map in a slice, which can be passed to waitForValue.
func (c *testCluster) startWithMap(name string) []*Map[price] {
	n := c.new(name)
	maps := openMaps([]*Node{n})
	c.add(n)
	return maps
}

// kill ends a node like crash, but its watchers get a goodbye. So it stays listed
// for some seconds, as after a crash that no watcher has seen.
func (c *testCluster) kill(name string) {
	i := slices.IndexFunc(c.nodes, func(n *Node) bool { return n.conf.Name == name })
	if list := c.nodes[i].Memberlist(); list != nil {
		nodetest.Streams(list).SayGoodbye()
	}
	c.crash(name)
}

// crash ends a node without Leave, as kill -9 does.
func (c *testCluster) crash(name string) {
	i := slices.IndexFunc(c.nodes, func(n *Node) bool { return n.conf.Name == name })
	_ = c.nodes[i].conf.Transport.Shutdown()
	_ = c.nodes[i].Close()
	c.nodes = slices.Delete(c.nodes, i, i+1)
}

// A member is killed and restarted. The others keep the data that it has
// written to a Map, but remove its value from a MemberMap.
func TestKilledMember(t *testing.T) {
	t.Parallel()
	run(t, 4, func(t *testing.T, c *testCluster) {
		maps := openMaps(c.nodes)
		loads := OpenMemberMap[int](c.nodes[0], "load")
		own := OpenMemberMap[int](c.nodes[3], "load")
		c.put(maps[3], "tea", 250)
		if err := own.Set(7); err != nil {
			t.Fatal(err)
		}
		c.waitForValue(time.Second, maps, "tea", 250)
		c.eventually(time.Second, "the load is known", func() bool { v, _ := loads.Get("n3"); return v == 7 })
		c.kill("n3")
		c.eventually(3*time.Minute, "the member's own value is removed", func() bool { _, ok := loads.Get("n3"); return !ok })
		c.waitForValue(0, maps[:3], "tea", 250)

		restarted := c.startWithMap("n3")
		c.waitForValue(0, restarted, "tea", 250) // Start returns only when the member has the data
		c.put(restarted[0], "tea", 300)
		c.waitForValue(time.Second, append(maps[:3:3], restarted...), "tea", 300)
	})
}

// TestRestartOfAll kills and restarts all members. Their data is lost, because
// it is in memory only. New data must be shared as before.
func TestRestartOfAll(t *testing.T) {
	t.Parallel()
	run(t, 3, func(t *testing.T, c *testCluster) {
		c.put(openMaps(c.nodes)[0], "tea", 250)
		time.Sleep(time.Second)
		for len(c.nodes) > 0 {
			c.kill(c.nodes[0].conf.Name)
		}
		for i := range 3 {
			c.start(fmt.Sprint("n", i))
		}
		maps := openMaps(c.nodes)
		time.Sleep(time.Minute)
		c.waitForValue(0, maps, "tea", 0)
		c.put(maps[0], "milk", 100)
		c.waitForValue(time.Second, maps, "milk", 100)
	})
}

// TestMergeClusters starts two pairs of nodes. At first, the seed of each node
// is the other node of the pair, so there are two clusters. Later the seeds are
// all four nodes, and the clusters must merge.
func TestMergeClusters(t *testing.T) {
	t.Parallel()
	run(t, 0, func(t *testing.T, c *testCluster) {
		var complete atomic.Bool
		for i := range 4 {
			n := c.new(fmt.Sprint("n", i))
			n.opts.Seeds = func(context.Context) ([]string, error) {
				if complete.Load() {
					return []string{c.net.Addr("n0"), c.net.Addr("n1"), c.net.Addr("n2"), c.net.Addr("n3")}, nil
				}
				return []string{c.net.Addr(fmt.Sprint("n", i^1))}, nil
			}
			c.nodes = append(c.nodes, n)
		}
		maps := openMaps(c.nodes)
		for i, n := range c.nodes {
			c.mustStart(n)
			c.put(maps[i], n.conf.Name, 1)
			c.put(maps[i], "all", i+1)
			if i == 1 || i == 2 { // n1 has met n0, but n2 is alone
				c.put(maps[i], "one alone", i+1)
			}
			if i == 0 || i == 2 {
				c.put(maps[i], "both alone", i+1)
			}
		}
		time.Sleep(2 * time.Minute)
		c.waitForValue(0, maps[:2], "n3", 0) // the clusters are still separate
		complete.Store(true)
		c.waitForValue(10*time.Minute, maps, "n0", 1)
		c.waitForValue(time.Minute, maps, "n3", 1)
		c.waitForValue(time.Minute, maps, "all", 4)
		c.waitForValue(time.Minute, maps, "one alone", 2)
		c.waitForValue(time.Minute, maps, "both alone", 1)
	})
}

// TestLongDisconnection disconnects a member for longer than TombstoneTTL. It must
// keep its value in a member map, and what it has written meanwhile. After its return,
// it must receive each topic message once.
func TestLongDisconnection(t *testing.T) {
	t.Parallel()
	runWith(t, 3, Options{TombstoneTTL: 2 * time.Minute}, func(t *testing.T, c *testCluster) {
		maps := openMaps(c.nodes)
		roles := OpenMemberMap[string](c.nodes[0], "role")
		if err := OpenMemberMap[string](c.nodes[2], "role").Set("reader"); err != nil {
			t.Fatal(err)
		}
		topic := OpenTopic[int](c.nodes[0], "chat")
		messages := OpenTopic[int](c.nodes[2], "chat").Subscribe(t.Context())
		time.Sleep(time.Minute)
		c.net.Partition([]string{"n2"})
		time.Sleep(10 * time.Second)
		c.put(maps[2], "tea", 250)
		time.Sleep(5 * time.Minute)
		c.net.Heal()
		const sent = 1000
		for i := range sent {
			if err := topic.Publish(i); err != nil {
				t.Fatal(err)
			}
			time.Sleep(100 * time.Millisecond)
		}
		c.waitForValue(0, maps, "tea", 250)
		if role, _ := roles.Get("n2"); role != "reader" {
			t.Errorf("the value in the member map is %q", role)
		}
		received := make(map[int]bool)
		for m := range messages {
			if received[m.Value] {
				t.Errorf("message %d was delivered twice", m.Value)
			}
			received[m.Value] = true
			if m.Value == sent-1 {
				break
			}
		}
	})
}

// TestMissedChanges cuts a member off for so short a time that nobody notices, while
// another one changes a key. It must have the change within a minute.
func TestMissedChanges(t *testing.T) {
	t.Parallel()
	run(t, 8, func(t *testing.T, c *testCluster) {
		maps := openMaps(c.nodes)
		time.Sleep(time.Minute)
		for i := range 10 {
			c.net.Partition([]string{"n7"})
			c.put(maps[0], "tea", i+1)
			time.Sleep(2 * time.Second) // until the change is no longer broadcast
			c.net.Heal()
			c.waitForValue(time.Minute, maps, "tea", i+1)
		}
	})
}

// TestRingOfSeeds starts six nodes one after another. The only seed of each
// node is the next one, which is not ready yet.
func TestRingOfSeeds(t *testing.T) {
	t.Parallel()
	run(t, 0, func(t *testing.T, c *testCluster) {
		const nodes = 6
		var starts sync.WaitGroup
		for i := range nodes {
			n := c.new(fmt.Sprint("n", i))
			n.opts.Seeds = fixedSeeds(c.net.Addr(fmt.Sprint("n", (i+1)%nodes)))
			c.nodes = append(c.nodes, n)
			starts.Go(func() {
				if err := n.Start(t.Context()); err != nil {
					t.Error(err)
				}
			})
			time.Sleep(time.Millisecond)
		}
		starts.Wait()
		took := c.eventually(15*time.Second, "all nodes see each other", func() bool {
			return !slices.ContainsFunc(c.nodes, func(n *Node) bool { return n.Memberlist().NumMembers() < nodes })
		})
		t.Logf("after %v", took)
	})
}

// TestPartitions changes data on both sides of a partition, and checks the
// values on which the members agree afterwards.
func TestPartitions(t *testing.T) {
	t.Parallel()
	for name, test := range map[string]struct {
		length    time.Duration // of the partition
		tombstone time.Duration // how long deletions are remembered
		deleted   int           // final value of a key that one side has deleted; 0: it stays deleted
	}{
		"short":                    {10 * time.Second, time.Hour, 0},
		"5 minutes":                {5 * time.Minute, 10 * time.Minute, 0},
		"longer than TombstoneTTL": {5 * time.Minute, 2 * time.Minute, 1},
		"a little longer":          {2*time.Minute + 10*time.Second, 2 * time.Minute, 0},
	} {
		t.Run(name, func(t *testing.T) {
			runWith(t, 4, Options{TombstoneTTL: test.tombstone}, func(t *testing.T, c *testCluster) {
				maps := openMaps(c.nodes)
				c.put(maps[0], "deleted", 1)
				c.put(maps[0], "both", 1)
				c.waitForValue(time.Second, maps, "both", 1)
				c.waitForValue(time.Second, maps, "deleted", 1)
				// Each side writes a key of its own, "left" or "right", and a
				// new value for the key "both".
				c.net.Partition([]string{"n0", "n1"}, []string{"n2", "n3"})
				if err := maps[0].Delete("deleted"); err != nil {
					t.Fatal(err)
				}
				c.put(maps[0], "left", 1)
				c.put(maps[0], "both", 2)
				time.Sleep(test.length)
				c.put(maps[2], "right", 1)
				c.put(maps[2], "both", 3)
				c.net.Heal()
				c.eventually(time.Minute, "the members see each other", func() bool {
					return !slices.ContainsFunc(c.nodes, func(n *Node) bool { return n.Memberlist().NumMembers() < 4 })
				})
				const limit = time.Minute
				took := c.waitForValue(limit, maps, "both", 3) // the later write wins
				took += c.waitForValue(limit, maps, "left", 1) + c.waitForValue(limit, maps, "right", 1)
				took += c.waitForValue(limit, maps, "deleted", test.deleted)
				t.Logf("all members agree %v after they see each other", took)
			})
		})
	}
}

// TestSuspendedProcess moves the clock of a node an hour ahead, as if its
// process had been suspended. The node must discard the broadcasts in its
// queue, no message may be delivered twice, and later changes must reach all
// members.
func TestSuspendedProcess(t *testing.T) {
	t.Parallel()
	run(t, 3, func(t *testing.T, c *testCluster) {
		topic := make([]*Topic[string], 3)
		for i, n := range c.nodes {
			topic[i] = OpenTopic[string](n, "chat")
		}
		var count atomic.Int32
		messages := topic[0].Subscribe(t.Context())
		go func() {
			for range messages {
				count.Add(1)
			}
		}()
		time.Sleep(time.Second)
		n := c.nodes[2]
		if err := topic[2].Publish("once"); err != nil {
			t.Fatal(err)
		}
		n.mu.Lock()
		n.clock.suspended += time.Hour
		n.mu.Unlock()
		room := gossip.PacketRoom(1200)
		if waiting := (broadcasts{n}).Take(nil, &room); len(waiting) > 0 {
			t.Errorf("after a suspension the node sends %d old broadcasts", len(waiting))
		}
		time.Sleep(5 * time.Minute)
		if count.Load() > 1 {
			t.Errorf("the message was delivered %d times", count.Load())
		}
		maps := openMaps(c.nodes)
		c.put(maps[2], "tea", 250)
		c.waitForValue(2*replica.SyncInterval, maps, "tea", 250)
	})
}

// A full store must refuse new keys, but accept changes and deletions.
func TestFullStore(t *testing.T) {
	t.Parallel()
	runWith(t, 2, Options{MaxBytes: 50_000}, func(t *testing.T, c *testCluster) {
		maps := openMaps(c.nodes)
		var err error
		stored := 0
		for ; err == nil; stored++ {
			err = maps[0].Put(fmt.Sprint("key", stored), price{stored})
		}
		if !errors.Is(err, ErrFull) || stored < 200 { // an entry takes less than 250 of the 50,000 bytes
			t.Errorf("after %d keys: %v", stored, err)
		}
		c.put(maps[0], "key1", 1000) // a full store still accepts new values for existing keys
		c.waitForValue(time.Minute, maps, "key1", 1000)
		c.waitForValue(time.Minute, maps, "key2", 2) // maps[1] can delete the key only after receiving it
		if err := maps[1].Delete("key2"); err != nil {
			t.Error(err)
		}
		c.waitForValue(time.Minute, maps, "key2", 0)
		late := c.startWithMap("late") // new members can join although the store is full
		c.waitForValue(0, late, "key1", 1000)
	})
}

// The subscriber in this test reads nothing until 2,000 messages were
// published. It must then get the latest ones, and the number of those that it
// has missed.
func TestSlowSubscriber(t *testing.T) {
	t.Parallel()
	run(t, 2, func(t *testing.T, c *testCluster) {
		topics := make([]*Topic[int], 2)
		for i, n := range c.nodes {
			topics[i] = OpenTopic[int](n, "numbers")
		}
		time.Sleep(time.Second)
		ctx, cancel := context.WithCancel(t.Context())
		defer cancel()
		messages := topics[1].Subscribe(ctx)
		for batch := range 2 {
			for i := range 1000 {
				if err := topics[0].Publish(1000*batch + i); err != nil {
					t.Fatal(err)
				}
				time.Sleep(5 * time.Millisecond)
			}
			time.Sleep(time.Minute)
		}
		read, missed := 0, 0
		for m := range messages {
			read, missed = read+1, missed+m.Missed
			if read == replica.MaxUnread {
				cancel()
			}
		}
		if read != replica.MaxUnread || missed != 2000-replica.MaxUnread {
			t.Errorf("read %d messages and missed %d of 2,000", read, missed)
		}
	})
}

// The messages of a minute may fill three quarters of the memory, and not more.
func TestTopicLimit(t *testing.T) {
	t.Parallel()
	runWith(t, 1, Options{MaxBytes: 1 << 20}, func(t *testing.T, c *testCluster) {
		topic := OpenTopic[string](c.nodes[0], "flood")
		sent := 0
		for ; topic.Publish("x") == nil; sent++ {
		}
		if err := topic.Publish("x"); !errors.Is(err, ErrTopicLimit) || sent != 3<<18/177 {
			t.Errorf("after %d messages: %v", sent, err)
		}
		c.put(openMaps(c.nodes)[0], "tea", 250)
		time.Sleep(time.Minute)
		if err := topic.Publish("x"); err != nil {
			t.Errorf("a minute later: %v", err)
		}
	})
}

// The handler of the query "hang" in this test does not return. Callers must
// get an error in time, and other queries and Close must not be affected.
func TestHangingHandler(t *testing.T) {
	t.Parallel()
	run(t, 2, func(t *testing.T, c *testCluster) {
		hang, echo := Query[int, int]{Name: "hang"}, Query[int, int]{Name: "echo"}
		var runs atomic.Int32
		release := make(chan struct{})
		if err := hang.Handle(c.nodes[1], func(context.Context, string, int) (int, error) {
			runs.Add(1)
			<-release // ignores its context
			return 0, nil
		}); err != nil {
			t.Fatal(err)
		}
		if err := echo.Handle(c.nodes[1], func(_ context.Context, _ string, v int) (int, error) { return v, nil }); err != nil {
			t.Fatal(err)
		}
		for _, caller := range c.nodes { // n1 calls itself
			begun := time.Now()
			if _, err := hang.Call(t.Context(), caller, "n1", 1); !errors.Is(err, ErrNoResponse) || time.Since(begun) != callTimeout {
				t.Errorf("%s got %v after %v", caller.conf.Name, err, time.Since(begun))
			}
		}
		// This call lasts longer than rpc.RequestTTL, and n1 receives other requests
		// meanwhile. The handler must still run only once for it.
		long, cancel := context.WithTimeout(t.Context(), 5*time.Minute)
		defer cancel()
		go func() {
			for long.Err() == nil {
				_, _ = echo.Call(long, c.nodes[0], "n1", 1)
				time.Sleep(time.Second)
			}
		}()
		if _, err := hang.Call(long, c.nodes[0], "n1", 1); !errors.Is(err, ErrNoResponse) || runs.Load() != 3 {
			t.Errorf("three calls ran the handler %d times: %v", runs.Load(), err)
		}
		for range maxHandlers + 10 { // the handlers of the three calls above are still running
			go func() { _, _ = hang.Call(t.Context(), c.nodes[0], "n1", 1) }()
		}
		time.Sleep(time.Minute)
		if runs.Load() != maxHandlers {
			t.Errorf("%d handlers run at once, want at most %d", runs.Load(), maxHandlers)
		}
		if _, err := hang.Call(t.Context(), c.nodes[1], "n1", 1); !errors.Is(err, ErrNoResponse) {
			t.Errorf("another call from n1 to itself: %v", err)
		}
		if v, err := echo.Call(t.Context(), c.nodes[0], "n1", 5); v != 5 || err != nil {
			t.Errorf("another query is affected: %v, %v", v, err)
		}
		begun := time.Now()
		if err := c.nodes[1].Close(); err != nil || time.Since(begun) > 10*time.Second {
			t.Errorf("Close took %v: %v", time.Since(begun), err)
		}
		close(release)
	})
}

// A call must end when the called member fails, long before its context ends.
func TestCalledMemberFails(t *testing.T) {
	t.Parallel()
	run(t, 3, func(t *testing.T, c *testCluster) {
		q := Query[int, int]{Name: "q"}
		if err := q.Handle(c.nodes[2], func(ctx context.Context, _ string, _ int) (int, error) { <-ctx.Done(); return 0, nil }); err != nil {
			t.Fatal(err)
		}
		ctx, cancel := context.WithTimeout(t.Context(), time.Hour)
		defer cancel()
		failed := make(chan error)
		go func() { _, err := q.Call(ctx, c.nodes[0], "n2", 1); failed <- err }()
		time.Sleep(time.Second)
		c.kill("n2")
		if err := <-failed; !errors.Is(err, ErrMemberGone) {
			t.Errorf("a call to a member that was killed: %v", err)
		}
	})
}

// Close must send the latest changes of a node to other members before it
// returns.
func TestCloseHandsOver(t *testing.T) {
	t.Parallel()
	run(t, 3, func(t *testing.T, c *testCluster) {
		c.net.SetAll(memberlisttest.Conditions{Latency: 5 * time.Millisecond})
		notes := OpenMap[string](c.nodes[0], "notes")
		other := OpenMap[string](c.nodes[2], "notes")
		time.Sleep(time.Second)
		large := strings.Repeat("x", 100_000)
		if notes.Put("small", "last words") != nil || notes.Put("large", large) != nil {
			t.Fatal("Put fails")
		}
		if err := c.nodes[0].Close(); err != nil {
			t.Fatal(err)
		}
		time.Sleep(time.Second)
		small, _ := other.Get("small")
		if v, _ := other.Get("large"); small != "last words" || v != large {
			t.Errorf("others have %q and %d of %d bytes", small, len(v), len(large))
		}
		if err := notes.Put("k", ""); !errors.Is(err, memberlist.ErrShutdown) {
			t.Errorf("Put after Close: %v", err)
		}
	})
}

// The watcher in this test reads nothing until ten keys were changed a hundred
// times each. It must then get one change of each key, with the latest value.
func TestSlowWatcher(t *testing.T) {
	t.Parallel()
	run(t, 2, func(t *testing.T, c *testCluster) {
		maps := openMaps(c.nodes)
		ctx, cancel := context.WithCancel(t.Context())
		defer cancel()
		changes := maps[1].Watch(ctx)
		for i := range 1000 {
			c.put(maps[0], fmt.Sprint("key", i%10), i+1)
		}
		time.Sleep(time.Minute)
		read := 0
		for change := range changes {
			if read++; change.Value.Cents <= 990 { // the last ten values are 991 to 1000
				t.Errorf("%s = %d is not the latest value", change.Key, change.Value.Cents)
			}
			if read == 10 {
				cancel()
			}
		}
		if read != 10 {
			t.Errorf("read %d changes of 10 keys", read)
		}
	})
}

// TestSeedFailsDuringStart kills the only other member before it has sent its
// data. The node is a seed, too, so Start must still return.
func TestSeedFailsDuringStart(t *testing.T) {
	t.Parallel()
	run(t, 1, func(t *testing.T, c *testCluster) {
		c.put(openMaps(c.nodes)[0], "tea", 250)
		c.net.SetAll(memberlisttest.Conditions{Latency: 200 * time.Millisecond})
		n := c.new("late")
		n.serving.seeds.source = fixedSeeds(c.net.Addr("n0"), c.net.Addr("late"))
		openMaps([]*Node{n})
		started := make(chan error)
		go func() { started <- n.Start(t.Context()) }()
		c.eventually(10*time.Second, "the node has joined", func() bool {
			list := n.Memberlist()
			return list != nil && list.NumMembers() == 2
		})
		c.kill("n0")
		select {
		case err := <-started:
			if err != nil {
				t.Error(err)
			}
		case <-time.After(time.Minute):
			t.Error("Start does not return")
		}
	})
}
