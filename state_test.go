package memberlist_test

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"math/rand/v2"
	"net"
	"os"
	"slices"
	"sync/atomic"
	"testing"
	"time"

	"github.com/hashicorp/go-metrics"

	. "github.com/memberlist/memberlist"
	"github.com/memberlist/memberlist/internal/core/swim"
	"github.com/memberlist/memberlist/internal/core/wire"
	"github.com/memberlist/memberlist/internal/testutil/longtest"
	. "github.com/memberlist/memberlist/internal/testutil/nodetest"
)

func TestNodeAddress(t *testing.T) {
	for _, tc := range []struct {
		ip   net.IP
		want string
	}{
		{net.IP{10, 0, 0, 1}, "10.0.0.1:7946"},
		{net.ParseIP("10.0.0.1"), "10.0.0.1:7946"},
		{net.ParseIP("2001:db8::1"), "[2001:db8::1]:7946"},
	} {
		n := &Node{Name: "a", Addr: tc.ip, Port: 7946}
		if got := n.Address(); got != tc.want {
			t.Errorf("got %q, want %q", got, tc.want)
		}
		if got := n.FullAddress(); got != (Address{Addr: tc.want, Name: "a"}) {
			t.Errorf("got %+v", got)
		}
		if n.String() != "a" {
			t.Errorf("got %q", n.String())
		}
	}
}

func TestStateAndEventStrings(t *testing.T) {
	for want, got := range map[string]interface{ String() string }{
		"alive": StateAlive, "suspect": StateSuspect, "dead": StateDead, "left": StateLeft,
		"NodeStateType(4)": NodeStateType(4),
		"join":             NodeJoin, "leave": NodeLeave, "update": NodeUpdate, "NodeEventType(3)": NodeEventType(3),
	} {
		if got.String() != want {
			t.Errorf("got %q, want %q", got, want)
		}
	}
}

func TestChannelEventDelegate(t *testing.T) {
	ch := make(chan NodeEvent, 3)
	var d EventDelegate = &ChannelEventDelegate{Ch: ch}
	n := &Node{Name: "a"}
	d.NotifyJoin(n)
	d.NotifyLeave(n)
	d.NotifyUpdate(n)
	for _, want := range []NodeEventType{NodeJoin, NodeLeave, NodeUpdate} {
		if got := <-ch; got.Event != want || got.Node != n {
			t.Errorf("got %v about %v, want %v", got.Event, got.Node, want)
		}
	}
}

func TestErrorTexts(t *testing.T) {
	cause := errors.New("the cause")
	for want, err := range map[string]error{
		"failed to join 10.0.0.7:7946: the cause":                                            &JoinError{Addr: "10.0.0.7:7946", Err: cause},
		"remote error: too busy":                                                             &RemoteError{Text: "too busy"},
		"refused by the merge delegate: the cause":                                           &VetoError{Delegate: "merge", Err: cause},
		`node "b" speaks protocol version 5, outside of 1 to 4 that all understand`:          &VersionError{Name: "b", Version: 5, Min: 1, Max: 4},
		`node "b" speaks delegate protocol version 5, outside of 1 to 4 that all understand`: &VersionError{Name: "b", Delegate: true, Version: 5, Min: 1, Max: 4},
		`versions of node "b": the cause`:                                                    &VersionError{Name: "b", Err: cause},
	} {
		if err.Error() != want {
			t.Errorf("got %q, want %q", err, want)
		}
	}
}

func TestErrorsUnwrap(t *testing.T) {
	err := error(&JoinError{Err: &VetoError{Delegate: "merge", Err: context.Canceled}})
	var veto *VetoError
	if !errors.As(err, &veto) || !errors.Is(err, context.Canceled) {
		t.Errorf("the cause is lost in %v", err)
	}
}

func TestNoPingResponseIsATimeout(t *testing.T) {
	InVirtualTime(t, func(t *testing.T, env *Env) {
		_, err := env.Create("m").Ping("b", Addr(env.SilentAddr("b")))
		if err == nil || err.Error() != "No response from node b" {
			t.Fatalf("got %v", err)
		}
		if _, ok := errors.AsType[net.Error](err); ok {
			t.Error("NoPingResponseError must not be a net.Error, as in hashicorp/memberlist")
		}
		if !errors.Is(err, os.ErrDeadlineExceeded) || !err.(interface{ Timeout() bool }).Timeout() {
			t.Errorf("%v is not a timeout", err)
		}
		if errors.Is(err, os.ErrClosed) {
			t.Errorf("%v matches an unrelated error", err)
		}
	})
}

func TestAllMembers(t *testing.T) {
	InVirtualTime(t, func(t *testing.T, env *Env) {
		nodes := env.Cluster(5)
		m := nodes[0]
		want := m.Members()
		var got []*Node
		for n := range m.AllMembers() {
			got = append(got, n)
			if len(got) == 2 { // changes during the iteration are not shown
				if err := m.ForceRemove("e"); err != nil {
					t.Fatal(err)
				}
				if n := len(m.Members()); n != 4 {
					t.Errorf("Members returns %d members during an iteration, want 4", n)
				}
			}
		}
		if !slices.Equal(got, want) {
			t.Errorf("AllMembers returned %v, want %v", got, want)
		}
		for range m.AllMembers() {
			break
		}
		// While an iteration is in progress, a change of a member copies the list.
		if n := NumIterations(m); n != 0 {
			t.Errorf("%d iterations are counted after all have ended", n)
		}
		for range (*Memberlist)(nil).AllMembers() {
			t.Error("a nil Memberlist has members")
		}
	})
}

func TestMember(t *testing.T) {
	InVirtualTime(t, func(t *testing.T, env *Env) {
		m := env.Cluster(3)[0]
		for _, listed := range m.Members() {
			if n, ok := m.Member(listed.Name); !ok || n != listed {
				t.Errorf("Member(%q) returns %p, %v, but Members has %p", listed.Name, n, ok, listed)
			}
		}
		if n, ok := m.Member("unknown"); ok || n != nil {
			t.Errorf("an unknown name has the member %v", n)
		}
		if _, ok := (*Memberlist)(nil).Member("a"); ok {
			t.Error("a nil Memberlist has a member")
		}
	})
}

// breakPathToC makes packets to node c fail with err. sender is the name of the
// node whose packets fail. If sender is empty, the packets of all nodes fail.
// Node c must be the third node of the test, because that node has port 3.
func breakPathToC(sender string, err error) func(*Config) {
	return func(c *Config) {
		if c.Name == "c" || sender != "" && sender != c.Name {
			return
		}
		Intercept(&Interceptor{Write: func(_ []byte, to Address) error {
			if to.Addr == "127.0.0.1:3" {
				return err
			}
			return nil
		}})(c)
	}
}

// Packets from node a to node c are lost, so node a needs indirect pings to
// probe node c. Only node b can relay them, so node a must always ask it.
func TestOnlyHelperIsUsed(t *testing.T) {
	InVirtualTime(t, func(t *testing.T, env *Env) {
		nodes := env.Cluster(3, breakPathToC("a", ErrLost), func(c *Config) { c.DisableTcpPings = true })
		time.Sleep(longtest.Pick[time.Duration](20, 90) * time.Minute)
		if state, incarnation := MemberState(nodes[2], "c"); incarnation != 1 {
			t.Errorf("c is %s and had to refute %d suspicions, although b reaches it", state, incarnation-1)
		}
		if score := nodes[0].GetHealthScore(); score != 0 {
			t.Errorf("health %d", score)
		}
	})
}

func TestFailedWriteCausesSuspicion(t *testing.T) {
	for _, test := range []struct {
		desc string
		err  error
	}{
		{"packets are lost", ErrLost},
		{"writing fails", errors.New("network is unreachable")},
	} {
		t.Run(test.desc, func(t *testing.T) {
			InVirtualTime(t, func(t *testing.T, env *Env) {
				nodes := env.Cluster(3, breakPathToC("", test.err), func(c *Config) { c.DisableTcpPings, c.PushPullInterval = true, 0 })
				env.Eventually(10*time.Second, "c is a suspect", func() bool {
					state, _ := MemberState(nodes[0], "c")
					return state == "suspect"
				})
			})
		})
	}
}

// Packets to node c are lost, so it answers only stream pings. The number of
// goroutines must not grow with the number of probes.
func TestStreamAnsweredProbeEnds(t *testing.T) {
	InVirtualTime(t, func(t *testing.T, env *Env) {
		nodes := env.Cluster(3, breakPathToC("", ErrLost))
		goroutines := func() int { return NumGoroutines(nodes[0]) }
		time.Sleep(10 * time.Second)
		before := goroutines()
		time.Sleep(3 * time.Minute)
		if now := goroutines(); now > before+3 { // a few more may be in use by the latest probe
			t.Errorf("%d goroutines, there were %d three minutes ago", now, before)
		}
		if Names(nodes[0]) != "a b c" {
			t.Errorf("a sees %q, although c answers stream pings", Names(nodes[0]))
		}
	})
}

// A forged alive message has no node name, and states that the node understands
// only protocol version 1. It must not prevent nodes with version 2 from
// joining.
func TestNamelessMemberAllowsJoins(t *testing.T) {
	InVirtualTime(t, func(t *testing.T, env *Env) {
		nodes := env.Cluster(3)
		forged := wire.Alive{Incarnation: 1, Addr: []byte{127, 0, 0, 1}, Port: 2, Vsn: []byte{1, 1, 1, 0, 0, 0}}
		env.Net.NewTransport("other").WriteTo(forged.Append(nil), nodes[0].LocalNode().Address())
		time.Sleep(time.Minute)
		env.Join(env.Create("z"), nodes[0])
	})
}

// An attacker announces a member with the address of a victim. The cluster
// tries to reach this member, but must not send the victim much data. The
// attempts must become rarer.
func TestForgedMemberIsContactedRarely(t *testing.T) {
	InVirtualTime(t, func(t *testing.T, env *Env) {
		const victim = "192.0.2.1:53"
		var sent atomic.Int64 // bytes sent to the victim
		nodes := env.Cluster(5, func(c *Config) {
			Intercept(&Interceptor{Write: func(p []byte, to Address) error {
				if to.Addr == victim {
					sent.Add(int64(len(p)))
				}
				return nil
			}})(c)
		})
		time.Sleep(time.Minute)
		forged := wire.Alive{Incarnation: 1, Node: "forged", Addr: []byte{192, 0, 2, 1}, Port: 53, Vsn: DefaultVsn}
		env.Net.NewTransport("other").WriteTo(forged.Append(nil), nodes[0].LocalNode().Address())
		time.Sleep(11 * time.Minute)
		early := sent.Load()
		time.Sleep(11 * time.Minute)
		if late := sent.Load() - early; early > 60_000 || late > early/10 {
			t.Errorf("%d bytes were sent to the forged address in 11 minutes, and %d in the next 11", early, late)
		}
	})
}

// streamsOnly makes all packets fail while noPackets is set. While cutC is set,
// streams from and to node c fail, too.
func streamsOnly(noPackets, cutC *atomic.Bool) func(*Config) {
	return func(c *Config) {
		own := c.Name
		Intercept(&Interceptor{
			Write: func([]byte, Address) error {
				if noPackets.Load() {
					return errors.New("lost")
				}
				return nil
			},
			Dial: func(to Address, limit time.Duration) (net.Conn, bool, error) {
				if cutC.Load() && (to.Name == "c" || own == "c") {
					time.Sleep(limit)
					return nil, true, errors.New("i/o timeout")
				}
				return nil, false, nil
			},
		})(c)
	}
}

// All packets are lost, so the members probe each other by stream. They must
// still detect the failure of node c.
func TestFailureWithStreamsOnly(t *testing.T) {
	InVirtualTime(t, func(t *testing.T, env *Env) {
		t.Cleanup(func() { time.Sleep(time.Minute) }) // until all dials have returned
		var noPackets, cutC atomic.Bool
		nodes := env.Cluster(5, streamsOnly(&noPackets, &cutC))
		noPackets.Store(true)
		time.Sleep(time.Minute)
		cutC.Store(true)
		env.Eventually(time.Minute, "all others see that c is gone", func() bool {
			for _, m := range nodes {
				if m.LocalNode().Name != "c" && FindMember(m, "c") != nil {
					return false
				}
			}
			return true
		})
	})
}

// Node c leaves. It is started again while all packets are lost, and joins node
// a. The push/pull of this join must suffice for node a to see node c again.
func TestReturnWithStreamsOnly(t *testing.T) {
	InVirtualTime(t, func(t *testing.T, env *Env) {
		var noPackets, cutC atomic.Bool
		nodes := env.Cluster(3, streamsOnly(&noPackets, &cutC))
		if err := nodes[2].Leave(5 * time.Second); err != nil {
			t.Fatal(err)
		}
		nodes[2].Shutdown()
		noPackets.Store(true)
		time.Sleep(time.Minute) // until c is removed from the member tables
		env.Join(env.Create("c", streamsOnly(&noPackets, &cutC)), nodes[0])
		env.Eventually(5*time.Second, "a sees c", func() bool { return FindMember(nodes[0], "c") != nil })
	})
}

// Three of five nodes end. The other two are fewer than a suspicion expects to
// confirm it, which is counted.
func TestDegradedTimeoutIsCounted(t *testing.T) {
	InVirtualTime(t, func(t *testing.T, env *Env) {
		sink, nodes := InmemSink(t), env.Cluster(5)
		for _, m := range nodes[2:] {
			m.Shutdown()
		}
		time.Sleep(time.Minute)
		if n := CounterSums(sink)["memberlist.degraded.timeout"]; n == 0 || nodes[0].NumMembers() != 2 {
			t.Errorf("%d are counted, and %d members are left", n, nodes[0].NumMembers())
		}
	})
}

// The Prometheus sink of go-metrics removes gauges that were not set for a
// minute. So a node must set all of them in each minute, even if it is alone.
func TestGaugesAreSetEveryMinute(t *testing.T) {
	for name, queueCheckInterval := range map[string]time.Duration{"default": 30 * time.Second, "rare updates": 15 * time.Minute} {
		t.Run(name, func(t *testing.T) {
			InVirtualTime(t, func(t *testing.T, env *Env) {
				sink := metrics.NewInmemSink(time.Minute, 2*time.Hour)
				UseSink(t, sink)
				env.Create("a", func(c *Config) { c.QueueCheckInterval = queueCheckInterval })
				time.Sleep(30 * time.Minute)
				minutes := sink.Data()
				for _, minute := range minutes[len(minutes)-11 : len(minutes)-1] { // the last one is not complete
					minute.RLock()
					defer minute.RUnlock()
					for _, gauge := range []string{"health.score", "node.instances;node_state=alive", "node.suppressed", "queue.events"} {
						if _, ok := minute.Gauges["memberlist."+gauge]; !ok {
							t.Fatalf("%s was not set in the minute from %v", gauge, minute.Interval)
						}
					}
				}
			})
		})
	}
}

// The list of members is updated in place. It must be right after any order of
// joins, failures and changes.
func TestMembersAfterChanges(t *testing.T) {
	InVirtualTime(t, func(t *testing.T, env *Env) {
		m := env.Create("a", func(c *Config) { c.ProbeInterval = 0 })
		random := rand.New(rand.NewPCG(1, 2))
		for i := range uint32(2000) {
			name := fmt.Sprint("n", random.IntN(40))
			Engine(m).Step(func(c *swim.Machine, now time.Time) {
				if random.IntN(5) == 0 {
					c.ForceRemove(now, name)
					return
				}
				c.Alive(now, &wire.Alive{Incarnation: i + 1, Node: name, Addr: []byte{10, 0, 0, 1}, Port: 1, Meta: []byte{byte(i)}, Vsn: []byte{1, 5, 2, 0, 0, 0}})
			})
			want := map[string]string{}
			Engine(m).View(func(c *swim.Machine) {
				for x := range c.All {
					if x.State <= swim.Suspect {
						want[x.Name] = string(x.Meta)
					}
				}
			})
			got := map[string]string{}
			for _, n := range m.Members() {
				got[n.Name] = string(n.Meta)
			}
			if !maps.Equal(got, want) {
				t.Fatalf("step %d: %v, want %v", i, got, want)
			}
			meta, listed := want[name]
			if n, ok := m.Member(name); ok != listed || ok && string(n.Meta) != meta {
				t.Fatalf("step %d: Member(%q) returns %+v, %v, but the members are %v", i, name, n, ok, want)
			}
		}
	})
}
