package cluster

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/memberlist/memberlist"
	"github.com/memberlist/memberlist/internal/testutil/longtest"
	"github.com/memberlist/memberlist/internal/testutil/nodetest"
)

var (
	hookQuery      = Query[int, int]{Name: "hook"} // its handler is a callback under test
	hookShardQuery = ShardQuery[int, int]{Name: "hook"}
	idleQuery      = Query[int, int]{Name: "idle"} // its handler returns at once
	idleShardQuery = ShardQuery[int, int]{Name: "idle"}
)

// A hooked node has every kind of callback. Each calls enter with its name.
type hooked struct {
	*Node
	enter  func(callback string)
	prices *Map[price]
	own    *Shards // only this node runs them
	shared *Shards // n0 runs them
}

func encrypt(conf *memberlist.Config) { conf.SecretKey = []byte("sixteen byte key") }

func (c *testCluster) newHooked(name string, enter func(h *hooked, callback string)) *hooked {
	h := new(hooked)
	h.enter = func(callback string) { enter(h, callback) }
	app := &nodetest.App{Entered: func(method string) {
		if method != "NotifyJoin" {
			h.enter(method)
		}
	}}
	app.Join = func(m *memberlist.Node) {
		if m.Name != name { // Start waits for the event about the node itself
			h.enter("NotifyJoin")
		}
	}
	c.opts = Options{
		Check:       func(context.Context) error { h.enter("Check"); return nil },
		KeysChanged: func([][]byte) error { h.enter("KeysChanged"); return nil },
		Propagator: Propagator{
			Inject:  func(context.Context, map[string]string) { h.enter("Inject") },
			Extract: func(ctx context.Context, _ map[string]string) context.Context { h.enter("Extract"); return ctx },
		},
	}
	h.Node = c.newWith(name, func(conf *memberlist.Config) { encrypt(conf); app.Install(conf) })
	c.opts = Options{}
	seeds := h.opts.Seeds
	h.opts.Seeds = func(ctx context.Context) ([]string, error) { h.enter("Seeds"); return seeds(ctx) }
	h.prices, h.own, h.shared = OpenMap[price](h.Node, "prices"), OpenShards(h.Node, "own", 1, WithSplitBrain()), OpenShards(h.Node, "shared", 1, WithSplitBrain())
	_ = hookQuery.Handle(h.Node, func(context.Context, string, int) (int, error) { h.enter("Query.Handle"); return 0, nil })
	_ = idleQuery.Handle(h.Node, func(context.Context, string, int) (int, error) { return 0, nil })
	go h.own.Run(c.t.Context(), func(ctx context.Context, shard Shard) {
		_ = hookShardQuery.Handle(shard, func(context.Context, string, int) (int, error) { h.enter("ShardQuery.Handle"); return 0, nil })
		h.enter("Shards.Run")
		<-ctx.Done()
	})
	return h
}

// startPartner starts n0, which has the map and the shards that a hooked node
// uses, and answers its queries.
func (c *testCluster) startPartner() *Node {
	c.opts.Propagator.Inject = func(_ context.Context, headers map[string]string) { headers["trace"] = "1" }
	n := c.add(c.newWith("n0", encrypt))
	_ = OpenMap[price](n, "prices").Put("tea", price{250})
	_ = idleQuery.Handle(n, func(context.Context, string, int) (int, error) { return 0, nil })
	go OpenShards(n, "shared", 1, WithSplitBrain()).Run(c.t.Context(), func(ctx context.Context, shard Shard) {
		_ = idleShardQuery.Handle(shard, func(context.Context, string, int) (int, error) { return 0, nil })
		<-ctx.Done()
	})
	return n
}

// errorOf returns the second result of a call.
func errorOf[T any](_ T, err error) error { return err }

// waitingMethods are the methods that wait for Start, or for other members.
var waitingMethods = map[string]func(context.Context, *hooked) error{
	"Sync": func(ctx context.Context, h *hooked) error {
		_ = h.prices.Put("milk", price{100})
		return h.Sync(ctx)
	},
	"Map.Wait":        func(ctx context.Context, h *hooked) error { return errorOf(OpenMap[int](h.Node, "late").Wait(ctx)) },
	"MemberMap.Wait":  func(ctx context.Context, h *hooked) error { return OpenMemberMap[int](h.Node, "load").Wait(ctx) },
	"Query.Call":      func(ctx context.Context, h *hooked) error { return errorOf(idleQuery.Call(ctx, h.Node, "n0", 0)) },
	"ShardQuery.Call": func(ctx context.Context, h *hooked) error { return errorOf(idleShardQuery.Call(ctx, h.shared, "", 0)) },
	"Shards.Do":       func(ctx context.Context, h *hooked) error { return h.own.Do(ctx, "", func(context.Context, Shard) {}) },
	"InspectMember":   func(ctx context.Context, h *hooked) error { return errorOf(h.InspectMember(ctx, "n0")) },
	"ChangeKeys":      func(ctx context.Context, h *hooked) error { return errorOf(h.ChangeKeys(ctx, ListKeys, nil)) },
	"RotateKey": func(ctx context.Context, h *hooked) error {
		return errorOf(h.RotateKey(ctx, []byte("sixteen byte key")))
	},
	"Query.CallAll": func(ctx context.Context, h *hooked) error {
		for r := range idleQuery.CallAll(ctx, h.Node, 0) {
			if r.Err != nil && r.From == "n0" { // other members have no handler
				return r.Err
			}
		}
		return nil
	},
	"Map.Watch": func(ctx context.Context, h *hooked) error {
		for range h.prices.Watch(ctx) {
			break
		}
		return ctx.Err()
	},
	"WatchMembers": func(ctx context.Context, h *hooked) error {
		for m := range h.WatchMembers(ctx, Filter{Status: Serving}) {
			if m.Name == "n0" {
				break
			}
		}
		return ctx.Err()
	},
	"Drain": func(ctx context.Context, h *hooked) error { return h.Drain(ctx) },
	"Close": func(_ context.Context, h *hooked) error { return h.Close() },
}

var (
	eventCallbacks = []string{"NotifyJoin", "NotifyLeave", "NotifyUpdate", "NotifyConflict", "NotifyPingComplete"}
	// earlyCallbacks may be called while Start waits. Start does not depend on them.
	earlyCallbacks = slices.Concat(eventCallbacks, []string{"NotifyMsg", "GetBroadcasts", "AckPayload", "Query.Handle", "Extract", "KeysChanged", "Check"})
	// allCallbacks adds those that Start needs, and those that only run after it.
	allCallbacks = slices.Concat(earlyCallbacks, []string{
		"NodeMeta", "LocalState", "MergeRemoteState", "NotifyAlive", "NotifyMerge", "Seeds",
		"Inject", "Update", "Shards.Run", "Shards.Do", "ShardQuery.Handle",
	})
)

// waitsForCallback reports whether a method is documented to wait until the
// callback has returned. The method then ends with its timeout.
func waitsForCallback(method, callback string) bool {
	switch callback {
	case "Shards.Run", "Shards.Do", "ShardQuery.Handle":
		return method == "Drain" || method == "Close"
	case "KeysChanged":
		return method == "ChangeKeys" || method == "RotateKey"
	}
	return false
}

// Each callback calls each method that waits, during Start and after it. The
// method must succeed, and so must Start.
func TestMethodsInsideCallbacks(t *testing.T) {
	t.Parallel()
	random := rand.New(rand.NewPCG(longtest.Seed(t), 0))
	for _, when := range []string{"during Start", "after Start"} {
		callbacks := allCallbacks
		if when == "during Start" {
			callbacks = earlyCallbacks
		}
		for _, callback := range callbacks {
			for _, method := range slices.Sorted(maps.Keys(waitingMethods)) {
				if callback == "Seeds" && method == "Close" { // which waits for it without a timeout
					continue
				}
				isCommon := callback == "NotifyJoin" && (method == "Sync" || method == "Map.Wait")
				if random.IntN(16) > 0 && !isCommon && !longtest.Enabled() {
					continue
				}
				t.Run(strings.Join([]string{when, callback, method}, "/"), func(t *testing.T) {
					t.Parallel()
					run(t, 0, func(_ *testing.T, c *testCluster) { c.callInCallback(when == "during Start", callback, method) })
				})
			}
		}
	}
}

// callInCallback makes a callback of a new node call a method of that node.
func (c *testCluster) callInCallback(duringStart bool, callback, method string) {
	t, partner := c.t, c.startPartner()
	ctx, cancel := context.WithTimeout(t.Context(), 2*time.Minute)
	defer cancel()
	var armed atomic.Bool
	entered, result := make(chan struct{}), make(chan error, 1)
	h := c.newHooked("h", func(h *hooked, name string) {
		if name == callback && armed.CompareAndSwap(true, false) {
			close(entered)
			result <- waitingMethods[method](ctx, h)
		}
	})
	if duringStart && callback != "Check" { // which Start calls last
		h.opts.MinMembers, h.opts.BootstrapTimeout = 3, time.Minute // so Start waits for the node "last"
	}
	armed.Store(duringStart && (callback == "NotifyJoin" || callback == "Check"))
	started := make(chan error, 1)
	go func() { started <- h.Start(ctx) }()
	if !armed.Load() {
		time.Sleep(time.Second)
		armed.Store(!isClosed(entered))
		c.trigger(ctx, callback, h, partner)
	}
	select {
	case <-entered:
	case <-ctx.Done():
		t.Fatal("the callback is not called")
	}
	if h.opts.MinMembers > 0 {
		time.Sleep(time.Second)
		c.mustStart(c.newWith("last", encrypt))
	}
	if err := <-result; err != nil && !waitsForCallback(method, callback) {
		t.Errorf("the method returns: %v", err)
	}
	if err := <-started; err != nil && method != "Close" {
		t.Errorf("Start returns: %v", err)
	}
	if _, ok := h.prices.Get("tea"); !ok && method != "Close" {
		t.Error("the node lacks the map")
	}
}

// trigger causes a call of a callback of h, unless that is called periodically.
func (c *testCluster) trigger(ctx context.Context, callback string, h *hooked, partner *Node) {
	list, self := partner.Memberlist(), h.Memberlist().LocalNode()
	other := func(name string) *memberlist.Memberlist {
		return c.net.Create(c.net.LANConfig("other"), encrypt, func(conf *memberlist.Config) {
			conf.Name, conf.Delegate = name, &nodetest.App{State: func(bool) []byte { return []byte("state") }}
		})
	}
	switch callback {
	case "NotifyJoin", "NotifyLeave", "NotifyAlive", "NotifyMerge", "LocalState", "MergeRemoteState":
		m := other("other")
		go func() {
			_, _ = m.Join([]string{self.Address()}) // fails if the callback closes the node
			_ = m.Leave(time.Second)
		}()
	case "NotifyConflict":
		go other("n0").Join([]string{self.Address()})
	case "NotifyUpdate":
		go list.UpdateMeta(ctx, []byte("changed"))
	case "NodeMeta":
		go h.Memberlist().UpdateNode(time.Second)
	case "NotifyMsg":
		_ = list.SendBestEffort(self, []byte("hello"))
	case "Query.Handle", "Extract":
		go hookQuery.Call(ctx, partner, "h", 0)
	case "Inject":
		go idleQuery.Call(ctx, h.Node, "n0", 0)
	case "KeysChanged":
		go partner.ChangeKeys(ctx, InstallKey, []byte("another key, too"))
	case "Update":
		go h.prices.Update("coffee", func(p price, _ bool) (price, error) { h.enter(callback); return p, nil })
	case "Shards.Do":
		go h.own.Do(ctx, "", func(context.Context, Shard) { h.enter(callback) })
	case "ShardQuery.Handle":
		go hookShardQuery.Call(ctx, h.own, "", 0)
	}
}

// A program may build its own list of members in NotifyJoin. Ping results arrive
// meanwhile, so the queue of events does not get shorter.
func TestStartWaitsForEventsThatReturn(t *testing.T) {
	t.Parallel()
	run(t, 5, func(t *testing.T, c *testCluster) {
		var joined atomic.Int64
		app := &nodetest.App{Join: func(*memberlist.Node) { time.Sleep(700 * time.Millisecond); joined.Add(1) }}
		n := c.newWith("late", func(conf *memberlist.Config) { conf.Events, conf.Ping = app, app })
		if _, err := c.startTime(n, c.net.Addr("n0")); err != nil || joined.Load() != 6 {
			t.Errorf("Start returns %v after %d of 6 calls of NotifyJoin", err, joined.Load())
		}
	})
}

// The node waits for each of these quick calls. Together they outlast the context.
func TestStartObeysContextDuringEvents(t *testing.T) {
	t.Parallel()
	run(t, 5, func(t *testing.T, c *testCluster) {
		app := &nodetest.App{Join: func(*memberlist.Node) { time.Sleep(90 * time.Millisecond) }}
		n := c.newWith("late", func(conf *memberlist.Config) { conf.Events = app })
		ctx, cancel := context.WithTimeout(t.Context(), 200*time.Millisecond)
		defer cancel()
		result := make(chan error)
		go func() { result <- n.Start(ctx) }()
		<-ctx.Done()
		if time.Sleep(time.Millisecond); n.stopping.Err() == nil {
			t.Error("Start has not begun to close the node")
		}
		if err := <-result; !errors.Is(err, context.DeadlineExceeded) {
			t.Error("Start returns", err)
		}
	})
}

// A slow NotifyJoin must not make the node conclude that it has all members, or
// that they share no data. Start waits only for the event about the node itself.
func TestStartDoesNotWaitForStuckEvents(t *testing.T) {
	t.Parallel()
	run(t, 2, func(t *testing.T, c *testCluster) {
		const (
			delay = 15 * time.Second
			plain = 3 // members that do not use this package
		)
		_ = openMaps(c.nodes)[0].Put("tea", price{250})
		for i := range plain {
			c.net.Join(c.net.Create(c.net.LANConfig(fmt.Sprint("plain", i))), "n0")
		}
		time.Sleep(30 * time.Second)
		app := &nodetest.App{Join: func(*memberlist.Node) { time.Sleep(delay) }}
		n := c.newWith("late", func(conf *memberlist.Config) { conf.Events = app })
		prices, _ := OpenMap[price](n, "prices"), OpenMap[int](n, "nobody has it")
		took, err := c.startTime(n, c.net.Addr("n0"))
		_, hasMap := prices.Get("tea")
		if members := len(n.Members(Filter{})); err != nil || took >= 2*delay || !hasMap || members != 3 {
			t.Errorf("Start returns %v after %v, with %d of 3 members; has the map: %v", err, took, members, hasMap)
		}
		if _, err := n.Memberlist().Join([]string{c.net.Addr("n0")}); err != nil {
			t.Fatal(err)
		}
		if calls := app.RecordedCalls("NotifyJoin"); strings.Count(calls, "NotifyJoin") != 3+plain {
			t.Error("Join has not waited for the events:", calls)
		}
	})
}
