package cluster

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/memberlist/memberlist"
	"github.com/memberlist/memberlist/internal/testutil/longtest"
	"github.com/memberlist/memberlist/memberlisttest"
)

// wantKeys checks the number of keys in a map.
func wantKeys[T any](t *testing.T, m *Map[T], want int) {
	t.Helper()
	if got := len(maps.Collect(m.All())); got != want {
		t.Errorf("%s has %d keys, want %d", m.node.conf.Name, got, want)
	}
}

// Hardly any packet arrives, and the node is killed as soon as Sync has returned.
func TestSync(t *testing.T) {
	t.Parallel()
	run(t, 2, func(t *testing.T, c *testCluster) {
		prices := openMaps(c.nodes)
		received := collect(c, OpenTopic[int](c.nodes[0], "t"))
		topic := OpenTopic[int](c.nodes[1], "t")
		time.Sleep(time.Second)
		c.net.SetAll(memberlisttest.Conditions{Latency: 5 * time.Millisecond, Loss: 0.95})
		for i := range 3 {
			c.put(prices[1], "tea", i+1)
			if err := errors.Join(topic.Publish(i), c.nodes[1].Sync(t.Context())); err != nil {
				t.Fatal(err)
			}
			c.waitForValue(0, prices, "tea", i+1)
		}
		c.kill("n1")
		c.eventually(time.Second, "the messages are delivered", func() bool { return len(received()) == 3 })
	})
}

func TestSyncErrors(t *testing.T) {
	t.Parallel()
	run(t, 2, func(t *testing.T, c *testCluster) {
		prices, n := openMaps(c.nodes), c.nodes[1]
		syncWithin := func(n *Node, d time.Duration) error {
			ctx, cancel := context.WithTimeout(t.Context(), d)
			defer cancel()
			return n.Sync(ctx)
		}
		time.Sleep(time.Second)
		c.net.Partition([]string{"n1"})
		c.put(prices[1], "tea", 250)
		if err := syncWithin(n, time.Second); !errors.Is(err, context.DeadlineExceeded) {
			t.Errorf("while the other member does not answer: %v", err)
		}
		if err := syncWithin(n, time.Minute); !errors.Is(err, ErrNotConfirmed) {
			t.Errorf("when the other member has failed: %v", err)
		}
		c.net.Heal()
		c.eventually(time.Minute, "the members meet", func() bool { return len(n.Members(Filter{})) == 2 })
		if err := syncWithin(n, time.Minute); err != nil {
			t.Errorf("when it is back: %v", err)
		}
		c.waitForValue(0, prices, "tea", 250)
		if err := syncWithin(c.new("n2"), time.Second); !errors.Is(err, context.DeadlineExceeded) {
			t.Errorf("before Start: %v", err)
		}
		if err := errors.Join(n.Close(), n.Sync(t.Context())); !errors.Is(err, memberlist.ErrShutdown) {
			t.Errorf("after Close: %v", err)
		}
	})
}

// A job loses the only other member, and then puts a key. That is an error only
// if the other member may still run.
func TestChangesOfNodeThatIsAlone(t *testing.T) {
	longtest.Require(t)
	t.Parallel()
	cutOff := func(c *testCluster) { c.net.Partition([]string{"job"}) }
	for name, test := range map[string]struct {
		opts  Options
		lose  func(*testCluster)
		after time.Duration
		want  error
	}{
		"just cut off":          {lose: cutOff, after: 3 * time.Second, want: ErrNotConfirmed},
		"cut off for minutes":   {lose: cutOff, after: 4 * time.Minute, want: ErrNotConfirmed},
		"cut off for long":      {lose: cutOff, after: time.Hour, want: ErrNotConfirmed},
		"cut off with a folder": {opts: Options{Dir: t.TempDir()}, lose: cutOff, after: time.Minute, want: ErrNotConfirmed},
		"the other has closed":  {lose: func(c *testCluster) { _ = c.nodes[0].Close() }},
		"the other has ended":   {lose: func(c *testCluster) { c.kill("n0") }},
		"the other has crashed": {lose: func(c *testCluster) { c.crash("n0") }},
		"the other was removed": {lose: func(c *testCluster) {
			cutOff(c)
			time.Sleep(time.Minute)
			_ = c.nodes[1].Memberlist().ForceRemove("n0")
		}},
	} {
		t.Run(name, func(t *testing.T) {
			run(t, 1, func(t *testing.T, c *testCluster) {
				c.opts = test.opts
				job := c.start("job")
				prices := openMaps(c.nodes)[1]
				time.Sleep(20 * time.Second)
				test.lose(c)
				time.Sleep(test.after)
				c.put(prices, "tea", 250)
				for i, err := range []error{job.Sync(t.Context()), job.Sync(t.Context()), job.Close()} {
					if !errors.Is(err, test.want) {
						t.Errorf("call %d of Sync, Sync, Close: got %v, want %v", i+1, err, test.want)
					}
				}
			})
		})
	}
}

// The cable comes back while Sync checks whether the other member has ended.
func TestSyncWhileMemberReturns(t *testing.T) {
	t.Parallel()
	run(t, 2, func(t *testing.T, c *testCluster) {
		prices := openMaps(c.nodes)
		c.net.SetAll(memberlisttest.Conditions{Latency: 10 * time.Millisecond})
		time.Sleep(20 * time.Second)
		c.net.Partition([]string{"n1"})
		time.Sleep(30 * time.Second)
		c.put(prices[1], "tea", 250)
		time.AfterFunc(2500*time.Millisecond, c.net.Heal)
		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		defer cancel()
		err := c.nodes[1].Sync(ctx)
		for errors.Is(err, ErrNotConfirmed) && ctx.Err() == nil {
			time.Sleep(time.Millisecond)
			err = c.nodes[1].Sync(ctx)
		}
		if _, ok := prices[0].Get("tea"); err != nil || !ok {
			t.Errorf("Sync returns %v, and the other member has the change: %v", err, ok)
		}
	})
}

// The job has just joined, so it has probed hardly any of the members that crash.
func TestLastMemberAfterCrashOfAllOthers(t *testing.T) {
	t.Parallel()
	run(t, 6, func(t *testing.T, c *testCluster) {
		openMaps(c.nodes)
		job := c.start("job")
		prices := OpenMap[price](job, "prices")
		time.Sleep(time.Second)
		for i := range 6 {
			c.crash(fmt.Sprint("n", i))
		}
		c.put(prices, "tea", 250)
		if err := errors.Join(job.Sync(t.Context()), job.Close()); err != nil {
			t.Error(err)
		}
	})
}

// Close gives up before the failures of so many members are detected.
func TestCloseJustAfterOthersHaveEnded(t *testing.T) {
	t.Parallel()
	for name, test := range map[string]struct {
		last func(c *testCluster, name string) // what happens to n2; n0 and n1 are killed
		want error
	}{
		"all are killed": {last: (*testCluster).kill},
		"one crashes":    {last: (*testCluster).crash},
		"one is cut off": {func(c *testCluster, name string) { c.net.Partition([]string{name}) }, ErrNotConfirmed},
	} {
		t.Run(name, func(t *testing.T) {
			run(t, 4, func(t *testing.T, c *testCluster) {
				job, prices := c.nodes[3], openMaps(c.nodes)[3]
				job.opts.LeaveTimeout = 2 * time.Second
				time.Sleep(3 * time.Second)
				c.kill("n0")
				c.kill("n1")
				test.last(c, "n2")
				c.put(prices, "tea", 250)
				if err := job.Close(); !errors.Is(err, test.want) {
					t.Errorf("got %v, want %v", err, test.want)
				}
			})
		})
	}
}

// A node that is cut off loses nothing that was confirmed, or that only it has.
func TestCutOffNodeWithoutChangesForOthers(t *testing.T) {
	t.Parallel()
	run(t, 1, func(t *testing.T, c *testCluster) {
		n := c.new("n1")
		private := OpenMap[price](n, "private")
		c.add(n)
		c.put(openMaps(c.nodes)[1], "tea", 250)
		time.Sleep(time.Second)
		if err := n.Sync(t.Context()); err != nil {
			t.Fatal(err)
		}
		c.net.Partition([]string{"n1"})
		time.Sleep(time.Minute)
		c.put(private, "milk", 100)
		if err := errors.Join(n.Sync(t.Context()), n.Close()); err != nil {
			t.Error(err)
		}
	})
}

// No member answers a node that has left or is shut down.
func TestSyncWithoutMembership(t *testing.T) {
	t.Parallel()
	for want, end := range map[error]func(*memberlist.Memberlist) error{
		memberlist.ErrShutdown: (*memberlist.Memberlist).Shutdown,
		memberlist.ErrLeft:     func(list *memberlist.Memberlist) error { return list.Leave(time.Second) },
	} {
		run(t, 2, func(t *testing.T, c *testCluster) {
			prices, n := openMaps(c.nodes), c.nodes[1]
			time.Sleep(time.Second)
			_ = end(n.Memberlist())
			time.Sleep(time.Second)
			c.net.Partition([]string{"n1"})
			c.put(prices[1], "tea", 250)
			ctx, cancel := context.WithTimeout(t.Context(), time.Second)
			defer cancel()
			if err := n.Sync(ctx); !errors.Is(err, want) {
				t.Errorf("got %v, want %v", err, want)
			}
		})
	}
}

// A job opens a map, puts keys until Close refuses them, and leaves. Each Put that
// has returned nil must arrive.
func TestPutDuringClose(t *testing.T) {
	t.Parallel()
	run(t, 3, func(t *testing.T, c *testCluster) {
		c.net.SetAll(memberlisttest.Conditions{Latency: time.Millisecond, Loss: 0.05})
		others := openMaps(c.nodes[:2])
		time.Sleep(time.Second)
		job := openMaps(c.nodes[2:])[0]
		var acknowledged atomic.Int64
		var writers sync.WaitGroup
		enough := make(chan struct{})
		for w := range 3 {
			writers.Go(func() {
				for i := 0; job.Put(fmt.Sprint(w, " ", i), price{i}) == nil; i++ {
					if acknowledged.Add(1) == 3000 {
						close(enough)
					}
					if i > 3000 {
						time.Sleep(time.Millisecond)
					}
				}
			})
		}
		<-enough
		if err := c.nodes[2].Close(); err != nil {
			t.Fatal(err)
		}
		writers.Wait()
		c.eventually(time.Minute, "the others agree", func() bool { return sameData(others) })
		wantKeys(t, others[0], int(acknowledged.Load()))
	})
}

func TestCloseWithoutConfirmation(t *testing.T) {
	t.Parallel()
	run(t, 2, func(t *testing.T, c *testCluster) {
		prices := openMaps(c.nodes)
		time.Sleep(time.Second)
		c.nodes[1].opts.LeaveTimeout = time.Second // less than it takes to notice the failure
		c.net.Partition([]string{"n1"})
		c.put(prices[1], "tea", 250)
		if err := c.nodes[1].Close(); !errors.Is(err, ErrNotConfirmed) || !strings.Contains(err.Error(), `"prices"`) {
			t.Errorf("Close returns %v", err)
		}
	})
}

func TestAllCloseAtOnce(t *testing.T) {
	t.Parallel()
	for _, pause := range []time.Duration{0, 3 * time.Millisecond, 40 * time.Millisecond} {
		run(t, 6, func(t *testing.T, c *testCluster) {
			c.net.SetAll(memberlisttest.Conditions{Latency: 2 * time.Millisecond})
			prices := openMaps(c.nodes)
			time.Sleep(time.Second)
			var closing sync.WaitGroup
			for i, n := range c.nodes {
				c.put(prices[i], n.conf.Name, 1)
				closing.Go(func() {
					if err := n.Close(); err != nil {
						t.Errorf("with pauses of %v: %v", pause, err)
					}
				})
				time.Sleep(pause)
			}
			closing.Wait()
		})
	}
}

// Thousands of messages arrive in one step. A subscriber that keeps reading must
// miss none.
func TestBurstOfMessages(t *testing.T) {
	t.Parallel()
	run(t, 3, func(t *testing.T, c *testCluster) {
		received := collect(c, OpenTopic[int](c.nodes[2], "t"))
		topic := OpenTopic[int](c.nodes[0], "t")
		for i := range 5000 {
			if err := topic.Publish(i); err != nil {
				t.Fatal(err)
			}
		}
		time.Sleep(time.Second)
		if n := len(received()); n != 5000 {
			t.Errorf("%d of 5,000 messages have arrived", n)
		}
	})
}

// One member publishes 1,000 messages per second while packets are lost. In the
// long test, the first ones expire meanwhile.
func TestRateOfMessages(t *testing.T) {
	t.Parallel()
	run(t, 6, func(t *testing.T, c *testCluster) {
		c.net.SetAll(memberlisttest.Conditions{Latency: time.Millisecond, Loss: 0.02})
		var subscribers []func() []Message[int]
		for _, n := range c.nodes[1:] {
			subscribers = append(subscribers, collect(c, OpenTopic[int](n, "t")))
		}
		topic, messages := OpenTopic[int](c.nodes[0], "t"), longtest.Pick(2000, 65_000)
		for i := range messages {
			if err := topic.Publish(i); err != nil {
				t.Fatal(err)
			}
			if i%10 == 0 {
				time.Sleep(10 * time.Millisecond)
			}
		}
		time.Sleep(time.Minute)
		for i, received := range subscribers {
			if n := len(received()); n != messages {
				t.Errorf("n%d has received %d of %d messages", i+1, n, messages)
			}
		}
	})
}

func TestUpdateOfUndecodableValue(t *testing.T) {
	t.Parallel()
	run(t, 2, func(t *testing.T, c *testCluster) {
		newer, older := OpenMap[string](c.nodes[0], "prices"), openMaps(c.nodes[1:])[0]
		if err := newer.Put("tea", "2.50"); err != nil {
			t.Fatal(err)
		}
		time.Sleep(time.Second)
		err := older.Update("tea", func(price, bool) (price, error) { return price{1}, nil })
		time.Sleep(time.Second)
		if v, _ := newer.Get("tea"); !errors.Is(err, ErrUndecodable) || v != "2.50" {
			t.Errorf("Update returns %v, and the value is %q", err, v)
		}
	})
}

// The called process is killed while its handler runs, and is restarted before
// the request is repeated.
func TestQueryOfRestartedMember(t *testing.T) {
	t.Parallel()
	run(t, 2, func(t *testing.T, c *testCluster) {
		pay, runs := Query[int, int]{Name: "pay"}, make(chan struct{}, 10)
		handle := func(n *Node) {
			_ = pay.Handle(n, func(context.Context, string, int) (int, error) {
				runs <- struct{}{}
				time.Sleep(time.Millisecond)
				return 0, nil
			})
		}
		handle(c.nodes[1])
		result := make(chan error)
		go func() { _, err := pay.Call(t.Context(), c.nodes[0], "n1", 1); result <- err }()
		<-runs
		_ = c.nodes[1].conf.Transport.Shutdown()
		restarted := c.new("n1")
		handle(restarted)
		c.mustStart(restarted)
		if err := <-result; !errors.Is(err, ErrMemberGone) || len(runs) > 0 {
			t.Errorf("the handler has run %d more times, and Call returns %v", len(runs), err)
		}
		if _, err := pay.Call(t.Context(), c.nodes[0], "n1", 1); err != nil {
			t.Errorf("a new call: %v", err)
		}
	})
}

// Get keeps decoded values. A reader must not be able to change them for others,
// and must see each change.
func TestDecodedValuesAreNotShared(t *testing.T) {
	t.Parallel()
	run(t, 1, func(t *testing.T, c *testCluster) {
		type order struct{ Items [1][]int }
		orders, prices := OpenMap[order](c.nodes[0], "orders"), openMaps(c.nodes)
		if err := orders.Put("k", order{[1][]int{{1}}}); err != nil {
			t.Fatal(err)
		}
		for i := range 2 {
			v, _ := orders.Get("k")
			v.Items[0][0]++
			if v.Items[0][0] != 2 {
				t.Error("a reader sees the change of another one")
			}
			c.put(prices[0], "tea", i+1)
			c.waitForValue(0, prices, "tea", i+1)
			c.waitForValue(0, prices, "tea", i+1)
		}
	})
}
