//lint:file-ignore SA1019 deprecated methods must keep working

package apitest

import (
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"math/rand/v2"
	"net"
	"net/netip"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	. "github.com/memberlist/memberlist"
	"github.com/memberlist/memberlist/internal/core/swim"
	"github.com/memberlist/memberlist/internal/core/wire"
	"github.com/memberlist/memberlist/internal/testutil/longtest"
	. "github.com/memberlist/memberlist/internal/testutil/nodetest"
	"github.com/memberlist/memberlist/internal/testutil/testbed"
)

// When Leave returns, the other members must have received the leave message,
// and NotifyLeave must have been called.
func TestLeaveWaits(t *testing.T) {
	InVirtualTime(t, func(t *testing.T, env *Env) {
		app := &App{}
		nodes := env.Cluster(3, func(c *Config) {
			if c.Name == "c" {
				app.Install(c)
			}
		})
		time.Sleep(10 * time.Second) // until the broadcast queues are empty
		app.Reset()
		begun := time.Now()
		if err := nodes[2].Leave(0); err != nil {
			t.Fatal(err)
		}
		if took := time.Since(begun); took > time.Second {
			t.Errorf("Leave took %v, want at most a second", took)
		}
		if got := app.RecordedCalls("NotifyLeave"); got != "NotifyLeave c left" {
			t.Errorf("got %q", got)
		}
		synctest.Wait() // until all packets are handled
		if Names(nodes[0]) != "a b" || Names(nodes[1]) != "a b" {
			t.Errorf("after Leave a sees %q, b sees %q", Names(nodes[0]), Names(nodes[1]))
		}
		if gone := nodes[0].Departed(); len(gone) != 1 || gone[0].Node.State != StateLeft || gone[0].Since.Before(begun) {
			t.Errorf("departed %v", gone)
		}
	})
}

// UpdateNode and Leave wait until other members are notified. A node without
// other members must not wait.
func TestLoneNodeDoesNotWait(t *testing.T) {
	InVirtualTime(t, func(t *testing.T, env *Env) {
		nodes := env.Cluster(2)
		if err := nodes[1].Leave(time.Minute); err != nil {
			t.Fatal(err)
		}
		nodes[1].Shutdown()
		begun := time.Now()
		if err := nodes[0].UpdateNode(0); err != nil {
			t.Errorf("update: %v", err)
		}
		if err := nodes[0].Leave(0); err != nil {
			t.Errorf("leave: %v", err)
		}
		if err := nodes[0].Leave(0); err != nil {
			t.Errorf("second leave: %v", err)
		}
		if took := time.Since(begun); took != 0 {
			t.Errorf("the calls took %v without other members, want no delay", took)
		}
		if err := nodes[0].UpdateMeta(context.Background(), nil); !errors.Is(err, ErrLeft) {
			t.Errorf("update after Leave: %v", err)
		}
	})
}

// UpdateNode and Leave wait until their message is sent to other members. Here
// that never happens, because gossip is disabled. Both must return at their
// timeout.
func TestWaitEndsAtTimeout(t *testing.T) {
	InVirtualTime(t, func(t *testing.T, env *Env) {
		nodes := env.Cluster(2, NoTimers)
		for _, call := range []func(time.Duration) error{nodes[1].UpdateNode, nodes[1].Leave} {
			begun := time.Now()
			err := call(3 * time.Second)
			if took := time.Since(begun); !errors.Is(err, context.DeadlineExceeded) || took != 3*time.Second {
				t.Errorf("%v after %v", err, took)
			}
		}
	})
}

// Shutdown ends all calls that wait.
func TestWaitEndsAtShutdown(t *testing.T) {
	InVirtualTime(t, func(t *testing.T, env *Env) {
		nodes := env.Cluster(2, NoTimers)
		m := nodes[1]
		update := Async(func() error { return m.UpdateNode(0) })
		ping := Async(func() error { _, err := m.Ping("q", Addr(env.SilentAddr("q"))); return err })
		join := Async(func() error { _, err := m.Join([]string{env.SilentAddr("r")}); return err })
		members := Async(func() error { return ErrorOf(m.MembersOf(t.Context(), NodeAt(env.SilentAddr("t"), "t"))) })
		send := Async(func() error { return m.SendReliable(&Node{Name: "s", Addr: net.IPv4(10, 0, 0, 1), Port: 1}, nil) })
		synctest.Wait()
		begun := time.Now()
		if err := m.Shutdown(); err != nil {
			t.Error(err)
		}
		for what, done := range map[string]<-chan error{"update": update, "ping": ping, "join": join, "members": members} {
			if err := <-done; !errors.Is(err, ErrShutdown) {
				t.Errorf("%s: %v", what, err)
			}
		}
		<-send // any error: there is no node at this address
		if took := time.Since(begun); took != 0 {
			t.Errorf("the calls returned %v after Shutdown, want no delay", took)
		}
	})
}

// UpdateNodeContext, UpdateMeta and LeaveContext wait until the change has been
// sent and its event has been handled. Here neither happens, because gossip is
// disabled and NotifyUpdate blocks. Each call must return when its context is
// canceled, after a second. The node must have left nevertheless.
func TestWaitEndsWithContext(t *testing.T) {
	InVirtualTime(t, func(t *testing.T, env *Env) {
		stuck := make(chan struct{})
		defer close(stuck)
		app := &App{}
		nodes := env.Cluster(2, NoTimers, func(c *Config) {
			if c.Name == "b" {
				app.Install(c)
			}
		})
		m := nodes[1]
		app.Set(func() { app.Update = func(*Node) { <-stuck } })
		for _, call := range []func(context.Context) error{
			m.UpdateNodeContext,
			func(ctx context.Context) error { return m.UpdateMeta(ctx, []byte("x")) },
			m.LeaveContext,
		} {
			ctx, cancel := context.WithCancel(context.Background())
			time.AfterFunc(time.Second, cancel)
			begun := time.Now()
			if err := call(ctx); !errors.Is(err, context.Canceled) || time.Since(begun) != time.Second {
				t.Errorf("%v after %v", err, time.Since(begun))
			}
		}
		if m.LocalNode().State != StateLeft {
			t.Error("the node has not left")
		}
	})
}

// LeaveContext is often called with the context that has ended the program, and
// Shutdown directly afterwards. The node must then leave, too, and the other
// members must notice that.
func TestLeaveWithCanceledContext(t *testing.T) {
	InVirtualTime(t, func(t *testing.T, env *Env) {
		ctx, cancel := context.WithCancel(t.Context())
		cancel()
		nodes := env.Cluster(8)
		for i, m := range nodes[1:] {
			if err := m.LeaveContext(ctx); m.LocalNode().State != StateLeft {
				t.Errorf("the node has not left: %v", err)
			}
			m.Shutdown()
			time.Sleep(time.Second)
			if n := nodes[0].NumMembers(); n != 7-i {
				t.Errorf("a second later, a sees %q, want %d members", Names(nodes[0]), 7-i)
			}
		}
	})
}

// After Leave and until Shutdown, a node continues to probe the members.
func TestNodeWorksAfterLeave(t *testing.T) {
	InVirtualTime(t, func(t *testing.T, env *Env) {
		sent := &PacketSizes{} // of the packets that c sends
		nodes := env.Cluster(3, func(c *Config) {
			if c.Name == "c" {
				Intercept(&Interceptor{Write: sent.Record})(c)
			}
		})
		if err := nodes[2].Leave(time.Minute); err != nil {
			t.Fatal(err)
		}
		time.Sleep(time.Minute)
		sent.Reset()
		time.Sleep(10 * time.Second)
		if n := sent.Count(); n < 5 { // about 10 are expected
			t.Errorf("%d packets in 10 s, want one probe per second", n)
		}
		nodes[1].Shutdown()
		env.Eventually(time.Minute, "c detects that b is dead", func() bool { return Names(nodes[2]) == "a" })
	})
}

func TestUpdateNode(t *testing.T) {
	InVirtualTime(t, func(t *testing.T, env *Env) {
		app := &App{Meta: func() []byte { return []byte("blue") }}
		nodes := env.Cluster(2, func(c *Config) {
			if c.Name == "b" {
				app.Install(c)
			}
		})
		app.Set(func() { app.Meta = func() []byte { return []byte("red") } })
		app.Reset()
		before := Incarnation(nodes[1], "b")
		if err := nodes[1].UpdateNode(0); err != nil {
			t.Fatal(err)
		}
		if got, want := app.RecordedCalls("NodeMeta", "NotifyUpdate"), "NodeMeta 512, NotifyUpdate b"; got != want {
			t.Errorf("got %q, want %q", got, want)
		}
		if got := Incarnation(nodes[1], "b"); got != before+1 {
			t.Errorf("incarnation %d after %d", got, before)
		}
		synctest.Wait() // until all packets are handled
		if got := string(FindMember(nodes[0], "b").Meta); got != "red" {
			t.Errorf("a knows the metadata %q after UpdateNode has returned", got)
		}
	})
}

// UpdateNode has called NodeMeta, and then waits for NotifyAlive. Meanwhile a
// second update announces newer metadata. The first update must not overwrite
// it.
func TestConcurrentUpdates(t *testing.T) {
	for name, secondUpdate := range map[string]func(m *Memberlist, app *App) error{
		"UpdateNode": func(m *Memberlist, app *App) error {
			app.Set(func() { app.Meta = func() []byte { return []byte("new") } })
			return m.UpdateNode(0)
		},
		"UpdateMeta": func(m *Memberlist, _ *App) error { return m.UpdateMeta(context.Background(), []byte("new")) },
	} {
		t.Run(name, func(t *testing.T) {
			InVirtualTime(t, func(t *testing.T, env *Env) {
				app := &App{Meta: func() []byte { return []byte("old") }}
				m := env.Create("a", app.Install)
				release := make(chan struct{})
				app.Set(func() { app.Alive = func(*Node) error { <-release; return nil } })
				first := Async(func() error { return m.UpdateNode(0) })
				synctest.Wait() // until UpdateNode waits for NotifyAlive
				app.Set(func() { app.Alive = nil })
				if err := secondUpdate(m, app); err != nil {
					t.Fatal(err)
				}
				close(release)
				if err := <-first; err != nil {
					t.Error(err)
				}
				if got := string(m.LocalNode().Meta); got != "new" {
					t.Errorf("the metadata is %q, want that of the latest update", got)
				}
			})
		})
	}
}

// If the Alive delegate refuses the new metadata, UpdateNode returns the error
// of the delegate and changes nothing.
func TestUpdateRefusedByAliveDelegate(t *testing.T) {
	InVirtualTime(t, func(t *testing.T, env *Env) {
		app := &App{}
		m := env.Create("a", app.Install)
		why := errors.New("refused")
		app.Set(func() { app.Alive = func(*Node) error { return why } })
		before := Incarnation(m, "a")
		err := m.UpdateNode(time.Second)
		var veto *VetoError
		if !errors.As(err, &veto) || !errors.Is(err, why) || Incarnation(m, "a") != before {
			t.Errorf("%v, incarnation %d after %d", err, Incarnation(m, "a"), before)
		}
	})
}

// The error names the part of the alive message that is too long.
func TestAliveMessageDoesNotFit(t *testing.T) {
	for want, change := range map[string]func(*Config){
		"Name is too long: it has 1500 bytes": func(c *Config) { c.Name, c.Meta = strings.Repeat("n", 1500), []byte("web") },
		"metadata too large":                  func(c *Config) { c.UDPBufferSize, c.Meta = 500, make([]byte, 512) },
	} {
		InVirtualTime(t, func(t *testing.T, env *Env) {
			conf := env.Config("a")
			change(conf)
			if _, err := Create(conf); !errors.Is(err, ErrMetaTooLarge) || !strings.HasPrefix(err.Error(), "create: "+want) {
				t.Errorf("got %v, want %s", err, want)
			}
		})
	}
}

// The incarnations of today take four more bytes than those of virtual time.
func TestLargestAliveMessageSpreads(t *testing.T) {
	InVirtualTime(t, func(t *testing.T, env *Env) {
		testbed.SleepToPresent()
		noPushPulls := func(c *Config) { c.PushPullInterval = 0 }
		a, b := env.Create("a", noPushPulls), env.Create("b", noPushPulls)
		var large *Memberlist
		for size, err := 1400, ErrMetaTooLarge; err != nil; size-- {
			conf := env.Config(strings.Repeat("n", size))
			conf.Meta, conf.PushPullInterval = make([]byte, MetaMaxSize), 0
			if large, err = Create(conf); err != nil && !errors.Is(err, ErrMetaTooLarge) {
				t.Fatal(err)
			}
		}
		defer large.Shutdown()
		for _, m := range []*Memberlist{b, large} {
			if _, err := m.Join([]string{a.LocalNode().Address()}); err != nil {
				t.Fatal(err)
			}
		}
		time.Sleep(time.Minute)
		meta := strings.Repeat("m", MetaMaxSize)
		if err := large.UpdateMeta(t.Context(), []byte(meta)); err != nil {
			t.Fatal(err)
		}
		time.Sleep(time.Second)
		if n, ok := b.Member(large.LocalNode().Name); !ok || string(n.Meta) != meta {
			t.Error("b lacks the new metadata")
		}
		if err := large.Leave(time.Second); err != nil {
			t.Fatal(err)
		}
		time.Sleep(time.Second)
		if b.NumMembers() != 2 {
			t.Error("b has missed the leave")
		}
	})
}

// NodeMeta may return at most 512 bytes.
func TestTooMuchMetadata(t *testing.T) {
	InVirtualTime(t, func(t *testing.T, env *Env) {
		app := &App{Meta: func() []byte { return make([]byte, 513) }}
		conf := env.Config("a")
		app.Install(conf)
		if _, err := Create(conf); !errors.Is(err, ErrMetaTooLarge) {
			t.Errorf("create: %v", err)
		}
		app.Set(func() { app.Meta = func() []byte { return make([]byte, 512) } })
		m := env.Create("b", app.Install)
		app.Set(func() { app.Meta = func() []byte { return make([]byte, 513) } })
		if err := m.UpdateNode(time.Second); !errors.Is(err, ErrMetaTooLarge) {
			t.Errorf("update: %v", err)
		}
		if got := len(m.LocalNode().Meta); got != 512 {
			t.Errorf("%d bytes of metadata", got)
		}
	})
}

// After Shutdown, methods return ErrShutdown or the last known values, and no
// delegate is called.
func TestCallsAfterShutdown(t *testing.T) {
	InVirtualTime(t, func(t *testing.T, env *Env) {
		app := &App{}
		nodes := env.Cluster(3, func(c *Config) {
			if c.Name == "c" {
				app.Install(c)
			}
		})
		m, to := nodes[2], nodes[0].LocalNode()
		if err := m.Shutdown(); err != nil {
			t.Fatal(err)
		}
		ctx := context.Background()
		addr := Addr(to.Address())
		app.Reset()
		for what, err := range map[string]error{
			"Join":                   ErrorOf(m.Join([]string{to.Address()})),
			"Join without addresses": ErrorOf(m.Join(nil)),
			"JoinContext":            ErrorOf(m.JoinContext(ctx, []string{to.Address()})),
			"JoinMissing":            ErrorOf(m.JoinMissing(ctx, []string{to.Address()})),
			"Leave":                  m.Leave(0),
			"LeaveContext":           m.LeaveContext(ctx),
			"UpdateNode":             m.UpdateNode(0),
			"UpdateNodeContext":      m.UpdateNodeContext(ctx),
			"UpdateMeta":             m.UpdateMeta(ctx, []byte("x")),
			"ForceRemove":            m.ForceRemove("a"),
			"MembersOf":              ErrorOf(m.MembersOf(ctx, to)),
			"Ping":                   ErrorOf(m.Ping("a", addr)),
			"PingContext":            ErrorOf(m.PingContext(ctx, "a", addr)),
			"SendBestEffort":         m.SendBestEffort(to, nil),
			"SendToAddress":          m.SendToAddress(to.FullAddress(), nil),
			"SendTo":                 m.SendTo(addr, nil),
			"SendToUDP":              m.SendToUDP(to, nil),
			"SendToTCP":              m.SendToTCP(to, nil),
			"SendReliable":           m.SendReliable(to, nil),
			"SendReliableContext":    m.SendReliableContext(ctx, to, nil),
		} {
			if !errors.Is(err, ErrShutdown) {
				t.Errorf("%s: %v", what, err)
			}
		}
		if err := m.Shutdown(); err != nil {
			t.Errorf("second Shutdown: %v", err)
		}
		if got := app.RecordedCalls(); got != "" {
			t.Errorf("called after Shutdown: %q", got)
		}
		if Names(m) != "a b c" || m.NumMembers() != 3 || m.LocalNode().Name != "c" || m.GetHealthScore() != 0 ||
			m.ProtocolVersion() != 2 || len(m.Departed()) != 0 {
			t.Errorf("the last known values are lost: members %q, local node %v", Names(m), m.LocalNode())
		}
	})
}

// inCallback starts node a and causes calls of all its delegateMethods. The
// given method calls f.
func inCallback(env *Env, method string, f func(a *Memberlist)) (a *Memberlist, app *App) {
	env.T.Helper()
	app = &App{}
	a = env.Create("a", app.Install, func(c *Config) { c.PushPullInterval = 5 * time.Second })
	other := env.Create("o", func(c *Config) {
		c.Delegate = &App{State: func(bool) []byte { return []byte("state") }}
	})
	env.Join(other, a)
	time.Sleep(time.Second)
	callIn(app, method, func() { f(a) })
	triggerEvents(a, other, env.FakeNode("new"))
	return a, app
}

// callIn makes the given delegate method of app call f. The node may already be
// running.
func callIn(app *App, method string, f func()) {
	app.Set(func() {
		app.Entered = func(entered string) {
			if entered == method {
				f()
			}
		}
	})
}

// A delegate method does not return. Shutdown must wait for it for only one
// second (shutdownTimeout), and no delegate may be called afterwards.
func TestShutdownWithHangingCallback(t *testing.T) {
	for _, method := range delegateMethods {
		t.Run(method, func(t *testing.T) {
			InVirtualTime(t, func(t *testing.T, env *Env) {
				stuck, entered := make(chan struct{}), make(chan struct{}, 100)
				a, app := inCallback(env, method, func(*Memberlist) { entered <- struct{}{}; <-stuck })
				select {
				case <-entered:
				case <-time.After(time.Minute):
					t.Fatal("the method was not called")
				}
				time.Sleep(3 * time.Second) // meanwhile, the node has to call more delegate methods
				begun := time.Now()
				if err := a.Shutdown(); err != nil {
					t.Error(err)
				}
				if took := time.Since(begun); took != time.Second {
					t.Errorf("Shutdown took %v, want 1s", took)
				}
				app.Reset()
				close(stuck)
				time.Sleep(time.Minute)
				if got := app.RecordedCalls(); got != "" {
					t.Errorf("called after Shutdown: %q", got)
				}
			})
		})
	}
}

// Shutdown waits until a call of NotifyMsg that takes 500 ms has returned.
func TestShutdownWaitsForCallback(t *testing.T) {
	InVirtualTime(t, func(t *testing.T, env *Env) {
		returned := false
		app := &App{Msg: func([]byte) { time.Sleep(500 * time.Millisecond); returned = true }}
		m, z := env.Create("a", app.Install), env.Create("z")
		if err := z.SendBestEffort(m.LocalNode(), []byte("x")); err != nil {
			t.Fatal(err)
		}
		synctest.Wait()
		begun := time.Now()
		m.Shutdown()
		if took := time.Since(begun); !returned || took != 500*time.Millisecond {
			t.Errorf("Shutdown took %v; NotifyMsg has returned: %v", took, returned)
		}
	})
}

// A delegate method calls Shutdown. Shutdown waits for all delegate methods in
// progress, including this one. It must stop waiting after shutdownTimeout and
// return.
func TestShutdownInsideCallback(t *testing.T) {
	for _, method := range delegateMethods {
		t.Run(method, func(t *testing.T) {
			InVirtualTime(t, func(t *testing.T, env *Env) {
				done := make(chan error, 100)
				inCallback(env, method, func(a *Memberlist) { done <- a.Shutdown() })
				select {
				case err := <-done:
					if err != nil {
						t.Error(err)
					}
				case <-time.After(time.Minute):
					t.Error("Shutdown did not return, or the method was not called")
				}
			})
		})
	}
}

// stuckConn is a connection whose Close blocks until release is closed. The
// Close of a TLS connection can also block, if the peer does not read.
type stuckConn struct {
	net.Conn
	release chan struct{}
}

func (c stuckConn) Close() error {
	<-c.release
	return c.Conn.Close()
}

// Shutdown closes the streams on which messages are being sent. It must return
// even if Close blocks.
func TestShutdownWithHangingClose(t *testing.T) {
	InVirtualTime(t, func(t *testing.T, env *Env) {
		release, transport := make(chan struct{}), new(Interceptor)
		transport.Dial = func(to Address, limit time.Duration) (net.Conn, bool, error) {
			conn, err := transport.MockTransport.DialAddressTimeout(to, limit)
			return stuckConn{conn, release}, true, err
		}
		m := env.Create("m", NoTimers, Intercept(transport))
		var sends []<-chan error
		for range 5 {
			to := env.SilentAddr("s") // does not read, so that SendReliable blocks
			sends = append(sends, Async(func() error { return m.SendReliable(NodeAt(to, "s"), RandomBytes(1<<20)) }))
		}
		synctest.Wait()
		begun := time.Now()
		if err := m.Shutdown(); err != nil {
			t.Error(err)
		}
		if took := time.Since(begun); took > time.Second {
			t.Errorf("Shutdown took %v", took)
		}
		close(release)
		for _, sent := range sends {
			if err := <-sent; !errors.Is(err, ErrShutdown) {
				t.Errorf("a message that was being sent: %v", err)
			}
		}
	})
}

// A node that has left stays in its own member table, although other members
// that have left are removed after GossipToTheDeadTime. It can join again
// later.
func TestLocalNodeAfterLeave(t *testing.T) {
	InVirtualTime(t, func(t *testing.T, env *Env) {
		nodes := env.Cluster(3)
		m := nodes[0]
		if err := m.Leave(time.Minute); err != nil {
			t.Fatal(err)
		}
		for range 10 {
			time.Sleep(Conf(m).GossipToTheDeadTime)
			if n := m.LocalNode(); n == nil || n.Name != "a" || n.State != StateLeft {
				t.Fatalf("the local node is %+v", n)
			}
			if state, _ := MemberState(m, "a"); state != "left" {
				t.Fatalf("the state in the member table is %q", state)
			}
			if err := m.UpdateNode(time.Second); !errors.Is(err, ErrLeft) {
				t.Fatalf("update: %v", err)
			}
			if err := m.Leave(time.Second); err != nil {
				t.Fatalf("second Leave: %v", err)
			}
		}
		if Names(nodes[1]) != "b c" {
			t.Errorf("b sees %q", Names(nodes[1]))
		}
		env.Join(m, nodes[1])
		env.Eventually(time.Minute, "a is back", func() bool { return Names(nodes[2]) == "a b c" && Names(m) == "a b c" })
	})
}

func TestLeaveAfterShutdown(t *testing.T) {
	InVirtualTime(t, func(t *testing.T, env *Env) {
		m := env.Create("m")
		for range 2 {
			if err := m.Shutdown(); err != nil {
				t.Fatal(err)
			}
		}
		if err := m.Leave(time.Second); !errors.Is(err, ErrShutdown) {
			t.Errorf("leave: %v", err)
		}
		if err := m.Leave(0); !errors.Is(err, ErrShutdown) {
			t.Errorf("leave without a timeout: %v", err)
		}
	})
}

// A node that binds to :: must advertise an address that other nodes can reach.
func TestBindToAllIPv6Addresses(t *testing.T) {
	listener, err := net.ListenTCP("tcp6", net.TCPAddrFromAddrPort(netip.MustParseAddrPort("[::1]:0")))
	if err != nil {
		t.Skipf("this host has no IPv6: %v", err)
	}
	listener.Close()
	m, z := StartOnSockets(t, "m", "::"), StartOnSockets(t, "z", "::")
	if ip := m.LocalNode().Addr; ip.IsUnspecified() {
		t.Fatalf("%v is advertised", ip)
	}
	SkipIfUnreachable(t, m.LocalNode().Addr)
	if n, err := z.Join([]string{m.LocalNode().Address()}); n != 1 || err != nil {
		t.Errorf("joined %d, %v", n, err)
	}
}

// The following tests are for the race detector.

// Goroutines read the result of Members while the member s changes 300 times. A
// Node must never contain values from both before and after a change.
func TestMembersAreNotModified(t *testing.T) {
	InVirtualTime(t, func(t *testing.T, env *Env) {
		m, s := env.Create("m", NoTimers), env.FakeNode("s")
		s.Send(m, s.Alive(1))
		var all sync.WaitGroup
		done := make(chan struct{})
		for range 2 {
			all.Go(func() {
				for {
					for _, n := range m.Members() {
						// Each change sets the metadata to the new port and
						// address, see below.
						if len(n.Meta) > 0 && n.Name == "s" && string(n.Meta) != fmt.Sprint(n.Port, n.Addr) {
							t.Errorf("metadata %s with port %d and address %v", n.Meta, n.Port, n.Addr)
						}
						n.FullAddress()
					}
					select {
					case <-done:
						return
					default:
					}
				}
			})
		}
		before := m.Members()
		for i := range uint32(300) {
			// s must leave first. Otherwise the next alive message may not have
			// another address.
			left := wire.Dead{Incarnation: 1 + 3*i, Node: "s", From: "s"}
			Engine(m).Step(func(c *swim.Machine, now time.Time) { c.Dead(now, &left) })
			alive := s.Alive(2 + 3*i)
			alive.Port, alive.Addr = uint16(1000+i), []byte{10, 0, 0, byte(i)}
			alive.Meta = []byte(fmt.Sprint(alive.Port, net.IP(alive.Addr)))
			HandleAlive(m, *alive)
		}
		close(done)
		all.Wait()
		for _, n := range before {
			if n.Name == "s" && (n.Port != AddrOf(s.MockTransport).Port() || len(n.Meta) != 0) {
				t.Errorf("an earlier Node has changed: port %d, metadata %q", n.Port, n.Meta)
			}
		}
	})
}

// Several goroutines make random calls on three nodes, and delegates call
// methods, too. synctest reports deadlocks and leaked goroutines.
func TestRandomCalls(t *testing.T) {
	longtest.ForEachSeed(t, longtest.Runs(3, 30), func(t *testing.T, seed uint64) {
		InVirtualTime(t, func(t *testing.T, env *Env) { makeRandomCalls(t, env, seed) })
	})
}

// makeRandomCalls runs one round of TestRandomCalls. The seed determines the
// calls of each goroutine, but not how the goroutines are interleaved.
func makeRandomCalls(t *testing.T, env *Env, seed uint64) {
	var nodes [3]*Memberlist
	var apps [3]*App
	for i := range nodes {
		app := &App{
			Meta:       func() []byte { return []byte("meta") },
			State:      func(bool) []byte { return []byte("state") },
			Broadcasts: func(int, int) [][]byte { return [][]byte{[]byte("gossip")} },
			Payload:    func() []byte { return []byte("ack") },
		}
		apps[i] = app
		nodes[i] = env.Create(string(rune('a'+i)), app.Install, func(c *Config) {
			c.Logger, c.Slog = nil, quietLog()
			c.PushPullInterval, c.TCPTimeout = time.Second, 2*time.Second
		})
	}
	for i, app := range apps {
		callMethods := func(*Node) {
			m := nodes[i]
			m.Members()
			m.SendBestEffort(m.LocalNode(), []byte("from a callback"))
			m.NumMembers()
		}
		app.Set(func() {
			app.Join, app.Leave, app.Update = callMethods, callMethods, callMethods
			app.Alive = func(n *Node) error { callMethods(n); return nil }
			app.Merge = func([]*Node) error { callMethods(nil); return nil }
			app.Conflict = func(_, _ *Node) { callMethods(nil) }
			app.Pinged = func(*Node, time.Duration, []byte) { callMethods(nil) }
			app.MergeState = func([]byte, bool) { callMethods(nil) }
		})
	}
	var done []<-chan error
	for worker := range uint64(4) {
		random := rand.New(rand.NewPCG(seed, worker))
		done = append(done, Async(func() error {
			for range 60 {
				randomCall(random, nodes[random.IntN(3)], nodes[random.IntN(3)])
			}
			return nil
		}))
	}
	deadline := time.After(time.Hour)
	for _, d := range done {
		select {
		case <-d:
		case <-deadline:
			t.Fatal("a call never returned")
		}
	}
	for _, m := range nodes {
		if n := m.LocalNode(); n == nil || n.Name == "" {
			t.Errorf("local node %v", n)
		}
	}
}

// randomCall calls a random method of m and ignores its result. peer is the
// target of messages, joins and pings.
func randomCall(random *rand.Rand, m, peer *Memberlist) {
	ctx, cancel := context.WithTimeout(context.Background(), time.Duration(random.IntN(3000))*time.Millisecond)
	defer cancel()
	if random.IntN(200) == 0 { // rarely, because it ends the node
		m.Shutdown()
		return
	}
	calls := allCalls(ctx, random, m, peer)
	methods := slices.Sorted(maps.Keys(calls)) // sorted, so that the seed determines the call
	calls[methods[random.IntN(len(methods))]]()
}

// allCalls returns functions that call the exported methods of m, except
// Shutdown. Some methods are called by several functions, with different
// arguments.
func allCalls(ctx context.Context, random *rand.Rand, m, other *Memberlist) map[string]func() {
	to := other.LocalNode()
	addr := Addr(to.Address())
	return map[string]func(){
		"JoinContext":            func() { m.JoinContext(ctx, []string{to.Address(), "127.0.0.1:9999", "no/such:port"}) },
		"Done":                   func() { m.Done() },
		"Logger":                 func() { m.Logger() },
		"Join":                   func() { m.Join([]string{to.Address()}) },
		"Join without addresses": func() { m.Join(nil) },
		"JoinMissing":            func() { m.JoinMissing(ctx, []string{to.Address(), "127.0.0.1:9999", "no/such:port"}) },
		"LeaveContext":           func() { m.LeaveContext(ctx) },
		"Leave":                  func() { m.Leave(time.Second) },
		"UpdateNodeContext":      func() { m.UpdateNodeContext(ctx) },
		"UpdateNode":             func() { m.UpdateNode(time.Second) },
		"UpdateMeta":             func() { m.UpdateMeta(ctx, make([]byte, random.IntN(600))) },
		"ForceRemove":            func() { m.ForceRemove(to.Name) },
		"Members":                func() { m.Members() },
		"AllMembers": func() {
			for range m.AllMembers() {
				m.Members()
			}
		},
		"NumMembers":             func() { m.NumMembers() },
		"Departed":               func() { m.Departed() },
		"MembersOf":              func() { m.MembersOf(ctx, to) },
		"PollBroadcasts":         func() { m.PollBroadcasts() },
		"LocalNode":              func() { m.LocalNode() },
		"GetHealthScore":         func() { m.GetHealthScore() },
		"ProtocolVersion":        func() { m.ProtocolVersion() },
		"PingContext":            func() { m.PingContext(ctx, to.Name, addr) },
		"Ping":                   func() { m.Ping("unknown", addr) },
		"SendBestEffort":         func() { m.SendBestEffort(to, make([]byte, random.IntN(70000))) },
		"SendReliable":           func() { m.SendReliable(to, make([]byte, random.IntN(1<<17))) },
		"SendReliableContext":    func() { m.SendReliableContext(ctx, to, nil) },
		"SendToAddress":          func() { m.SendToAddress(Address{Addr: to.Address()}, []byte("x")) },
		"SendToAddress, invalid": func() { m.SendToAddress(Address{Addr: "invalid"}, nil) },
		"SendTo":                 func() { m.SendTo(addr, []byte("x")) },
		"SendToUDP":              func() { m.SendToUDP(to, []byte("x")) },
		"SendToTCP":              func() { m.SendToTCP(to, []byte("x")) },
		"Stats":                  func() { m.Stats() },
		"History":                func() { m.History(to.Name) },
		"MemberTable":            func() { m.MemberTable() },
		"Explain":                func() { m.Explain(to.Name) },
		"Explain an address":     func() { m.Explain(to.Address()) },
		"WaitReady":              func() { m.WaitReady(ctx) },
		"WatchHistory": func() {
			for range m.WatchHistory(ctx) {
				return
			}
		},
		"WatchMembers": func() {
			for range m.WatchMembers(ctx) {
				return
			}
		},
		"a pause": func() { time.Sleep(time.Duration(random.IntN(2000)) * time.Millisecond) },
	}
}

// The following tests check undocumented behavior on which the tests of
// existing programs rely.

// The Alive delegate of Serf may refuse all nodes, including the local one.
// Create must succeed nevertheless. Then the node sees the other members, but
// is no member itself. It becomes one when it joins and its delegate accepts
// it.
func TestNodeRefusedByItself(t *testing.T) {
	InVirtualTime(t, func(t *testing.T, env *Env) {
		app := &App{Alive: func(n *Node) error {
			if n.Name == "a" {
				return errors.New("refused")
			}
			return nil
		}}
		a, other := env.Create("a", app.Install), env.Create("b")
		if got := app.RecordedCalls("NotifyJoin"); got != "" || a.NumMembers() != 0 || len(a.Members()) != 0 {
			t.Errorf("events %q about a node that is not a member; it sees %q", got, Names(a))
		}
		if n := a.LocalNode(); n == nil || n.Name != "a" {
			t.Errorf("the local node is %v", n)
		}
		var veto *VetoError
		if err := a.UpdateNode(time.Second); !errors.As(err, &veto) || veto.Delegate != "alive" {
			t.Errorf("update: %v", err)
		}
		env.Join(a, other)
		env.Join(other, a)
		time.Sleep(time.Minute)
		if got, seen := Names(a), Names(other); got != "b" || seen != "b" {
			t.Errorf("a sees %q, b sees %q", got, seen)
		}

		app.Set(func() { app.Alive = nil })
		env.Join(a, other)
		synctest.Wait()
		if got, seen := Names(a), Names(other); got != "a b" || seen != "a b" {
			t.Errorf("after the delegate accepts it, a sees %q and b sees %q", got, seen)
		}
		if got := app.RecordedCalls("NotifyJoin"); got != "NotifyJoin b, NotifyJoin a" {
			t.Errorf("got %q", got)
		}
	})
}

// Metadata that was refused must not prevent later updates, and metadata that was
// assigned while the node had left is announced by Join.
func TestAssignedMetaAfterErrors(t *testing.T) {
	InVirtualTime(t, func(t *testing.T, env *Env) {
		nodes := env.Cluster(2)
		a, b := nodes[0], nodes[1]
		assign := func(meta string) error {
			a.LocalNode().Meta = []byte(meta)
			return a.UpdateNode(5 * time.Second)
		}
		if err := assign("first"); err != nil {
			t.Fatal(err)
		}
		if err := assign(strings.Repeat("x", 100_000)); !errors.Is(err, ErrMetaTooLarge) {
			t.Errorf("long metadata: error %v", err)
		}
		if err := assign("first"); err != nil {
			t.Errorf("after refused metadata: %v", err)
		}
		if err := a.Leave(5 * time.Second); err != nil {
			t.Fatal(err)
		}
		_ = a.LocalNode()
		if err := assign("second"); !errors.Is(err, ErrLeft) {
			t.Errorf("after Leave: error %v", err)
		}
		env.Join(a, b)
		env.Eventually(5*time.Second, "b knows the metadata", func() bool {
			x := FindMember(b, Conf(a).Name)
			return x != nil && string(x.Meta) == "second"
		})
	})
}

// UpdateNode(5) and Leave(5) have a timeout of 5 ns. Their errors explain that.
func TestTimeoutWithoutUnit(t *testing.T) {
	InVirtualTime(t, func(t *testing.T, env *Env) {
		nodes := env.Cluster(3, func(c *Config) { c.Logger, c.LogOutput = nil, io.Discard })
		if err := nodes[0].UpdateNode(time.Second); err != nil {
			t.Error(err)
		}
		wantExplained := func(what string, err error) {
			t.Helper()
			if !errors.Is(err, context.DeadlineExceeded) || !strings.Contains(err.Error(), "is 5ns") || !strings.Contains(err.Error(), "5*time.Second") {
				t.Errorf("%s(5): %v", what, err)
			}
		}
		wantExplained("UpdateNode", nodes[0].UpdateNode(5))
		nodes[1].Shutdown() // no acks end Leave early
		nodes[2].Shutdown()
		wantExplained("Leave", nodes[0].Leave(5))
	})
}

// Short jobs leave before most members have heard of them. In the last case, the
// job can only open streams.
func TestLeaveRightAfterJoin(t *testing.T) {
	InVirtualTime(t, func(t *testing.T, env *Env) {
		nodes := env.Cluster(12)
		time.Sleep(5 * time.Second)
		for i := range 7 {
			name, tr := fmt.Sprint("job-", i), &Interceptor{}
			if i == 6 {
				tr.Write = func([]byte, Address) error { return errors.New("blocked") }
			}
			job := env.Create(name, Intercept(tr))
			env.Join(job, nodes[0])
			if err := job.Leave(5 * time.Second); err != nil {
				t.Fatal(err)
			}
			job.Shutdown()
			time.Sleep(time.Second)
			listing := 0
			for _, m := range nodes {
				if _, ok := m.Member(name); ok {
					listing++
				}
			}
			if listing > len(nodes)/2 { // single members may miss the gossip
				t.Errorf("%d members list %s a second after Leave", listing, name)
			}
		}
	})
}

// TestDone checks that the channel is closed by Shutdown, but not by Leave.
func TestDone(t *testing.T) {
	InVirtualTime(t, func(t *testing.T, env *Env) {
		m := env.Create("a")
		if err := m.Leave(time.Second); err != nil {
			t.Fatal(err)
		}
		select {
		case <-m.Done():
			t.Error("the channel is closed after Leave")
		default:
		}
		go m.Shutdown()
		<-m.Done()
		if new(Memberlist).Done() != nil || new(Memberlist).Logger() == nil {
			t.Error("the zero value has a wrong channel or logger")
		}
	})
}
