package cluster

import (
	"context"
	"errors"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/memberlist/memberlist"
	"github.com/memberlist/memberlist/memberlisttest"
)

// fetch is a query whose response has the requested length.
var fetch = Query[int, []byte]{Name: "fetch"}

func handleFetch(n *Node) {
	_ = fetch.Handle(n, func(_ context.Context, _ string, size int) ([]byte, error) { return make([]byte, size), nil })
}

func TestLongResponsesDoNotWaitForEachOther(t *testing.T) {
	t.Parallel()
	run(t, 2, func(t *testing.T, c *testCluster) {
		const roundTrip = 20 * time.Millisecond
		handleFetch(c.nodes[1])
		c.net.SetAll(memberlisttest.Conditions{Latency: roundTrip / 2})
		var calls sync.WaitGroup
		for range 500 {
			time.Sleep(roundTrip / 200)
			calls.Go(func() {
				begun := time.Now()
				_, err := fetch.Call(t.Context(), c.nodes[0], "n1", 2000)
				if took := time.Since(begun); err != nil || took > 4*roundTrip {
					t.Errorf("Call returned %v after %v, want the response within four round trips", err, took)
				}
			})
		}
		calls.Wait()
	})
}

func TestOverloadedMemberSaysSo(t *testing.T) {
	t.Parallel()
	run(t, 2, func(t *testing.T, c *testCluster) {
		work := Query[int, int]{Name: "work"}
		var runs, served atomic.Int32
		_ = work.Handle(c.nodes[1], func(context.Context, string, int) (int, error) {
			runs.Add(1)
			time.Sleep(3 * time.Second)
			return 0, nil
		})
		var calls sync.WaitGroup
		for i := range 4 * maxHandlers {
			calls.Go(func() {
				begun := time.Now()
				_, err := work.Call(t.Context(), c.nodes[i%2], "n1", 0) // half of them are its own
				if err == nil {
					served.Add(1)
				} else if took := time.Since(begun); !errors.Is(err, ErrOverloaded) || !errors.Is(err, ErrNoResponse) || took > 5100*time.Millisecond {
					t.Errorf("Call returned %v after %v, want ErrOverloaded after 5 seconds", err, took)
				}
			})
		}
		calls.Wait()
		time.Sleep(time.Minute)
		if served.Load() != 2*maxHandlers || runs.Load() != served.Load() {
			t.Errorf("%d calls were served and the handler ran %d times, want %d", served.Load(), runs.Load(), 2*maxHandlers)
		}
	})
}

func TestBurstOfCallsIsServed(t *testing.T) {
	t.Parallel()
	run(t, 2, func(t *testing.T, c *testCluster) {
		slow := Query[int, int]{Name: "slow"}
		_ = slow.Handle(c.nodes[1], func(context.Context, string, int) (int, error) { time.Sleep(100 * time.Millisecond); return 0, nil })
		c.net.SetAll(memberlisttest.Conditions{Latency: time.Millisecond})
		callAtOnce(t, 5000, func(i int) error {
			_, err := slow.Call(t.Context(), c.nodes[i%2], "n1", 0) // half of them are its own
			return err
		})
	})
}

// callAtOnce makes concurrent calls, which must all succeed.
func callAtOnce(t *testing.T, count int, call func(i int) error) {
	t.Helper()
	failed := make(chan error, count)
	var calls sync.WaitGroup
	for i := range count {
		calls.Go(func() {
			if err := call(i); err != nil {
				failed <- err
			}
		})
	}
	if calls.Wait(); len(failed) > 0 {
		t.Errorf("%d of %d calls have failed, the first with: %v", len(failed), count, <-failed)
	}
}

// blockedDelegate does not return from NotifyMsg until the channel is closed.
type blockedDelegate struct{ release chan struct{} }

func (blockedDelegate) NodeMeta(int) []byte             { return nil }
func (blockedDelegate) GetBroadcasts(int, int) [][]byte { return nil }
func (blockedDelegate) LocalState(bool) []byte          { return nil }
func (blockedDelegate) MergeRemoteState([]byte, bool)   {}
func (d blockedDelegate) NotifyMsg([]byte)              { <-d.release }

// The application's NotifyMsg blocks, and another query has no free handler.
// Neither delays a call.
func TestCallsPassBlockedDelegateAndHandlers(t *testing.T) {
	t.Parallel()
	run(t, 2, func(t *testing.T, c *testCluster) {
		release := make(chan struct{})
		n := c.newWith("blocked", func(conf *memberlist.Config) { conf.Delegate = blockedDelegate{release: release} })
		count, hang := Query[int, int]{Name: "count"}, Query[int, int]{Name: "hang"}
		var runs atomic.Int32
		_ = count.Handle(n, func(context.Context, string, int) (int, error) { runs.Add(1); return 0, nil })
		_ = hang.Handle(n, func(context.Context, string, int) (int, error) { <-release; return 0, nil })
		if err := n.Start(t.Context()); err != nil {
			t.Fatal(err)
		}
		for range 2 * maxHandlers {
			go hang.Call(t.Context(), c.nodes[1], "blocked", 0)
		}
		time.Sleep(5 * time.Second)
		_ = c.nodes[0].Memberlist().SendBestEffort(n.Memberlist().LocalNode(), []byte("block"))
		const calls = 20
		for i := range calls {
			time.Sleep(5 * time.Second)
			begun := time.Now()
			if _, err := count.Call(t.Context(), c.nodes[min(i, 1)], "blocked", 0); err != nil || time.Since(begun) > 0 {
				t.Errorf("call %d returned %v after %v", i, err, time.Since(begun))
			}
		}
		close(release)
		if time.Sleep(time.Second); runs.Load() != calls {
			t.Errorf("the handler ran %d times for %d calls", runs.Load(), calls)
		}
	})
}

// Both members accept far fewer streams than the link would use.
func TestLongCallsKeepToMaxStreamsPerSource(t *testing.T) {
	t.Parallel()
	for _, limit := range []int{1, 4} {
		run(t, 1, func(t *testing.T, c *testCluster) {
			echo := Query[[]byte, []byte]{Name: "echo"}
			start := func(name string) *Node {
				n := c.newWith(name, func(conf *memberlist.Config) { conf.MaxStreamsPerSource = limit })
				_ = echo.Handle(n, func(_ context.Context, _ string, value []byte) ([]byte, error) { return value, nil })
				if err := n.Start(t.Context()); err != nil {
					t.Fatal(err)
				}
				return n
			}
			caller, _ := start("caller"), start("called")
			c.net.SetAll(memberlisttest.Conditions{Latency: time.Millisecond})
			time.Sleep(time.Minute)
			value := make([]byte, 100_000)
			callAtOnce(t, 64, func(int) error {
				ctx, cancel := context.WithTimeout(t.Context(), 2*time.Second)
				defer cancel()
				_, err := echo.Call(ctx, caller, "called", value)
				return err
			})
		})
	}
}

// The packets of so many calls and their repetitions would overflow the queue of
// the receiver.
func TestManyCallsAtOnceLoseNoPackets(t *testing.T) {
	t.Parallel()
	run(t, 2, func(t *testing.T, c *testCluster) {
		slow := Query[int, int]{Name: "slow"}
		_ = slow.Handle(c.nodes[1], func(context.Context, string, int) (int, error) { time.Sleep(60 * time.Millisecond); return 0, nil })
		c.net.SetAll(memberlisttest.Conditions{Latency: time.Millisecond})
		time.Sleep(time.Second)
		packetsBefore, begun := c.nodes[1].Memberlist().Stats().Packets.In, time.Now()
		var calls sync.WaitGroup
		for range 3000 {
			calls.Go(func() {
				if _, err := slow.Call(t.Context(), c.nodes[0], "n1", 0); err != nil {
					t.Error(err)
				}
			})
		}
		calls.Wait()
		if took, packets := time.Since(begun), c.nodes[1].Memberlist().Stats().Packets.In-packetsBefore; took > time.Second || packets > 600 {
			t.Errorf("3,000 calls took %v and %d packets", took, packets)
		}
	})
}

// So many calls prefer streams, but a firewall refuses these.
func TestManyCallsAtOnceWithoutStreams(t *testing.T) {
	t.Parallel()
	run(t, 2, func(t *testing.T, c *testCluster) {
		handleFetch(c.nodes[1])
		time.Sleep(time.Minute) // until no connection is kept
		c.net.SetAll(memberlisttest.Conditions{Latency: time.Millisecond, Refuse: 1})
		var calls sync.WaitGroup
		for range 300 {
			calls.Go(func() {
				if _, err := fetch.Call(t.Context(), c.nodes[0], "n1", 10); err != nil {
					t.Error(err)
				}
			})
		}
		calls.Wait()
	})
}

// The member stalls, its streams break, and a tenth of the packets is lost.
func TestLongCallsOutlastFaults(t *testing.T) {
	t.Parallel()
	run(t, 3, func(t *testing.T, c *testCluster) {
		echo := Query[[]byte, []byte]{Name: "echo"}
		var runs atomic.Int32
		_ = echo.Handle(c.nodes[1], func(_ context.Context, _ string, value []byte) ([]byte, error) { runs.Add(1); return value, nil })
		c.net.SetAll(memberlisttest.Conditions{Latency: 10 * time.Millisecond, Loss: 0.1})
		time.AfterFunc(time.Second, func() { c.net.Break("n0", "n1") })
		time.AfterFunc(2*time.Second, func() { c.net.Pause("n1") })
		time.AfterFunc(4*time.Second, func() { c.net.Resume("n1") })
		const count = 500
		var calls sync.WaitGroup
		for i := range count {
			time.Sleep(10 * time.Millisecond)
			calls.Go(func() {
				size := []int{100, 2000, 40_000}[i%3]
				if got, err := echo.Call(t.Context(), c.nodes[0], "n1", make([]byte, size)); err != nil || len(got) != size {
					t.Errorf("call %d returned %d of %d bytes, %v", i, len(got), size, err)
				}
			})
		}
		calls.Wait()
		if runs.Load() != count {
			t.Errorf("the handler ran %d times for %d calls", runs.Load(), count)
		}
	})
}

// blockingTransport loses the packets for one member.
type blockingTransport struct {
	*memberlisttest.Transport
	blocked string
}

func (b blockingTransport) WriteToAddress(packet []byte, to memberlist.Address) (time.Time, error) {
	if to.Name == b.blocked {
		return time.Now(), nil
	}
	return b.Transport.WriteToAddress(packet, to)
}

// Both members exchange packets with a third one, so their probes look well.
func TestShardQueryBetweenMembersWithoutPackets(t *testing.T) {
	t.Parallel()
	run(t, 1, func(t *testing.T, c *testCluster) {
		sleep := ShardQuery[time.Duration, int]{Name: "sleep"}
		start := func(name, blocked string) *Shards {
			n := c.newWith(name, func(conf *memberlist.Config) {
				conf.Transport = blockingTransport{conf.Transport.(*memberlisttest.Transport), blocked}
			})
			shards := OpenShards(n, "jobs", 1, WithSplitBrain())
			if err := n.Start(t.Context()); err != nil {
				t.Fatal(err)
			}
			return shards
		}
		owner, caller := start("owner", "caller"), start("caller", "owner")
		go owner.Run(t.Context(), func(ctx context.Context, shard Shard) {
			_ = sleep.Handle(shard, func(_ context.Context, _ string, d time.Duration) (int, error) { time.Sleep(d); return 0, nil })
			<-ctx.Done()
		})
		time.Sleep(time.Minute)
		call := func(work time.Duration) error {
			ctx, cancel := context.WithTimeout(t.Context(), 100*time.Millisecond)
			defer cancel()
			_, err := sleep.Call(ctx, caller, "key", work)
			return err
		}
		if err := call(time.Second); !errors.Is(err, ErrNoResponse) {
			t.Errorf("the slow call returned %v", err)
		}
		for i := range 20 {
			time.Sleep(time.Second)
			if err := call(0); err != nil {
				t.Fatalf("call %d after the timeout: %v", i, err)
			}
		}
	})
}

// A host vanishes while a long value is on its way there. Its member returns on
// another host before that stream times out.
func TestMemberOnNewHostGetsDataAtOnce(t *testing.T) {
	t.Parallel()
	run(t, 2, func(t *testing.T, c *testCluster) {
		texts := openTexts(c.nodes)[0]
		time.Sleep(5 * time.Second)
		c.net.Partition([]string{"n1"})
		long := strings.Repeat("x", 10_000)
		_ = texts.Put("lost", long)
		time.Sleep(time.Second)
		begun := time.Now()
		moved := c.newWith("new host", func(conf *memberlist.Config) { conf.Name = "n1" })
		moved.opts.BootstrapTimeout = 10 * time.Second
		copied := OpenMap[string](moved, "texts")
		if err := moved.Start(t.Context()); err != nil {
			t.Fatal(err)
		}
		_ = texts.Put("new", long)
		c.eventually(time.Second, "the new process has both values", func() bool { return countKeys(copied) == 2 })
		if took := time.Since(begun); took > 6*time.Second {
			t.Errorf("that took %v", took)
		}
	})
}
