package apitest

import (
	"encoding/binary"
	"errors"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	. "github.com/memberlist/memberlist"
	"github.com/memberlist/memberlist/internal/testutil/longtest"
	. "github.com/memberlist/memberlist/internal/testutil/nodetest"
)

// gossiper is a Delegate with a TransmitLimitedQueue, as in the guide. Its
// broadcasts begin with their number.
type gossiper struct {
	App
	node     *Memberlist
	queue    TransmitLimitedQueue
	forwards bool          // it queues each new broadcast again
	handling time.Duration // that NotifyMsg takes
	polls    atomic.Int64  // calls of GetBroadcasts

	mu     sync.Mutex
	copies map[uint32]int // by number; its own writes count as one
}

type numbered []byte

func (n numbered) Message() []byte          { return n }
func (numbered) Invalidates(Broadcast) bool { return false }
func (numbered) Finished()                  {}
func (numbered) UniqueBroadcast()           {}

func (g *gossiper) GetBroadcasts(overhead, limit int) [][]byte {
	g.polls.Add(1)
	return g.queue.GetBroadcasts(overhead, limit)
}

func (g *gossiper) NotifyMsg(msg []byte) {
	time.Sleep(g.handling)
	if g.isNew(msg) && g.forwards {
		g.queue.QueueBroadcast(numbered(msg))
	}
}

func (g *gossiper) isNew(msg []byte) bool {
	g.mu.Lock()
	defer g.mu.Unlock()
	number := binary.BigEndian.Uint32(msg)
	g.copies[number]++
	return g.copies[number] == 1
}

func (g *gossiper) write(number, size int) {
	msg := make([]byte, size)
	binary.BigEndian.PutUint32(msg, uint32(number))
	g.isNew(msg)
	g.queue.QueueBroadcast(numbered(msg))
}

// received returns the number of different broadcasts, and the most copies of one.
func (g *gossiper) received() (broadcasts, mostCopies int) {
	g.mu.Lock()
	defer g.mu.Unlock()
	for _, copies := range g.copies {
		mostCopies = max(mostCopies, copies)
	}
	return len(g.copies), mostCopies
}

// startGossipers starts a cluster of n gossipers that forward. change may be nil.
func startGossipers(env *Env, n int, change func(i int, g *gossiper, c *Config)) (all []*gossiper) {
	nodes := env.Cluster(n, func(c *Config) {
		g := &gossiper{forwards: true, copies: make(map[uint32]int)}
		g.queue.NumNodes, g.queue.RetransmitMult = func() int { return n }, c.RetransmitMult
		c.Delegate, c.EnableCompression = g, false
		if change != nil {
			change(len(all), g, c)
		}
		all = append(all, g)
	})
	for i, node := range nodes {
		all[i].node = node
	}
	time.Sleep(5 * time.Second)
	return all
}

// writeAtRate makes count writes at random members.
func writeAtRate(all []*gossiper, count, perSecond, size int) {
	random := rand.New(rand.NewPCG(1, 1))
	for number := range count {
		all[random.IntN(len(all))].write(number, size)
		time.Sleep(time.Duration(random.ExpFloat64() * float64(time.Second) / float64(perSecond)))
	}
}

func wantReceived(t *testing.T, all []*gossiper, want int) {
	t.Helper()
	for i, g := range all {
		if got, _ := g.received(); got != want {
			t.Errorf("member %d has %d of %d broadcasts", i, got, want)
		}
	}
}

// burst makes count writes of a packet each.
func (g *gossiper) burst(count int) {
	for number := range count {
		g.write(number, 800)
	}
}

// With two transmissions, random receivers would miss a member in most writes.
func TestEachBroadcastReachesEachMember(t *testing.T) {
	const count = 60
	for name, test := range map[string]struct {
		perSecond, size int
		configure       func(i int, c *Config)
	}{
		"few":              {10, 100, func(int, *Config) {}},
		"several packets":  {100, 800, func(int, *Config) {}},
		"burst":            {1e6, 400, func(int, *Config) {}},
		"zones":            {100, 400, func(i int, c *Config) { c.Zone = []string{"x", "x", "y", ""}[i%4] }},
		"large broadcasts": {100, 800, func(_ int, c *Config) { c.LargeBroadcastSize = 1 << 20 }},
		"rare rounds":      {10, 100, func(_ int, c *Config) { c.GossipInterval = 2 * time.Second }},
	} {
		t.Run(name, func(t *testing.T) {
			InVirtualTime(t, func(t *testing.T, env *Env) {
				all := startGossipers(env, longtest.Pick(9, 40), func(i int, g *gossiper, c *Config) {
					g.queue.NumNodes, g.queue.RetransmitMult = func() int { return 1 }, 2
					test.configure(i, c)
				})
				writeAtRate(all, count, test.perSecond, test.size)
				time.Sleep(15 * time.Second)
				wantReceived(t, all, count)
			})
		})
	}
}

// The successor must not use up transmissions: a cluster with members of other
// implementations depends on the random ones.
func TestTransmissionsGoToDifferentMembers(t *testing.T) {
	for _, members := range []int{5, 12} {
		t.Run(fmt.Sprint(members), func(t *testing.T) {
			InVirtualTime(t, func(t *testing.T, env *Env) {
				all := startGossipers(env, members, func(_ int, g *gossiper, _ *Config) { g.forwards = false })
				writeAtRate(all[:1], 50, 20, 10)
				time.Sleep(time.Second)
				for i, g := range all {
					if _, copies := g.received(); copies != 1 {
						t.Errorf("member %d has got %d copies of a broadcast", i, copies)
					}
				}
			})
		})
	}
}

// In a small cluster, the retransmissions make up for losses. So the successor
// gets its share of them, also while there are always new broadcasts.
func TestSmallClusterSharesRetransmissions(t *testing.T) {
	InVirtualTime(t, func(t *testing.T, env *Env) {
		all := startGossipers(env, 3, func(_ int, g *gossiper, _ *Config) { g.forwards = false })
		writeAtRate(all[:1], 50, 50, 10)
		time.Sleep(time.Second)
		for _, g := range all[1:] {
			if _, copies := g.received(); copies != 2 {
				t.Errorf("a member has got %d of the 4 copies of a broadcast", copies)
			}
		}
	})
}

// Many programs for small clusters do not forward. The length of the burst is a
// multiple of the number of receivers, so that taking turns would give the same
// packets to the same member again.
func TestBurstReachesSmallClusterDirectly(t *testing.T) {
	const count = 24
	for members := 3; members <= 5; members++ {
		InVirtualTime(t, func(t *testing.T, env *Env) {
			all := startGossipers(env, members, func(_ int, g *gossiper, _ *Config) { g.forwards = false })
			all[0].burst(count)
			time.Sleep(time.Second)
			wantReceived(t, all, count)
		})
	}
}

// Any one member may be the successor, and may have failed.
func TestBurstDoesNotWaitForTheSuccessor(t *testing.T) {
	InVirtualTime(t, func(t *testing.T, env *Env) {
		all := startGossipers(env, 7, func(_ int, g *gossiper, _ *Config) { g.forwards = false })
		all[0].burst(200)
		time.Sleep(100 * time.Millisecond)
		for i, g := range all {
			if got, _ := g.received(); got < 5 {
				t.Errorf("member %d has only %d broadcasts after 100 ms", i, got)
			}
		}
	})
}

// All packets of a burst would fill the successor's send queue.
func TestBurstReachesEachMemberOverASlowTransport(t *testing.T) {
	InVirtualTime(t, func(t *testing.T, env *Env) {
		const count = 100
		all := startGossipers(env, 9, func(_ int, _ *gossiper, c *Config) {
			Intercept(&Interceptor{Write: func([]byte, Address) error { time.Sleep(3 * time.Millisecond); return nil }})(c)
		})
		all[0].burst(count)
		time.Sleep(3 * time.Second)
		wantReceived(t, all, count)
	})
}

func TestLeaveSpreadsASmallBurstEvenly(t *testing.T) {
	InVirtualTime(t, func(t *testing.T, env *Env) {
		const count = 24
		all := startGossipers(env, 5, func(_ int, g *gossiper, _ *Config) { g.forwards = false })
		all[0].burst(count)
		if err := all[0].node.Leave(5 * time.Second); err != nil {
			t.Fatal(err)
		}
		wantReceived(t, all, count)
	})
}

// Steady writes always leave retransmissions in the queue.
func TestSteadyWritesStarveNoOtherBroadcast(t *testing.T) {
	t.Run("a long one in a second queue", func(t *testing.T) { wantSentBesideWrites(t, 1, 1200, 0) })
	t.Run("a large one", func(t *testing.T) { wantSentBesideWrites(t, 0, 5000, 1<<20) })
}

// wantSentBesideWrites adds a broadcast to one of two queues, while the first gets
// steady writes.
func wantSentBesideWrites(t *testing.T, queue, size, largeBroadcastSize int) {
	InVirtualTime(t, func(t *testing.T, env *Env) {
		queues := []*TransmitLimitedQueue{{RetransmitMult: 4}, {RetransmitMult: 4}}
		app := &App{Broadcasts: func(overhead, limit int) [][]byte {
			msgs := queues[0].GetBroadcasts(overhead, limit)
			for _, msg := range msgs {
				limit -= overhead + len(msg)
			}
			return append(msgs, queues[1].GetBroadcasts(overhead, limit)...)
		}}
		var arrived atomic.Bool
		receiver := &App{Msg: func(msg []byte) { arrived.CompareAndSwap(false, len(msg) == size) }}
		allowLarge := func(c *Config) { c.LargeBroadcastSize = largeBroadcastSize }
		sender := env.Create("a", app.Install, allowLarge)
		env.Join(env.Create("b", receiver.Install, allowLarge), sender)
		env.Join(env.Create("c", receiver.Install, allowLarge), sender)
		time.Sleep(5 * time.Second) // until no gossip round takes place
		for i := range 24 {
			queues[0].QueueBroadcast(make(numbered, 300))
			if i == 20 {
				queues[queue].QueueBroadcast(make(numbered, size))
			}
			time.Sleep(50 * time.Millisecond)
		}
		if !arrived.Load() {
			t.Error("the broadcast has not arrived after 200 ms")
		}
	})
}

// There is no state to hand over. Sending each broadcast to four members would
// take longer than Leave has.
func TestLeaveSendsEachBroadcastOnceFirst(t *testing.T) {
	InVirtualTime(t, func(t *testing.T, env *Env) {
		const count = 200
		var log LogRecorder
		all := startGossipers(env, 6, func(_ int, _ *gossiper, c *Config) { log.Install(c) })
		all[0].burst(count)
		if err := errors.Join(all[0].node.Leave(time.Second), all[0].node.Shutdown()); err != nil {
			t.Fatal(err)
		}
		time.Sleep(3 * time.Second)
		wantReceived(t, all, count)
		if len(log.Matching("this node leaves while it still has broadcasts to send, and could not hand its state over: if they are new, writes may be lost")) != 1 {
			t.Error("there is no warning, although some broadcasts went to only one member, which might have failed")
		}
	})
}

func TestSingleTransmissionsGoToAllMembers(t *testing.T) {
	InVirtualTime(t, func(t *testing.T, env *Env) {
		all := startGossipers(env, 5, func(_ int, g *gossiper, _ *Config) { g.forwards, g.queue.RetransmitMult = false, 1 })
		for number := range 8 {
			all[0].write(number, 10)
			time.Sleep(time.Second)
		}
		wantReceived(t, all[1:], 2)
	})
}

func TestSmallClusterSustainsItsRate(t *testing.T) {
	longtest.Require(t)
	for _, test := range []struct{ members, perSecond, size int }{{2, 900, 135}, {3, 900, 135}, {3, 150, 800}, {2, 150, 696}} {
		InVirtualTime(t, func(t *testing.T, env *Env) {
			all := startGossipers(env, test.members, nil)
			count := 2 * test.perSecond
			writeAtRate(all, count, test.perSecond, test.size)
			if left := all[0].queue.NumQueued(); left > count/10 {
				t.Errorf("%+v: %d of %d writes are still queued", test, left, count)
			}
			time.Sleep(time.Second)
			wantReceived(t, all, count)
		})
	}
}

// The default rate would need over two seconds for these writes.
func TestRaisedRateCarriesMoreWrites(t *testing.T) {
	InVirtualTime(t, func(t *testing.T, env *Env) {
		const count, perSecond = 3000, 10_000
		all := startGossipers(env, 5, func(_ int, _ *gossiper, c *Config) { c.BroadcastRate = 8 << 20 })
		writeAtRate(all, count, perSecond, 145)
		time.Sleep(200 * time.Millisecond)
		wantReceived(t, all, count)
		if left := all[0].queue.NumQueued(); left > 0 {
			t.Errorf("%d writes are still queued", left)
		}
	})
}

const backlogWarning = "NotifyMsg is too slow for the messages that arrive"

// The burst arrives within seconds, and NotifyMsg needs a minute for its copies.
func TestBurstReachesSlowMembers(t *testing.T) {
	longtest.Require(t)
	InVirtualTime(t, func(t *testing.T, env *Env) {
		const count = 3000
		log := &LogRecorder{Level: slog.LevelWarn}
		var events EventRecorder
		all := startGossipers(env, 5, func(i int, g *gossiper, c *Config) {
			g.handling = 3 * time.Millisecond
			c.HandoffQueueDepth += 100 * i // a higher value gives no less room than the default
			if i == 1 {
				log.Install(c)
				c.Events = &events
			}
		})
		writeAtRate(all[:1], count, 1e6, 135)
		time.Sleep(5 * time.Second)
		env.Join(env.Create("new"), all[0].node)
		time.Sleep(time.Second)
		if got, _ := all[1].received(); got == count || !strings.Contains(events.String(), "new") {
			t.Errorf("after %d of %d broadcasts, want a backlog and a join that has not waited for it", got, count)
		}
		time.Sleep(time.Minute)
		wantReceived(t, all, count)
		if warnings := log.Matching(backlogWarning); len(warnings) > 0 {
			t.Errorf("warnings for a harmless burst: %v", warnings)
		}
	})
}

func TestLastingOverloadWarnsBeforeDrops(t *testing.T) {
	InVirtualTime(t, func(t *testing.T, env *Env) {
		log := &LogRecorder{Level: slog.LevelWarn}
		all := startGossipers(env, 2, func(_ int, g *gossiper, c *Config) {
			g.handling, g.forwards, c.HandoffQueueDepth = 100*time.Millisecond, false, 100
			log.Install(c)
		})
		writeAtRate(all[:1], 200, 20, 10)
		warned, dropped := log.Matching(backlogWarning), log.Matching("messages for the application are dropped, because too many wait")
		if len(warned) == 0 || len(dropped) == 0 || !warned[0].Time.Before(dropped[0].Time) {
			t.Errorf("want a warning of the backlog before the one of drops, got %v and %v", warned, dropped)
		}
		time.Sleep(time.Minute) // for NotifyMsg
	})
}

func TestIdleNodePollsOnlyAtProbes(t *testing.T) {
	InVirtualTime(t, func(t *testing.T, env *Env) {
		all := startGossipers(env, 3, nil)
		writeAtRate(all, 100, 10, 10)
		time.Sleep(time.Second)
		before := all[0].polls.Load()
		time.Sleep(20 * time.Second)
		if polls := all[0].polls.Load() - before; polls > 21 {
			t.Errorf("%d calls of GetBroadcasts in 20 s, want one for each probe", polls)
		}
	})
}

// Only the first message of a second source may wait for a probe.
func TestSourceBesideQueueIsPolled(t *testing.T) {
	for name, take := range map[string]func(q *TransmitLimitedQueue, msg []byte) [][]byte{
		"it returns messages itself": func(_ *TransmitLimitedQueue, msg []byte) [][]byte { return [][]byte{msg} },
		"it fills the queue late": func(q *TransmitLimitedQueue, msg []byte) [][]byte {
			q.QueueBroadcast(numbered(msg))
			return nil
		},
	} {
		InVirtualTime(t, func(t *testing.T, env *Env) {
			queue, source := &TransmitLimitedQueue{RetransmitMult: 1}, make(chan []byte, 1)
			app := &App{Broadcasts: func(overhead, limit int) (msgs [][]byte) {
				if len(source) > 0 {
					msgs = take(queue, <-source)
				}
				return append(msgs, queue.GetBroadcasts(overhead, limit)...)
			}}
			var in MessageRecorder
			env.Join(env.Create("b", in.Install), env.Create("a", app.Install))
			for i, wait := 0, 1010*time.Millisecond; i < 10; i, wait = i+1, 210*time.Millisecond {
				time.Sleep(3333 * time.Millisecond)
				source <- []byte("message")
				time.Sleep(wait)
				if len(in.Take()) != 1 {
					t.Fatalf("%s: message %d has not arrived after %v", name, i, wait)
				}
			}
		})
	}
}

func TestStalledMemberGetsLargeBroadcasts(t *testing.T) {
	withSets(t, "a b c", func(t *testing.T, c *setCluster) {
		const count = 15
		large := func(i int) string { return fmt.Sprintf("%03000d", i) }
		c.Pause("b")
		for i := range count {
			c.sets["a"].queue.QueueBroadcast(numbered(large(i)))
			time.Sleep(200 * time.Millisecond)
		}
		c.Resume("b")
		time.Sleep(20 * time.Second)
		for i := range count {
			if !c.sets["b"].has(large(i)) {
				t.Errorf("a stall of 3 s has cost the member broadcast %d", i)
			}
		}
	}, func(s *keySet, c *Config) { s.onlyJoins, c.LargeBroadcastSize = true, 1<<20 })
}
