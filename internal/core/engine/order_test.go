package engine_test

import (
	"errors"
	"fmt"
	"log/slog"
	"net"
	"os"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	. "github.com/memberlist/memberlist"
	"github.com/memberlist/memberlist/internal/core/wire"
	. "github.com/memberlist/memberlist/internal/testutil/nodetest"
)

// packetOf returns one packet with several messages.
func packetOf(t *testing.T, parts ...[]byte) []byte {
	t.Helper()
	packet, err := new(wire.Frame).AppendPacket(nil, new(wire.Nonce), parts)
	if err != nil {
		t.Fatal(err)
	}
	return packet
}

// slowDelegate returns a delegate whose NotifyMsg takes some time. It records
// "read x" when NotifyMsg has handled the message x.
func slowDelegate(takes time.Duration) *App {
	app := &App{}
	app.Msg = func(b []byte) {
		time.Sleep(takes)
		app.Record("read %s", b)
	}
	return app
}

// The node s sends the user messages 1 and 2, and then leaves. NotifyLeave must
// be called after NotifyMsg has handled both messages, no matter how they
// arrive. The messages in one packet are delivered in reverse order, as
// TestOrderOfMessagesInPacket explains.
func TestMessagesBeforeEvents(t *testing.T) {
	type sender struct {
		*FakeNode
		to *Memberlist
	}
	// leave is the encoded message with which s leaves.
	for path, send := range map[string]func(t *testing.T, s sender, leave []byte){
		"earlier packets": func(t *testing.T, s sender, leave []byte) {
			s.SendRaw(s.to, userMessage("1"))
			s.SendRaw(s.to, userMessage("2"))
			s.SendRaw(s.to, leave)
		},
		"same packet, leave first": func(t *testing.T, s sender, leave []byte) {
			s.SendRaw(s.to, packetOf(t, leave, userMessage("2"), userMessage("1")))
		},
		"same packet, leave last": func(t *testing.T, s sender, leave []byte) {
			s.SendRaw(s.to, packetOf(t, userMessage("2"), userMessage("1"), leave))
		},
		"packet with a new member": func(t *testing.T, s sender, leave []byte) {
			newMember := s.Env.FakeNode("new").Alive(1).Append(nil)
			s.SendRaw(s.to, packetOf(t, newMember, userMessage("2"), userMessage("1")))
			s.SendRaw(s.to, leave)
		},
		"new member and leave in one packet": func(t *testing.T, s sender, leave []byte) {
			newMember := s.Env.FakeNode("new").Alive(1).Append(nil)
			s.SendRaw(s.to, packetOf(t, newMember, leave, userMessage("2"), userMessage("1")))
		},
		"another message after the leave": func(t *testing.T, s sender, leave []byte) {
			newMember := s.Env.FakeNode("new").Alive(1).Append(nil)
			s.SendRaw(s.to, packetOf(t, newMember, userMessage("2"), userMessage("1")))
			s.SendRaw(s.to, leave)
			s.SendRaw(s.to, userMessage("3"))
		},
		"stream": func(t *testing.T, s sender, leave []byte) {
			head := wire.UserHeader{UserMsgLen: 1}
			s.Open(s.to, append(head.Append(nil), '1'))
			time.Sleep(time.Millisecond) // NotifyMsg is called concurrently for streams: it must handle 1 first
			s.Open(s.to, append(head.Append(nil), '2'))
			s.SendRaw(s.to, leave)
		},
	} {
		for suffix, withAlive := range map[string]bool{"": false, ", with an Alive delegate": true} {
			t.Run(path+suffix, func(t *testing.T) {
				InVirtualTime(t, func(t *testing.T, env *Env) {
					app := slowDelegate(20 * time.Millisecond)
					m := env.Create("m", NoTimers, func(c *Config) {
						c.Delegate, c.Events = app, app
						if withAlive {
							c.Alive = app
						}
					})
					s := env.FakeNode("s")
					s.Send(m, s.Alive(1))
					app.Set(func() { app.Alive = func(*Node) error { time.Sleep(10 * time.Millisecond); return nil } })
					send(t, sender{s, m}, (&wire.Dead{Incarnation: 1, Node: "s", From: "s"}).Append(nil))
					time.Sleep(time.Second)
					got := app.RecordedCalls("read", "NotifyLeave")
					if want := "read 1, read 2, NotifyLeave s left"; !strings.HasPrefix(got, want) {
						t.Errorf("got %s; want %s", got, want)
					}
				})
			})
		}
	}
}

// An event waits until NotifyMsg has handled the earlier messages, but for at
// most 100 ms. Here NotifyMsg is blocked, and m receives 1000 user messages,
// each followed by the alive message of a new member. None of the 1000 events
// may be delayed by more than 100 ms.
func TestEventsDuringBlockedNotifyMsg(t *testing.T) {
	for name, pause := range map[string]time.Duration{"burst": 0, "steady": time.Millisecond, "slow": 70 * time.Millisecond} {
		t.Run(name, func(t *testing.T) {
			InVirtualTime(t, func(t *testing.T, env *Env) {
				unblock := make(chan struct{})
				defer close(unblock)
				app := &App{Msg: func([]byte) { <-unblock }}
				sent := make(map[string]time.Time) // time of each alive message; guarded by app.mu
				var delays []time.Duration         // of the events; guarded by app.mu
				app.Join = func(n *Node) {
					app.Set(func() { delays = append(delays, time.Since(sent[n.Name])) })
				}
				m := env.Create("m", NoTimers, func(c *Config) { c.Delegate, c.Events = app, app })
				s := env.FakeNode("s")
				app.Set(func() { delays = nil }) // without the event about m itself
				for i := range 1000 {
					alive := s.Alive(1)
					alive.Node, alive.Port = fmt.Sprint("n", i), uint16(i+1)
					app.Set(func() { sent[alive.Node] = time.Now() })
					s.SendRaw(m, userMessage("x"))
					s.Send(m, alive)
					time.Sleep(pause)
				}
				synctest.Sleep(100 * time.Millisecond)
				app.Set(func() {
					if len(delays) != 1000 || slices.Max(delays) != 100*time.Millisecond {
						t.Errorf("%d of 1000 events were delivered, after %v", len(delays), delays)
					}
				})
			})
		})
	}
}

// unreachable is an address without a node.
const unreachable = "10.9.9.9:1"

// dialUnreachable is a function for Interceptor.dial. A connection to the
// unreachable address times out. Other connections are not changed.
func dialUnreachable(to Address, limit time.Duration) (conn net.Conn, handled bool, err error) {
	if to.Addr != unreachable {
		return nil, false, nil
	}
	time.Sleep(limit)
	return nil, true, os.ErrDeadlineExceeded
}

// joinCase is a case of TestJoinHoldsMessages.
type joinCase struct {
	name   string
	change func(m, peer *App) // changes the delegates of both nodes before the Join
	others []string           // further addresses to join
	want   string             // the expected calls of NotifyMsg and MergeRemoteState on m
	after  time.Duration      // expected time from the call of Join to the call of NotifyMsg

	before     func(env *Env, m, other *Memberlist) // the history of m; may be nil
	joinsOther bool                                 // m joins other together with peer
}

// The node m joins peer, and receives a user message 100 ms later. NotifyMsg
// must be called only after MergeRemoteState has returned, but at most 1 s
// after the message has arrived.
func TestJoinHoldsMessages(t *testing.T) {
	const half = time.Second / 2
	const merged, delivered = "MergeRemoteState state true, ", "NotifyMsg x" // calls of the delegate of m
	mergeTakes := func(d time.Duration) func(m, peer *App) {
		return func(m, _ *App) { m.MergeState = func([]byte, bool) { time.Sleep(d) } }
	}
	for _, c := range []joinCase{
		{name: "until the state is merged", change: mergeTakes(half), want: merged + delivered, after: half},
		{
			name: "at most a second", change: mergeTakes(time.Minute), want: merged + delivered,
			after: 100*time.Millisecond + time.Second, // the message arrives after 100 ms
		},
		{name: "during NotifyMerge", change: func(m, _ *App) {
			m.Merge = func([]*Node) error { time.Sleep(time.Second); return nil }
		}, want: merged + delivered, after: time.Second},
		{name: "until the Join fails", change: func(m, _ *App) {
			m.Merge = func([]*Node) error { time.Sleep(half); return errors.New("no") }
		}, want: delivered, after: half},
		{name: "until NotifyJoin returns, if peer has no state", change: func(m, peer *App) {
			m.Join = func(*Node) { time.Sleep(half) }
			peer.State = nil
		}, want: delivered, after: half},
		{
			name: "not for an unreachable address", change: mergeTakes(half), others: []string{unreachable},
			want: merged + delivered, after: half,
		},
	} {
		t.Run(c.name, func(t *testing.T) {
			InVirtualTime(t, func(t *testing.T, env *Env) { c.run(t, env) })
		})
	}
	t.Run("during LocalState, before m connects to peer", func(t *testing.T) {
		InVirtualTime(t, func(t *testing.T, env *Env) {
			slowLocalState := func(m, _ *App) { m.State = func(bool) []byte { time.Sleep(half); return nil } }
			joinCase{change: slowLocalState, want: merged + delivered, after: half}.run(t, env)
		})
	})
}

// Only a newcomer waits for the state of peer, which takes half a second to merge.
func TestJoinHoldsMessagesOfNewcomers(t *testing.T) {
	const atOnce, afterMerge = 100 * time.Millisecond, time.Second / 2
	for name, c := range map[string]joinCase{
		"has joined":        {after: atOnce, before: func(env *Env, m, other *Memberlist) { env.Join(m, other) }},
		"has been joined":   {after: atOnce, before: func(env *Env, m, other *Memberlist) { env.Join(other, m) }},
		"has joined itself": {after: afterMerge, before: func(env *Env, m, _ *Memberlist) { env.Join(m, m) }},
		"has left": {after: afterMerge, before: func(env *Env, m, other *Memberlist) {
			env.Join(m, other)
			m.Leave(time.Second)
		}},
		"has lost its members": {after: afterMerge, before: func(env *Env, m, other *Memberlist) {
			env.Join(m, other)
			m.ForceRemove("other")
		}},
		"joins another newcomer, too": {after: afterMerge, joinsOther: true},
	} {
		t.Run(name, func(t *testing.T) {
			c.want = "MergeRemoteState state true, NotifyMsg x"
			c.change = func(m, _ *App) { m.MergeState = func([]byte, bool) { time.Sleep(afterMerge) } }
			InVirtualTime(t, c.run)
		})
	}
}

// run tests one case.
func (c joinCase) run(t *testing.T, env *Env) {
	t.Helper()
	app, remote := &App{}, &App{State: func(bool) []byte { return []byte("state") }}
	m, peer := env.Create("m", NoTimers, app.Install, Intercept(&Interceptor{Dial: dialUnreachable})), env.Create("peer", NoTimers, remote.Install)
	other := env.Create("other", NoTimers, func(c *Config) { // it answers when the state of peer has arrived
		c.Delegate = &App{State: func(bool) []byte { time.Sleep(time.Millisecond); return nil }}
	})
	if c.before != nil {
		c.before(env, m, other)
	}
	if c.joinsOther {
		c.others = append(c.others, other.LocalNode().Address())
	}
	begun, after := time.Now(), time.Duration(0)
	app.Set(func() {
		c.change(app, remote)
		app.Msg = func([]byte) { after = time.Since(begun) }
	})
	go m.Join(append(c.others, peer.LocalNode().Address()))
	time.Sleep(100 * time.Millisecond)
	env.FakeNode("s").SendRaw(m, userMessage("x"))
	synctest.Sleep(2 * time.Minute)
	if got := app.RecordedCalls("MergeRemoteState", "NotifyMsg"); got != c.want || after != c.after {
		t.Errorf("%s after %v; want %s after %v", got, after, c.want, c.after)
	}
}

// While a node joins, at most HandoffQueueDepth messages wait. Further messages
// are dropped, counted and logged. After Shutdown, the waiting messages are not delivered.
func TestHeldMessagesAreBounded(t *testing.T) {
	InVirtualTime(t, func(t *testing.T, env *Env) {
		unblock := make(chan struct{})
		app := &App{Merge: func([]*Node) error { <-unblock; return nil }}
		log := &LogRecorder{Level: slog.LevelWarn}
		m, peer := env.Create("m", NoTimers, app.Install, log.Install, func(c *Config) { c.HandoffQueueDepth = 10 }), env.Create("peer", NoTimers)
		defer close(unblock)
		go m.Join([]string{peer.LocalNode().Address()})
		s := env.FakeNode("s")
		synctest.Wait()
		for i := range 100 {
			s.SendRaw(m, userMessage(fmt.Sprint(i)))
		}
		if got := app.RecordedCalls("NotifyMsg"); got != "" {
			t.Errorf("delivered while the node joins: %s", got)
		}
		synctest.Sleep(time.Second) // then the messages are delivered, although the Join is not complete
		if got := strings.Count(app.RecordedCalls(), "NotifyMsg"); got != 10 {
			t.Errorf("%d messages were held, want HandoffQueueDepth", got)
		}
		warnings := log.Matching("messages for the application are dropped, because too many wait")
		if dropped := m.Stats().Dropped["messages: queue full"]; dropped != 90 || len(warnings) != 1 {
			t.Errorf("%d dropped messages are counted, and %d warnings logged; want 90 and 1", dropped, len(warnings))
		}
		go m.Join([]string{peer.LocalNode().Address()})
		synctest.Wait()
		app.Reset()
		s.SendRaw(m, userMessage("late"))
		m.Shutdown()
		time.Sleep(time.Minute)
		if got := app.RecordedCalls("NotifyMsg"); got != "" {
			t.Errorf("delivered after Shutdown: %s", got)
		}
	})
}

// Serf expects user messages in the order in which they were queued. But the
// broadcast queue returns the latest message first. So the receiver delivers
// the messages of a packet in reverse order.
func TestOrderOfMessagesInPacket(t *testing.T) {
	for name, tweak := range map[string]func(*Config, *App){
		"without an Alive delegate": func(*Config, *App) {},
		"with an Alive delegate":    func(c *Config, app *App) { c.Alive = app },
	} {
		t.Run(name, func(t *testing.T) {
			InVirtualTime(t, func(t *testing.T, env *Env) {
				app := &App{}
				m := env.Create("a", func(c *Config) {
					c.Delegate = app
					tweak(c, app)
				})
				// An Alive delegate delays the alive message, but must not
				// change the order of the user messages.
				alive := wire.Alive{Incarnation: 1, Node: "b", Addr: net.IPv4(127, 0, 0, 2).To4(), Port: 7, Vsn: Conf(m).BuildVsnArray()}
				parts := [][]byte{alive.Append(nil), userMessage("newest"), userMessage("second"), userMessage("first")}
				packet, err := new(wire.Frame).AppendPacket(nil, new(wire.Nonce), parts)
				if err != nil {
					t.Fatal(err)
				}
				sender := env.Net.NewTransport("x")
				defer sender.Shutdown()
				for range 2 {
					if _, err := sender.WriteTo(packet, m.LocalNode().Address()); err != nil {
						t.Fatal(err)
					}
				}
				time.Sleep(time.Second)
				once := "NotifyMsg first, NotifyMsg second, NotifyMsg newest"
				if got := app.RecordedCalls("NotifyMsg"); got != once+", "+once {
					t.Errorf("got %s", got)
				}
			})
		})
	}
}

// userMessage returns an encoded user message.
func userMessage(text string) []byte {
	return append([]byte{byte(wire.TypeUser)}, text...)
}
