package statesync_test

import (
	"context"
	"errors"
	"log/slog"
	"net"
	"net/netip"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	. "github.com/memberlist/memberlist"
	"github.com/memberlist/memberlist/internal/core/stream"
	"github.com/memberlist/memberlist/internal/core/swim"
	"github.com/memberlist/memberlist/internal/core/wire"
	. "github.com/memberlist/memberlist/internal/testutil/nodetest"
	"github.com/memberlist/memberlist/internal/util/task"
)

func TestOrderOfCallbacksInJoin(t *testing.T) {
	InVirtualTime(t, func(t *testing.T, env *Env) {
		var apps [2]*App
		var nodes [2]*Memberlist
		for i, name := range []string{"a", "b"} {
			app := &App{State: func(bool) []byte { return []byte("state of " + name) }}
			apps[i] = app
			nodes[i] = env.Create(name, NoTimers, app.Install)
			app.Reset()
		}
		env.Join(nodes[1], nodes[0])
		synctest.Wait()
		for i, other := range []string{"b", "a"} {
			want := "LocalState true, NotifyMerge " + other + ", NotifyAlive " + other + ", NotifyJoin " + other +
				", MergeRemoteState state of " + other + " true"
			if got := apps[i].RecordedCalls(); got != want {
				t.Errorf("calls while joining %s:\ngot  %s\nwant %s", other, got, want)
			}
		}
	})
}

// In periodic push/pulls, the join argument of LocalState and MergeRemoteState
// is false, and NotifyMerge is not called.
func TestPeriodicPushPullIsNoJoin(t *testing.T) {
	InVirtualTime(t, func(t *testing.T, env *Env) {
		var apps [2]*App // of nodes a and b
		env.Cluster(2, func(c *Config) {
			app := &App{State: func(bool) []byte { return []byte("s") }}
			apps[c.Name[0]-'a'] = app
			app.Install(c)
		})
		for _, app := range apps {
			app.Reset()
		}
		time.Sleep(2 * time.Minute) // four times PushPullInterval
		for i, app := range apps {
			got := app.RecordedCalls("LocalState", "NotifyMerge", "MergeRemoteState")
			if strings.Contains(got, "true") || strings.Contains(got, "NotifyMerge") || strings.Count(got, "MergeRemoteState s false") < 4 {
				t.Errorf("calls on side %d: %q", i, got)
			}
		}
	})
}

func TestEmptyStateIsNotMerged(t *testing.T) {
	InVirtualTime(t, func(t *testing.T, env *Env) {
		app := &App{}
		a, z := env.Create("a", app.Install), env.Create("z")
		env.Join(z, a)
		synctest.Wait()
		if got := app.RecordedCalls("MergeRemoteState"); got != "" {
			t.Errorf("got %q, although z has no Delegate that returns a state", got)
		}
	})
}

// The Merge delegate of node a refuses node z. Then neither application may
// receive the state of the other one.
func TestRefusalSendsNoState(t *testing.T) {
	InVirtualTime(t, func(t *testing.T, env *Env) {
		app := &App{Merge: func([]*Node) error { return errors.New("no") }, State: func(bool) []byte { return []byte("s") }}
		peerApp := &App{State: func(bool) []byte { return []byte("t") }}
		a, z := env.Create("a", app.Install), env.Create("z", peerApp.Install)
		if n, err := z.Join([]string{a.LocalNode().Address()}); n != 0 || err == nil {
			t.Errorf("join of a node that refuses: %d, %v", n, err)
		}
		time.Sleep(time.Second)
		if got := peerApp.RecordedCalls("MergeRemoteState", "NotifyMerge"); got != "" {
			t.Errorf("calls on the node that was refused: %q", got)
		}
		if got := app.RecordedCalls("MergeRemoteState", "NotifyJoin z"); got != "" {
			t.Errorf("calls on the node that refuses: %q", got)
		}
	})
}

// The versions of the delegate protocol do not match: node a requires at least
// version 2, and node z speaks version 1.
func TestVersionErrorNamesMember(t *testing.T) {
	InVirtualTime(t, func(t *testing.T, env *Env) {
		a := env.Create("a", func(c *Config) {
			c.DelegateProtocolMin, c.DelegateProtocolVersion, c.DelegateProtocolMax = 2, 2, 3
		})
		z := env.Create("z", func(c *Config) {
			c.DelegateProtocolMin, c.DelegateProtocolVersion, c.DelegateProtocolMax = 1, 1, 3
		})
		_, err := z.Join([]string{a.LocalNode().Address()})
		var remote *RemoteError
		if !errors.As(err, &remote) || !strings.Contains(remote.Text, `"z"`) {
			t.Errorf("join: %v", err)
		}
		if Names(a) != "a" || Names(z) != "z" {
			t.Errorf("a sees %q, z sees %q", Names(a), Names(z))
		}
	})
}

func TestInvalidVersionsInState(t *testing.T) {
	InVirtualTime(t, func(t *testing.T, env *Env) {
		m, s := env.Create("m", NoTimers), env.FakeNode("s")
		row := s.Row(1)
		row.Vsn = row.Vsn[:2] // instead of six bytes
		var err error
		Engine(m).Step(func(c *swim.Machine, now time.Time) {
			err = c.Receive(now, &wire.State{Rows: []wire.Row{row}}, netip.AddrPort{})
		})
		var version *swim.VersionError
		if !errors.As(err, &version) || version.Name != "s" || version.Err == nil || !errors.Is(err, version.Err) {
			t.Fatalf("got %#v", err)
		}
		if text := err.Error(); !strings.Contains(text, "fewer than six version bytes") || strings.Contains(text, "speaks") {
			t.Errorf("the error is %q", text)
		}
	})
}

// Node b begins a push/pull with node a, which answers that it is busy. Node b must
// try again, and must log a failure only if node a stays busy.
func TestBusyMember(t *testing.T) {
	InVirtualTime(t, func(t *testing.T, env *Env) {
		log := &LogRecorder{Level: slog.LevelWarn}
		nodes := env.Cluster(2, func(c *Config) {
			c.PushPullInterval = 0
			log.Install(c)
		})
		for i, wait := range []time.Duration{150 * time.Millisecond, 5 * time.Second} {
			release := fillSlots(&Streams(nodes[0]).PushPullSlots)
			go Syncer(nodes[1]).RunPushPull(swim.PushPull{Name: "a", Addr: Self(nodes[0]).Addr})
			time.Sleep(wait)
			release()
			time.Sleep(time.Second)
			if n := len(log.Matching("push/pull failed")); n != i {
				t.Errorf("busy for %v: %d failures logged, want %d", wait, n, i)
			}
		}
	})
}

// NotifyUpdate blocks for five minutes. Push/pulls continue, and the states that
// they bring wait for the application. When the backlog is full, further states
// are dropped.
func TestPushPullsDuringBlockedEvent(t *testing.T) {
	InVirtualTime(t, func(t *testing.T, env *Env) {
		stuck := make(chan struct{})
		sink := InmemSink(t)
		app := &App{Update: func(*Node) { <-stuck }}
		peerApp := &App{State: func(bool) []byte { return []byte("state of z") }}
		m := env.Create("m", app.Install, func(c *Config) { c.PushPullInterval = time.Second })
		z := env.Create("z", peerApp.Install, func(c *Config) { c.PushPullInterval = 0 })
		env.Join(z, m)
		if err := z.UpdateMeta(t.Context(), []byte("new")); err != nil {
			t.Fatal(err)
		}
		env.Eventually(time.Minute, "NotifyUpdate is called", func() bool { return app.RecordedCalls("NotifyUpdate z") != "" })
		peerApp.Reset()
		time.Sleep(5 * time.Minute)
		if n := strings.Count(peerApp.RecordedCalls("LocalState"), "false"); n < 250 {
			t.Errorf("%d push/pulls in five minutes, want one per second", n)
		}
		Streams(m).Backlog.Take(stream.MaxBacklog, true) // fills the backlog
		time.Sleep(time.Minute)
		if n := Dropped(m, sink, "application"); n < 50 {
			t.Errorf("%d states were counted as dropped, want about 60", n)
		}
		Streams(m).Backlog.Release(stream.MaxBacklog)
		app.Reset()
		close(stuck)
		synctest.Wait()
		if n := strings.Count(app.RecordedCalls("MergeRemoteState state of z false"), "state of z"); n < 250 {
			t.Errorf("%d states were merged after the callback has returned, want at least 250", n)
		}
	})
}

// A delegate method that push/pulls need does not return. The push/pulls must
// end after their timeout and release everything that they use.
func TestHangingDelegateFreesSlots(t *testing.T) {
	for desc, block := range map[string]func(app *App, stuck chan struct{}){
		"LocalState":  func(app *App, stuck chan struct{}) { app.State = func(bool) []byte { <-stuck; return nil } },
		"NotifyMerge": func(app *App, stuck chan struct{}) { app.Merge = func([]*Node) error { <-stuck; return nil } },
		"NotifyAlive": func(app *App, stuck chan struct{}) { app.Alive = func(*Node) error { <-stuck; return nil } },
	} {
		t.Run(desc, func(t *testing.T) {
			InVirtualTime(t, func(t *testing.T, env *Env) {
				stuck, app := make(chan struct{}), &App{}
				m, z := env.Create("m", NoTimers, app.Install), env.Create("z", NoTimers)
				app.Set(func() { block(app, stuck) })
				for range stream.MaxPushPulls {
					go z.Join([]string{m.LocalNode().Address()})
				}
				time.Sleep(Conf(m).TCPTimeout - time.Second)
				if n := Streams(m).PushPullSlots.Len(); n != stream.MaxPushPulls {
					t.Fatalf("%d push/pulls wait for the delegate", n)
				}
				synctest.Sleep(2 * time.Minute) // the joins have timed out
				s := Streams(m)
				if s.PushPullSlots.Len() != 0 || s.StreamSlots.Len() != 0 || s.ServedBytes.Held() != 0 || s.Open() != 0 {
					t.Errorf("resources are still in use: %d push/pulls, %d slots, %d bytes, %d sockets",
						s.PushPullSlots.Len(), s.StreamSlots.Len(), s.ServedBytes.Held(), s.Open())
				}
				close(stuck)
				synctest.Wait()
				if n := Syncer(m).Queries.Abandoned(); n != 0 {
					t.Errorf("%d abandoned calls are still counted", n)
				}
				env.Join(z, m)
			})
		})
	}
}

// Delegate methods do not return, and their callers have given up. Above a
// limit of such calls, further ones must fail immediately.
func TestHangingDelegateCallsAreBounded(t *testing.T) {
	InVirtualTime(t, func(t *testing.T, env *Env) {
		stuck := make(chan struct{})
		app := &App{}
		m, s := env.Create("m", NoTimers, app.Install), env.FakeNode("s")
		app.Set(func() {
			app.State = func(bool) []byte { <-stuck; return nil }
			app.Alive = func(*Node) error { <-stuck; return nil }
		})
		calls := map[string]func(ctx context.Context) error{ // by the delegate method that they call
			"LocalState": func(ctx context.Context) error { return ErrorOf(Syncer(m).State(ctx, false, 0)) },
		}
		for method, call := range calls {
			ctx, cancel := context.WithCancel(t.Context())
			for range task.MaxAbandoned {
				go call(ctx)
			}
			synctest.Wait()
			cancel()
			synctest.Wait()
			if err := call(t.Context()); !errors.Is(err, stream.ErrBacklog) {
				t.Errorf("%s above the limit of abandoned calls: %v", method, err)
			}
		}
		s.Send(m, s.Alive(1)) // the limit does not apply to alive messages in packets: they wait for NotifyAlive
		close(stuck)
		synctest.Wait()
		for method, call := range calls {
			if err := call(t.Context()); err != nil {
				t.Errorf("after %s has returned: %v", method, err)
			}
		}
		if got := Names(m); got != "m s" {
			t.Errorf("m sees %q", got)
		}
	})
}

// fillSlots occupies all slots with streams that cannot be evicted, until the
// returned function is called.
func fillSlots(s *stream.Slots) (release func()) {
	var all []*stream.Progress
	for range s.Limit {
		p := stream.NewProgress(new(net.TCPConn))
		p.Complete()
		if s.Enter(p) {
			all = append(all, p)
		}
	}
	return func() {
		for _, p := range all {
			s.Leave(p)
		}
	}
}
