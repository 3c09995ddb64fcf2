package apitest

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	. "github.com/memberlist/memberlist"
	"github.com/memberlist/memberlist/internal/core/engine"
	"github.com/memberlist/memberlist/internal/core/memnet"
	"github.com/memberlist/memberlist/internal/core/stream"
	"github.com/memberlist/memberlist/internal/core/wire"
	"github.com/memberlist/memberlist/internal/testutil/longtest"
	. "github.com/memberlist/memberlist/internal/testutil/nodetest"
	"github.com/memberlist/memberlist/internal/util/task"
)

// selectFunc is a function that implements NodeSelectionDelegate.
type selectFunc func([]*NodeState) ([]*NodeState, *NodeState)

func (f selectFunc) SelectNodes(nodes []*NodeState) ([]*NodeState, *NodeState) { return f(nodes) }

// inZone returns the nodes of a zone. The metadata of a node is the name of its
// zone.
func inZone(nodes []*NodeState, zone string) (selected []*NodeState) {
	for _, n := range nodes {
		if string(n.Meta) == zone {
			selected = append(selected, n)
		}
	}
	return selected
}

// Node a0 broadcasts user messages. Only the members that its NodeSelection has
// selected must receive them. The other nodes do not forward the messages. The
// first letter of a node name is the zone of the node.
func TestNodeSelection(t *testing.T) {
	for _, c := range []struct {
		name  string
		nodes selectFunc
		want  string // the members that receive messages
	}{
		{"no delegate", nil, "a1 a2 b1 b2"},
		{"all members", func(all []*NodeState) ([]*NodeState, *NodeState) { return all, nil }, "a1 a2 b1 b2"},
		{"one zone", func(all []*NodeState) ([]*NodeState, *NodeState) { return inZone(all, "a"), nil }, "a1 a2"},
		{"one zone and a preferred member", func(all []*NodeState) ([]*NodeState, *NodeState) {
			i := slices.IndexFunc(all, func(n *NodeState) bool { return n.Name == "b2" })
			if i < 0 { // b2 has not joined yet
				return inZone(all, "a"), nil
			}
			return append(inZone(all, "a"), nil), all[i] // nil must be ignored
		}, "a1 a2 b2"},
		{"no member", func([]*NodeState) ([]*NodeState, *NodeState) { return nil, nil }, ""},
	} {
		t.Run(c.name, func(t *testing.T) {
			InVirtualTime(t, func(t *testing.T, env *Env) {
				calls := 0
				sender := &App{Broadcasts: func(int, int) [][]byte {
					calls++
					return [][]byte{fmt.Append(nil, calls)} // a new message in each call
				}}
				self := env.Create("a0", func(conf *Config) {
					conf.Delegate, conf.ProbeInterval, conf.PushPullInterval = sender, 0, 0
					if c.nodes != nil {
						conf.NodeSelection = c.nodes
					}
				})
				receivers := map[string]*App{}
				for _, name := range []string{"a1", "a2", "b1", "b2"} {
					app := new(App)
					receivers[name] = app
					env.Join(env.Create(name, NoTimers, func(conf *Config) { conf.Meta, conf.Delegate = []byte(name[:1]), app }), self)
				}
				synctest.Sleep(engine.SelectionPause) // until SelectNodes is called for the last join
				for _, app := range receivers {
					app.Reset()
				}
				synctest.Sleep(20 * time.Second) // 100 gossip rounds
				var got []string
				for name, app := range receivers {
					if app.RecordedCalls("NotifyMsg") != "" {
						got = append(got, name)
					}
				}
				if slices.Sort(got); strings.Join(got, " ") != c.want {
					t.Errorf("messages to %v, want %s", got, c.want)
				}
			})
		})
	}
}

// selectCalls is a NodeSelectionDelegate that selects all members and records
// the calls.
type selectCalls struct {
	mu    sync.Mutex
	calls int
	nodes string // the argument of the latest call: name, state, incarnation and StateChange of each node
}

func (c *selectCalls) SelectNodes(nodes []*NodeState) ([]*NodeState, *NodeState) {
	var all []string
	for _, n := range nodes {
		all = append(all, fmt.Sprint(n.Name, " ", n.State, " ", n.Incarnation, " ", n.StateChange.UTC().Format("15:04:05")))
	}
	slices.Sort(all)
	c.mu.Lock()
	defer c.mu.Unlock()
	c.calls++
	c.nodes = strings.Join(all, ", ")
	return nodes, nil
}

// latest returns the number of calls so far, and the argument of the latest
// call.
func (c *selectCalls) latest() (calls int, nodes string) {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.calls, c.nodes
}

// SelectNodes gets all members with their current states. It is called when a
// member changes, and once a second. The virtual time starts at 00:00:00.
func TestSelectNodesSeesAllMembers(t *testing.T) {
	InVirtualTime(t, func(t *testing.T, env *Env) {
		calls := new(selectCalls)
		a := env.Create("a", func(c *Config) { c.NodeSelection, c.PushPullInterval = calls, 0 })
		failing := env.Create("b")
		env.Join(failing, a)
		c := env.Create("c")
		env.Join(c, a)
		synctest.Sleep(engine.SelectionPause)
		if _, nodes := calls.latest(); nodes != "a alive 1 00:00:00, b alive 1 00:00:00, c alive 1 00:00:00" {
			t.Errorf("after the joins: %s", nodes)
		}
		before, _ := calls.latest()
		synctest.Sleep(10 * time.Second)
		if after, _ := calls.latest(); after-before != 10 {
			t.Errorf("%d calls in 10 s without changes, want 10", after-before)
		}
		time.Sleep(300 * time.Millisecond) // the next periodic call is not due when c leaves
		if err := c.Leave(time.Second); err != nil {
			t.Fatal(err)
		}
		synctest.Sleep(engine.SelectionPause)
		if _, nodes := calls.latest(); !strings.Contains(nodes, "c left 1 00:00:10") {
			t.Errorf("after c has left: %s", nodes)
		}
		failing.Shutdown()
		synctest.Sleep(30 * time.Second)
		if _, nodes := calls.latest(); !strings.Contains(nodes, "b dead 1 ") {
			t.Errorf("after b has failed: %s", nodes)
		}
	})
}

func TestNodeState(t *testing.T) {
	for state, want := range map[NodeStateType]bool{StateAlive: false, StateSuspect: false, StateDead: true, StateLeft: true} {
		n := &NodeState{Name: "a", Addr: []byte{10, 0, 0, 1}, Port: 7946, State: state}
		if n.DeadOrLeft() != want {
			t.Errorf("%v: DeadOrLeft is %v", state, !want)
		}
		if full := n.FullAddress(); n.Address() != "10.0.0.1:7946" || full.Addr != n.Address() || full.Name != "a" {
			t.Errorf("addresses %s and %v", n.Address(), full)
		}
	}
}

// PushPullNodes is the number of push/pulls per PushPullInterval. 0 means 1. In
// this test, only node a starts push/pulls. Each of them causes one call of
// LocalState on another node, and the test counts these calls.
func TestPushPullNodesIsUsed(t *testing.T) {
	for nodes, want := range map[int]int{0: 1, 1: 1, 3: 3} {
		t.Run(fmt.Sprint(nodes), func(t *testing.T) {
			InVirtualTime(t, func(t *testing.T, env *Env) {
				a := env.Create("a", func(c *Config) { c.PushPullNodes, c.Delegate = nodes, new(App) })
				app := new(App)
				for i := range 4 {
					env.Join(env.Create(fmt.Sprint("m", i), NoTimers, func(c *Config) { c.Delegate = app }), a)
				}
				synctest.Sleep(2 * time.Minute) // the push/pulls after the joins have ended
				app.Reset()
				synctest.Sleep(10 * Conf(a).PushPullInterval)
				if got := strings.Count(app.RecordedCalls("LocalState"), "LocalState"); got != 10*want {
					t.Errorf("%d push/pulls in 10 intervals, want %d", got, 10*want)
				}
			})
		})
	}
}

// faultyCluster is a cluster of six nodes with the names a to f. Node a has a
// fault, for example a delegate that blocks. The nodes b, c, d and e are
// healthy. Node f crashes later.
type faultyCluster struct {
	*Env
	nodes []*Memberlist
	app   *App          // the delegates of node a
	write atomic.Value  // a func([]byte, Address) error, called before node a sends a packet
	dial  atomic.Value  // a func(Address, time.Duration) (net.Conn, bool, error), called before node a opens a stream
	stuck chan struct{} // functions that must block receive from it; closed at the end of the test
	log   *LogRecorder  // the log of the nodes b to f
}

// fault is a fault of node a or its environment.
type fault struct {
	desc   string
	tweak  func(w *faultyCluster, c *Config) // changes the configuration of node a
	begin  func(w *faultyCluster)            // starts the fault; called after all nodes have joined
	silent bool                              // node a sends nothing, so the others correctly declare it dead
}

// nodeFaults returns the faults to test.
func nodeFaults() (all []fault) {
	for _, method := range delegateMethods {
		all = append(all, fault{desc: method + " blocks", begin: func(w *faultyCluster) {
			callIn(w.app, method, func() { <-w.stuck })
			triggerEvents(w.nodes[0], w.nodes[1], w.FakeNode("new"))
		}})
	}
	return append(all,
		fault{desc: "nothing is wrong", begin: func(*faultyCluster) {}},
		fault{desc: "NodeMeta blocks", begin: func(w *faultyCluster) {
			w.app.Set(func() { w.app.Meta = func() []byte { <-w.stuck; return nil } })
			go w.nodes[0].UpdateNode(0)
		}},
		fault{desc: "the event channel is full", tweak: func(w *faultyCluster, c *Config) {
			ch := make(chan NodeEvent, 1)
			c.Events = &ChannelEventDelegate{Ch: ch}
			go func() { <-w.stuck; <-ch }() // at the end, the blocked sender must return
		}, begin: func(*faultyCluster) {}},
		fault{desc: "WriteTo blocks", silent: true, begin: func(w *faultyCluster) {
			w.write.Store(func([]byte, Address) error { <-w.stuck; return nil })
		}},
		fault{desc: "WriteTo blocks for one destination", begin: func(w *faultyCluster) {
			e := w.nodes[4].LocalNode().Address()
			w.write.Store(func(_ []byte, to Address) error {
				if to.Addr == e {
					<-w.stuck
				}
				return nil
			})
		}},
		fault{desc: "DialTimeout blocks and ignores its limit", begin: func(w *faultyCluster) {
			w.dial.Store(func(Address, time.Duration) (net.Conn, bool, error) {
				<-w.stuck
				return nil, true, errors.New("dial timeout")
			})
			for range 50 {
				go w.nodes[0].SendReliable(w.nodes[1].LocalNode(), []byte("x"))
			}
		}},
		fault{desc: "peers accept and never read or write", begin: func(w *faultyCluster) {
			body := RandomBytes(memnet.BufferSize + 16<<10) // more than a stream buffers, so that each sender blocks
			// MaxAbandoned limits the number of connection attempts that hang.
			// It must not limit streams whose peer does not read.
			for range task.MaxAbandoned + 64 {
				peer := NodeAt(w.SilentAddr("silent"), "mute")
				go w.nodes[0].SendReliable(peer, body)
			}
		}},
		fault{desc: "peers open streams and send nothing", begin: func(w *faultyCluster) {
			for range 2 * stream.MaxStreams {
				w.openSlowStream(nil, 0)
			}
		}},
		fault{desc: "peers send a byte per second", begin: func(w *faultyCluster) {
			head := wire.PushPullHeader{Nodes: 1000, UserStateLen: 1 << 20, Join: true}
			for range stream.MaxStreams / 8 { // the node can still accept other streams
				w.openSlowStream(head.Append(nil), time.Second)
			}
		}},
		fault{desc: "the log's writer blocks", tweak: func(w *faultyCluster, c *Config) {
			c.Logger, c.LogOutput = nil, blockedWriter{w.stuck}
		}, begin: func(*faultyCluster) {}},
		fault{desc: "DNS never answers", begin: func(w *faultyCluster) {
			Parts(w.nodes[0]).Resolver.System = func(ctx context.Context, _, _ string) ([]netip.Addr, error) {
				<-ctx.Done()
				return nil, ctx.Err()
			}
			for i := range 100 {
				go w.nodes[0].Join([]string{fmt.Sprint("host", i)})
			}
		}},
	)
}

// blockedWriter is a log output that blocks.
type blockedWriter struct{ stuck chan struct{} }

func (w blockedWriter) Write(b []byte) (int, error) {
	<-w.stuck
	return len(b), nil
}

// openSlowStream opens a stream to node a. It sends data and then zeros, one
// byte at a time with a pause after each. If pause is 0, it sends nothing.
func (w *faultyCluster) openSlowStream(data []byte, pause time.Duration) {
	w.T.Helper()
	conn, err := w.Net.NewTransport("").DialTimeout(w.nodes[0].LocalNode().Address(), time.Minute)
	if err != nil {
		w.T.Fatal(err)
	}
	w.T.Cleanup(func() { conn.Close() })
	if pause == 0 {
		return
	}
	go func() {
		for _, b := range append(data, make([]byte, 1000)...) {
			if _, err := conn.Write([]byte{b}); err != nil {
				return
			}
			time.Sleep(pause)
		}
	}()
}

// interceptor returns the interceptor of node a. It calls the functions that
// the fault has stored in w.write and w.dial.
func (w *faultyCluster) interceptor() *Interceptor {
	return &Interceptor{
		Write: func(b []byte, to Address) error {
			if f, ok := w.write.Load().(func([]byte, Address) error); ok {
				return f(b, to)
			}
			return nil
		},
		Dial: func(to Address, limit time.Duration) (net.Conn, bool, error) {
			if f, ok := w.dial.Load().(func(Address, time.Duration) (net.Conn, bool, error)); ok {
				return f(to, limit)
			}
			return nil, false, nil
		},
	}
}

// newFaultyCluster creates a cluster for a fault. The caller must then start
// the fault with fault.begin.
func newFaultyCluster(env *Env, f *fault) *faultyCluster {
	env.T.Helper()
	w := &faultyCluster{Env: env, app: &App{}, stuck: make(chan struct{}), log: &LogRecorder{Level: AllLevels}}
	env.T.Cleanup(func() { close(w.stuck) })
	w.nodes = env.Cluster(6, func(c *Config) {
		c.PushPullInterval = 5 * time.Second
		if c.Name != "a" {
			c.Delegate = &App{State: func(bool) []byte { return []byte("state") }}
			w.log.Install(c)
			return
		}
		w.app.Install(c)
		Intercept(w.interceptor())(c)
		if f.tweak != nil {
			f.tweak(w, c)
		}
	})
	synctest.Wait()
	return w
}

// detectionTimes waits until the nodes b, c, d and e have detected the crash of
// node f. It returns how long each of them took.
func (w *faultyCluster) detectionTimes(crashed time.Time) (took []time.Duration) {
	for _, m := range w.nodes[1:5] {
		w.Eventually(time.Minute, m.LocalNode().Name+" detects the crash", func() bool { return FindMember(m, "f") == nil })
		took = append(took, time.Since(crashed))
	}
	return took
}

// detectionLimit is the maximum time until all healthy nodes of a faultyCluster
// have detected the crash. The probe of the crashed member takes 1 s. The
// suspicion takes the minimum time, 4 s, because several members confirm it.
// The remaining 7 s are for the time until the crashed member is probed, and
// for indirect pings that are lost because the faulty node must forward them.
const detectionLimit = 12 * time.Second

// One faulty node must not disturb its cluster. The healthy nodes must not
// suspect each other, and must detect the crash of node f in time. Shutdown of
// the faulty node must not hang.
func TestFaultyNodeStillDetectsFailures(t *testing.T) {
	longtest.Require(t)
	for _, fault := range nodeFaults() {
		t.Run(fault.desc, func(t *testing.T) {
			InVirtualTime(t, func(t *testing.T, env *Env) {
				w := newFaultyCluster(env, &fault)
				fault.begin(w)
				time.Sleep(time.Minute)
				w.wantHealthy(fault.silent)
				crashed := time.Now()
				w.nodes[5].Shutdown()
				took := w.detectionTimes(crashed)
				t.Logf("the crash was detected after %v", slices.Max(took))
				if slices.Max(took) > detectionLimit {
					t.Errorf("the crash was detected after %v, want %v at most", took, detectionLimit)
				}
				w.wantHealthy(fault.silent)
				begun := time.Now()
				w.nodes[0].Shutdown()
				if took := time.Since(begun); took > time.Second { // the documented limit, also if a delegate blocks
					t.Errorf("Shutdown took %v", took)
				}
			})
		})
	}
}

// wantHealthy checks that the nodes b, c, d and e see each other as members. It
// also checks that only the faulty node a has suspected any of them. silent is
// true if node a sends nothing. Otherwise node a must not have been suspected.
func (w *faultyCluster) wantHealthy(silent bool) {
	w.T.Helper()
	for _, message := range []string{"member suspected", "member failed"} {
		for _, rec := range w.log.Matching(message) {
			name := Attr(rec, "member")
			healthySuspected := strings.Contains("b c d e", name) && Attr(rec, "from") != "a"
			faultySuspected := name == "a" && !silent
			if healthySuspected || faultySuspected {
				w.T.Errorf("%s: %s, by %s", message, name, Attr(rec, "from"))
			}
		}
	}
	for _, m := range w.nodes[1:5] {
		for _, other := range []string{"b", "c", "d", "e"} {
			if FindMember(m, other) == nil {
				w.T.Errorf("%s does not see %s", m.LocalNode().Name, other)
			}
		}
	}
}
