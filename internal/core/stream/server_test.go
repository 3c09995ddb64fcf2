package stream_test

import (
	"bufio"
	"bytes"
	"context"
	"errors"
	"io"
	"net"
	"net/netip"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	. "github.com/memberlist/memberlist"
	"github.com/memberlist/memberlist/internal/core/diagnose"
	"github.com/memberlist/memberlist/internal/core/stream"
	"github.com/memberlist/memberlist/internal/core/swim"
	"github.com/memberlist/memberlist/internal/core/wire"
	"github.com/memberlist/memberlist/internal/testutil/longtest"
	. "github.com/memberlist/memberlist/internal/testutil/nodetest"
	"github.com/memberlist/memberlist/internal/util/task"
)

var keyA = bytes.Repeat([]byte("A"), 16)

// The DialTimeout of a custom transport does not return. SendReliable and
// push/pulls must end after TCPTimeout nevertheless. If too many dials are in
// progress, SendReliable must fail immediately.
func TestDialIgnoresTimeout(t *testing.T) {
	InVirtualTime(t, func(t *testing.T, env *Env) {
		release := make(chan struct{})
		m := env.Create("m", Intercept(&Interceptor{Dial: func(Address, time.Duration) (conn net.Conn, handled bool, err error) {
			<-release
			return nil, false, nil // after release, the stream is opened
		}}))
		z := env.Create("z", func(c *Config) { c.PushPullInterval = 0 })
		begun := time.Now()
		err := m.SendReliable(z.LocalNode(), []byte("x"))
		var network net.Error
		if !errors.As(err, &network) || !network.Timeout() || time.Since(begun) != Conf(m).TCPTimeout {
			t.Errorf("message to a node that cannot be dialed: %v after %v", err, time.Since(begun))
		}
		env.Join(z, m) // now m starts periodic push/pulls with z
		time.Sleep(3 * Conf(m).PushPullInterval)
		env.Eventually(Conf(m).TCPTimeout+time.Second, "the periodic push/pull ends", func() bool { return !Syncer(m).InProgress(swim.Routine) })
		for range 2 { // stream.MaxSending is below task.MaxAbandoned
			for range task.MaxAbandoned / 2 {
				go m.SendReliable(z.LocalNode(), nil)
			}
			time.Sleep(Conf(m).TCPTimeout)
		}
		synctest.Wait()
		begun = time.Now()
		if err := m.SendReliable(z.LocalNode(), nil); !errors.Is(err, stream.ErrDialsHang) || time.Since(begun) != 0 {
			t.Errorf("with %d unfinished dials: %v after %v, want an immediate error", task.MaxAbandoned, err, time.Since(begun))
		}
		close(release)
		synctest.Wait()
		if err := m.SendReliable(z.LocalNode(), nil); err != nil {
			t.Errorf("after the dials have returned: %v", err)
		}
	})
}

// NotifyMsg blocks, so received messages stay in the backlog, the buffer for
// data that the application has not handled yet. Its limit of 64 MiB is reached
// after four messages of 19 MiB. Then one more is accepted. Further messages
// wait, but joins and stream pings must not.
func TestFullBacklogDelaysNoPing(t *testing.T) {
	InVirtualTime(t, func(t *testing.T, env *Env) {
		blocked := make(chan struct{})
		app := &App{Msg: func([]byte) { <-blocked }}
		plain := func(c *Config) { c.EnableCompression, c.ProbeInterval, c.PushPullInterval = false, 0, 0 }
		m, z := env.Create("m", plain, app.Install), env.Create("z", plain)
		large := make([]byte, 19<<20)
		for range 5 {
			if err := z.SendReliable(m.LocalNode(), large); err != nil {
				t.Fatal(err)
			}
			synctest.Wait()
		}
		begun := time.Now()
		err := z.SendReliable(m.LocalNode(), large)
		var network net.Error
		if !errors.As(err, &network) || !network.Timeout() || time.Since(begun) != Conf(z).TCPTimeout {
			t.Errorf("message to a node with a full backlog: %v after %v, want a timeout", err, time.Since(begun))
		}
		// All slots are used by messages that wait for the backlog: these small
		// ones, and the last large one, although its sender has timed out.
		const smallMessages = stream.MaxStreams - 1
		senders := []*Memberlist{z, env.Create("y", plain)} // one does not use all slots
		for i := range smallMessages {
			go senders[i%2].SendReliable(m.LocalNode(), RandomBytes(100)) // waits for the acknowledgement
			synctest.Wait()
		}
		time.Sleep(2 * Conf(m).TCPTimeout)
		if n, err := z.Join([]string{m.LocalNode().Address()}); n != 1 || err != nil {
			t.Errorf("join from another node: %d, %v", n, err)
		}
		ping := swim.StreamPing{Name: "m", Addr: Self(m).Addr, Seq: 3}
		if err := Streams(z).Ping(t.Context(), ping); err != nil {
			t.Errorf("stream ping: %v", err)
		}
		if n, err := m.Join([]string{z.LocalNode().Address()}); n != 1 || err != nil {
			t.Errorf("join by the node itself: %d, %v", n, err)
		}
		app.Reset()
		close(blocked)
		time.Sleep(time.Minute)
		const evicted = 1 // a join takes the slot of one message, whose sender gets an error
		if n := strings.Count(app.RecordedCalls("NotifyMsg"), "NotifyMsg"); n < smallMessages-evicted {
			t.Errorf("%d of %d messages were delivered afterwards", n, smallMessages)
		}
		s := Streams(m)
		if s.ServedBytes.Held() != 0 || s.Backlog.Held() != 0 || s.StreamSlots.Len() != 0 {
			t.Errorf("after delivery, %d and %d bytes and %d slots are still counted", s.ServedBytes.Held(), s.Backlog.Held(), s.StreamSlots.Len())
		}
	})
}

// MergeRemoteState blocks, so the application states of further joins must
// wait. The backlog of 64 MiB has space for about four states of 15 MiB.
// Further states are dropped. The joins must succeed nevertheless.
func TestWaitingStatesAreBounded(t *testing.T) {
	InVirtualTime(t, func(t *testing.T, env *Env) {
		blocked := make(chan struct{})
		var merged atomic.Int64
		app := &App{MergeState: func([]byte, bool) { <-blocked; merged.Add(1) }}
		m := env.Create("m", NoTimers, app.Install)
		state := make([]byte, 15<<20)
		z := env.Create("z", NoTimers, func(c *Config) {
			c.EnableCompression, c.Delegate = false, &App{State: func(bool) []byte { return state }}
		})
		for i := range 8 {
			if n, err := z.Join([]string{m.LocalNode().Address()}); n != 1 || err != nil {
				t.Errorf("join %d: %d, %v", i, n, err)
			}
			synctest.Wait()
		}
		if held := Streams(m).Backlog.Held() + Streams(m).ServedBytes.Held(); held > stream.MaxBacklog+2*int64(len(state)) {
			t.Errorf("%d bytes are counted, more than the limit", held)
		}
		close(blocked)
		synctest.Wait()
		if n := merged.Load(); n < 2 || n > 5 {
			t.Errorf("%d of 8 states were merged, want 2 to 5", n)
		}
	})
}

// All memory for the streams of other nodes is in use, for example by messages
// that arrive slowly. Joins, stream pings and short messages must work
// nevertheless.
func TestNoStreamMemory(t *testing.T) {
	InVirtualTime(t, func(t *testing.T, env *Env) {
		app := new(App)
		m, z := env.Create("m", NoTimers, app.Install), env.Create("z", NoTimers)
		Streams(m).ServedBytes.Take(stream.MaxServedBytes, true) // reserves all memory
		env.Join(z, m)
		ping := swim.StreamPing{Name: "m", Addr: Self(m).Addr, Seq: 3}
		if err := Streams(z).Ping(t.Context(), ping); err != nil {
			t.Errorf("stream ping: %v", err)
		}
		if err := z.SendReliable(m.LocalNode(), []byte("x")); err != nil {
			t.Errorf("message: %v", err)
		}
		if synctest.Wait(); app.RecordedCalls("NotifyMsg") != "NotifyMsg x" {
			t.Error("the message is not delivered")
		}
		env.Join(m, z)
	})
}

// All slots for the streams of other nodes are in use. A node that joins must
// receive a busy error instead of waiting for its timeout.
func TestBusyReply(t *testing.T) {
	for desc, tweak := range map[string]func(*Config){
		"plain":     NoTimers,
		"encrypted": func(c *Config) { NoTimers(c); c.SecretKey, c.Label = keyA, "blue" },
	} {
		t.Run(desc, func(t *testing.T) {
			InVirtualTime(t, func(t *testing.T, env *Env) {
				m, z := env.Create("m", tweak), env.Create("z", tweak)
				release := fillSlots(&Streams(m).StreamSlots)
				begun := time.Now()
				_, err := z.Join([]string{m.LocalNode().Address()})
				if !IsBusy(err) || time.Since(begun) > Conf(z).TCPTimeout/2 {
					t.Errorf("join of a busy node: %v after %v, want a busy error", err, time.Since(begun))
				}
				// After a refusal, m reads the rest of the stream, but only for
				// 256 streams at once. s opens more, and sends nothing.
				for range 2 * 256 {
					conn, err := env.FakeNode("s").DialTimeout(m.LocalNode().Address(), time.Second)
					if err != nil {
						t.Fatal(err)
					}
					defer conn.Close()
				}
				synctest.Sleep(2 * stream.BusyTimeout)
				if n := Streams(m).BusyReads(); n != 0 {
					t.Errorf("%d refused streams are still being read", n)
				}
				release()
				env.Join(z, m)
			})
		})
	}
}

// The maximum number of push/pulls is in progress, because NotifyMerge blocks.
// A further push/pull must fail with a busy error.
func TestMaxPushPulls(t *testing.T) {
	InVirtualTime(t, func(t *testing.T, env *Env) {
		stuck := make(chan struct{})
		app := &App{Merge: func([]*Node) error { <-stuck; return nil }}
		a := env.Create("a", app.Install)
		m := env.Create("m", func(c *Config) { c.PushPullInterval = 0 })
		addrs := make([]string, stream.MaxPushPulls) // many times the same address
		for i := range addrs {
			addrs[i] = a.LocalNode().Address()
		}
		joined := Async(func() int { n, _ := m.Join(addrs); return n })
		time.Sleep(2 * time.Second) // until all push/pulls wait in NotifyMerge
		begun := time.Now()
		_, err := m.Join([]string{a.LocalNode().Address()})
		var busy *RemoteError
		if !errors.As(err, &busy) || !strings.Contains(busy.Text, "busy") || time.Since(begun) > Conf(m).TCPTimeout/2 {
			t.Errorf("push/pull above the limit: %v after %v, want a busy error", err, time.Since(begun))
		}
		close(stuck)
		if n := <-joined; n != stream.MaxPushPulls {
			t.Errorf("%d of 127 joins succeeded", n)
		}
		synctest.Wait() // a slot is released when its reply has been sent
		if n, err := m.Join(addrs[:1]); n != 1 || err != nil {
			t.Errorf("join afterwards: %d, %v", n, err)
		}
	})
}

// The other node accepts streams, but never answers. Calls must end after
// TCPTimeout.
func TestStalledStreamEnds(t *testing.T) {
	InVirtualTime(t, func(t *testing.T, env *Env) {
		m := env.Create("m", func(c *Config) { c.TCPTimeout = 2 * time.Second })
		for what, call := range map[string]func() error{
			"a join":             func() error { return ErrorOf(m.Join([]string{env.SilentAddr("q")})) },
			"a reliable message": func() error { return m.SendReliable(NodeAt(env.SilentAddr("q"), "q"), RandomBytes(1<<20)) },
		} {
			begun := time.Now()
			err := call()
			var network net.Error
			if !errors.As(err, &network) || !network.Timeout() || time.Since(begun) != 2*time.Second {
				t.Errorf("%s: %v after %v", what, err, time.Since(begun))
			}
		}
	})
}

// A node that has restarted, and gets no packets, hears of its cluster only by the
// stream pings of members that still list it.
func TestStreamPingOfUnknownMember(t *testing.T) {
	InVirtualTime(t, func(t *testing.T, env *Env) {
		restarted, member := env.Create("restarted"), env.Create("member", NoTimers)
		HandleAlive(member, wire.Alive{
			Incarnation: 1, Node: "restarted", Addr: restarted.LocalNode().Addr, Port: restarted.LocalNode().Port, Vsn: DefaultVsn,
		})
		ping := swim.StreamPing{Name: "restarted", Addr: Self(restarted).Addr, Seq: 1}
		if err := Streams(member).Ping(t.Context(), ping); err != nil {
			t.Fatal(err)
		}
		env.Eventually(time.Second, "the node knows who has pinged it", func() bool { return FindMember(restarted, "member") != nil })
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

// openIdleStreams opens n streams to a node, with a pause between them. On each
// stream it sends data and then nothing more. If the node closes a stream,
// openIdleStreams opens another one, until stop is called.
func openIdleStreams(s *FakeNode, to *Memberlist, n int, data []byte, pause time.Duration) (stop func()) {
	done, ended := make(chan struct{}), make(chan struct{}, n)
	open := func() {
		conn, err := s.DialTimeout(to.LocalNode().Address(), time.Second)
		if err != nil {
			return
		}
		_, _ = conn.Write(data)
		cancel := context.AfterFunc(s.Env.T.Context(), func() { conn.Close() }) // at the end of the test
		_, _ = io.Copy(io.Discard, conn)                                        // until the node closes the stream
		cancel()
		conn.Close()
		ended <- struct{}{}
	}
	var opener sync.WaitGroup
	opener.Go(func() {
		for range n {
			go open()
			time.Sleep(pause)
		}
		for {
			select {
			case <-ended:
				go open()
				time.Sleep(pause)
			case <-done:
				return
			}
		}
	})
	return func() {
		close(done)
		opener.Wait()
	}
}

// An attacker keeps more streams open than are served at the same time (1,024),
// and sends nothing or only the beginning of a message. Other nodes must still
// be served.
func TestIdleStreamsDoNotBlockOthers(t *testing.T) {
	state := wire.PushPullHeader{Nodes: 3, UserStateLen: 1 << 20}
	message := wire.UserHeader{UserMsgLen: 1 << 20}
	for desc, data := range map[string][]byte{
		"nothing":                  nil,
		"one byte":                 {byte(wire.TypePushPull)},
		"part of a label":          {byte(wire.TypeLabel), 4, 'b', 'l'},
		"the beginning of a state": state.Append(nil),
		"part of a message":        append(message.Append(nil), make([]byte, 1000)...),
	} {
		if !longtest.Enabled() && (desc == "one byte" || desc == "part of a label") {
			continue
		}
		t.Run(desc, func(t *testing.T) {
			InVirtualTime(t, func(t *testing.T, env *Env) {
				app := &App{}
				m, z := env.Create("m", NoTimers, app.Install), env.Create("z", NoTimers)
				defer openIdleStreams(env.FakeNode("s"), m, 1120, data, 2*time.Millisecond)()
				time.Sleep(4 * time.Second) // until all streams are open
				for range 20 {
					if _, err := z.Join([]string{m.LocalNode().Address()}); err != nil {
						t.Errorf("join: %v", err)
					}
					if err := z.SendReliable(m.LocalNode(), []byte("x")); err != nil {
						t.Errorf("message: %v", err)
					}
					ping := swim.StreamPing{Name: "m", Addr: Self(m).Addr, Seq: 3}
					if err := Streams(z).Ping(t.Context(), ping); err != nil {
						t.Errorf("ping by stream: %v", err)
					}
					time.Sleep(50 * time.Millisecond)
				}
				synctest.Wait()
				if n := strings.Count(app.RecordedCalls("NotifyMsg"), "NotifyMsg"); n != 20 {
					t.Errorf("%d of 20 messages were delivered", n)
				}
			})
		})
	}
}

func TestRefusedMessageIsAnError(t *testing.T) {
	InVirtualTime(t, func(t *testing.T, env *Env) {
		m, z := env.Create("m", NoTimers, new(App).Install), env.Create("z", NoTimers)
		release := fillSlots(&Streams(m).StreamSlots)
		if err := z.SendReliable(m.LocalNode(), []byte("x")); !IsBusy(err) {
			t.Errorf("message to a node without a free slot: %v, want a busy error", err)
		}
		if _, err := z.Join([]string{m.LocalNode().Address()}); !IsBusy(err) {
			t.Errorf("join of a node without a free slot: %v, want a busy error", err)
		}
		release()
		begun := time.Now()
		if err := z.SendReliable(m.LocalNode(), []byte("x")); err != nil || time.Since(begun) != 0 {
			t.Errorf("message to a node with free slots: %v after %v", err, time.Since(begun))
		}
	})
}

// NotifyMsg blocks while 180 streams send 1 MiB each. That is more than the
// backlog of 64 MiB, but less than the limit for data that is being read. After
// NotifyMsg has returned, all messages must be delivered.
func TestBacklogLimit(t *testing.T) {
	longtest.Require(t) // needs much memory
	InVirtualTime(t, func(t *testing.T, env *Env) {
		const streams, size = 180, 1 << 20
		stuck := make(chan struct{})
		app := &App{Msg: func([]byte) { <-stuck }}
		m, z := env.Create("m", NoTimers, app.Install), env.FakeNode("z")
		head, body := wire.UserHeader{UserMsgLen: size}, make([]byte, size)
		conns := make([]net.Conn, streams)
		for i := range conns {
			conns[i] = z.Open(m, head.Append(nil))
		}
		for _, conn := range conns {
			go conn.Write(body)
		}
		synctest.Wait()
		s := Streams(m)
		if held := s.Backlog.Held() + s.ServedBytes.Held(); held < stream.MaxBacklog {
			t.Errorf("%d bytes are counted, %d of them in the backlog", held, s.Backlog.Held())
		}
		close(stuck)
		synctest.Wait()
		if n := strings.Count(app.RecordedCalls("NotifyMsg"), "NotifyMsg"); n != streams {
			t.Errorf("%d of %d messages were delivered afterwards", n, streams)
		}
		if s.Backlog.Held() != 0 || s.ServedBytes.Held() != 0 {
			t.Errorf("after delivery, %d and %d bytes are still counted", s.Backlog.Held(), s.ServedBytes.Held())
		}
	})
}

// The backlog stays full. The first message may exceed its limit. The second one
// has to wait, and must be dropped after WaitTimeouts * TCPTimeout.
func TestWaitForBacklogEnds(t *testing.T) {
	InVirtualTime(t, func(t *testing.T, env *Env) {
		sink := InmemSink(t)
		stuck := make(chan struct{})
		defer close(stuck)
		app := &App{Msg: func([]byte) { <-stuck }}
		m, z := env.Create("m", NoTimers, app.Install), env.FakeNode("z")
		Streams(m).Backlog.Take(stream.MaxBacklog, true) // fills the backlog
		head := wire.UserHeader{UserMsgLen: 1}
		z.Open(m, append(head.Append(nil), 'x'))
		synctest.Wait()
		if got := app.RecordedCalls("NotifyMsg"); got != "NotifyMsg x" {
			t.Errorf("delivered %q, want the message that may exceed the limit", got)
		}
		held := Streams(m).Backlog.Held()
		z.Open(m, head.Append(nil))
		time.Sleep(stream.WaitTimeouts*Conf(m).TCPTimeout - time.Second)
		if n := Streams(m).Open(); n != 1 {
			t.Errorf("%d messages wait, want 1", n)
		}
		synctest.Sleep(2 * time.Second)
		if s := Streams(m); s.Open() != 0 || s.StreamSlots.Len() != 0 || s.Backlog.Held() != held {
			t.Errorf("resources are still in use: %d sockets, %d slots, %d bytes", s.Open(), s.StreamSlots.Len(), s.Backlog.Held()-held)
		}
		if n := Dropped(m, sink, "application"); n != 1 {
			t.Errorf("%d messages were counted as dropped, want 1", n)
		}
	})
}

func TestClosedPortRefusesStream(t *testing.T) {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer l.Close()
	client, err := net.Dial("tcp", l.Addr().String())
	if err != nil {
		t.Fatal(err)
	}
	defer client.Close()
	closedPort := netip.MustParseAddrPort(client.LocalAddr().String()) // the client uses this port, so no other process can listen on it
	conf := DefaultLocalConfig()
	conf.Name, conf.BindAddr, conf.BindPort, conf.LogOutput = "m", "127.0.0.1", 0, io.Discard
	conf.TCPTimeout = time.Minute // this computer may be slow
	m, err := Create(conf)
	if err != nil {
		t.Fatal(err)
	}
	defer m.Shutdown()
	ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
	defer cancel()
	err = Streams(m).Ping(ctx, swim.StreamPing{Name: "gone", Addr: closedPort, Seq: 1, Until: time.Now().Add(time.Minute)})
	if !errors.Is(err, syscall.ECONNREFUSED) && !errors.Is(err, syscall.Errno(10061)) { // the same error on Windows
		t.Errorf("stream ping of a closed port: %v, want ECONNREFUSED", err)
	}
}

// A paused process accepts connections, but does not answer. While another ping of
// it is under way, the result of the earlier one must hold: it tells a paused
// process from a host that is down.
func TestStreamPingKeepsEarlierResult(t *testing.T) {
	InVirtualTime(t, func(t *testing.T, env *Env) {
		tr := &Interceptor{}
		m := env.Create("m", NoTimers, Intercept(tr))
		ping := func(dial func(Address, time.Duration) (net.Conn, bool, error)) {
			tr.Dial = dial
			ctx, cancel := context.WithTimeout(t.Context(), time.Second)
			defer cancel()
			if err := Streams(m).Ping(ctx, swim.StreamPing{Name: "x", Addr: Self(m).Addr, Seq: 1, Until: time.Now().Add(time.Second)}); err == nil {
				t.Error("a ping without an answer succeeded")
			}
		}
		result := func() diagnose.StreamPing { return Streams(m).History.LatestStreamPing("x") }
		ping(func(Address, time.Duration) (net.Conn, bool, error) {
			conn, paused := net.Pipe()
			go io.Copy(io.Discard, paused)
			return conn, true, nil
		})
		if result() != diagnose.Accepted {
			t.Fatalf("the result of the first ping is %d, want Accepted", result())
		}
		ping(func(_ Address, limit time.Duration) (net.Conn, bool, error) {
			time.Sleep(limit / 2)
			if result() != diagnose.Accepted {
				t.Errorf("during the second ping, the result is %d, want Accepted", result())
			}
			time.Sleep(limit / 2)
			return nil, true, context.DeadlineExceeded
		})
		if result() != diagnose.Unanswered {
			t.Errorf("the result of the second ping is %d, want Unanswered", result())
		}
	})
}

// brittleConn is a connection that delivers the given number of answers. The
// next answer is lost, and the connection is closed.
type brittleConn struct {
	net.Conn
	answers int
}

func (c *brittleConn) Read(b []byte) (int, error) {
	n, err := c.Conn.Read(b)
	c.answers--
	if c.answers < 0 {
		c.Close()
		return 0, io.EOF
	}
	return n, err
}

// Reliable messages to the same node use the same connection. If it fails
// before a message is acknowledged, the message is sent again on another
// connection, and must still be delivered only once.
func TestConnectionsAreReused(t *testing.T) {
	InVirtualTime(t, func(t *testing.T, env *Env) {
		dials := 0
		answers := 1000 // number of answers that a new connection delivers
		tr := &Interceptor{}
		tr.Dial = func(to Address, limit time.Duration) (net.Conn, bool, error) {
			dials++
			conn, err := tr.MockTransport.DialAddressTimeout(to, limit)
			return &brittleConn{conn, answers}, true, err
		}
		app := &App{}
		m, z := env.Create("m", NoTimers, app.Install), env.Create("z", NoTimers, Intercept(tr))
		app.Reset()
		var want []string
		// send sends n messages and checks how many connections were opened.
		send := func(n, wantDials int) {
			t.Helper()
			dials = 0
			for i := range n {
				if err := z.SendReliable(m.LocalNode(), []byte{byte('a' + i%26)}); err != nil {
					t.Fatal(err)
				}
				want = append(want, "NotifyMsg "+string(rune('a'+i%26)))
			}
			synctest.Wait()
			if got := app.RecordedCalls("NotifyMsg"); got != strings.Join(want, ", ") {
				t.Errorf("delivered %s\nwant %s", got, strings.Join(want, ", "))
			}
			if dials != wantDials {
				t.Errorf("%d messages took %d connections, want %d", n, dials, wantDials)
			}
		}
		send(900, 1)
		if held := Streams(z).DialedBytes.Held(); held > stream.AlwaysAllowed {
			t.Errorf("the acknowledgements of the handled messages still count as %d bytes", held)
		}
		synctest.Sleep(stream.IdleTimeout)
		if Streams(m).Open() != 0 || Streams(z).Open() != 0 || Streams(m).StreamSlots.Len() != 0 {
			t.Errorf("%d and %d connections are open after IdleTimeout", Streams(m).Open(), Streams(z).Open())
		}
		// The third message of each connection is delivered, but its acknowledgement is
		// lost. One at a time: only the messages of one connection keep their order.
		answers = 2
		for range 3 {
			send(1, 1)
			send(1, 0)
		}
		begun := time.Now()
		m.Shutdown()
		z.Shutdown()
		if took := time.Since(begun); took != 0 {
			t.Errorf("idle connections delay Shutdown by %v", took)
		}
	})
}

// Two nodes send a question to each other. Each node answers it inside
// NotifyMsg, and waits there until its answer is acknowledged. So the nodes
// must acknowledge an answer while NotifyMsg still runs. Otherwise they would
// wait for each other.
func TestAnswersFromNotifyMsg(t *testing.T) {
	InVirtualTime(t, func(t *testing.T, env *Env) {
		var nodes [2]*Memberlist
		var inNotifyMsg sync.WaitGroup // waits until both nodes are in NotifyMsg
		inNotifyMsg.Add(len(nodes))
		// send sends a message to nodes[to] from the other node.
		send := func(to int, msg string) {
			if err := nodes[1-to].SendReliable(nodes[to].LocalNode(), []byte(msg)); err != nil {
				t.Error(err)
			}
		}
		apps := make([]*App, len(nodes))
		for i := range nodes {
			apps[i] = &App{Msg: func(msg []byte) {
				if string(msg) == "question" {
					inNotifyMsg.Done()
					inNotifyMsg.Wait()
					send(1-i, "answer")
				}
			}}
			nodes[i] = env.Create(string(rune('a'+i)), NoTimers, apps[i].Install)
		}
		go send(0, "question")
		send(1, "question")
		const limit = 50 * time.Millisecond
		time.Sleep(limit)
		for i, app := range apps {
			if got, want := app.RecordedCalls("NotifyMsg"), "NotifyMsg question, NotifyMsg answer"; got != want {
				t.Errorf("%s: %s after %v, want %s", nodes[i].LocalNode().Name, got, limit, want)
			}
		}
	})
}

// While NotifyMsg is blocked, further messages of the same sender must be
// accepted and delivered.
func TestMessagesDuringNotifyMsg(t *testing.T) {
	InVirtualTime(t, func(t *testing.T, env *Env) {
		release := make(chan struct{})
		app := &App{Msg: func([]byte) { <-release }}
		m, z := env.Create("m", NoTimers, app.Install), env.Create("z", NoTimers)
		begun := time.Now()
		for i := range 3 {
			if err := z.SendReliable(m.LocalNode(), []byte{byte('a' + i)}); err != nil {
				t.Fatal(err)
			}
		}
		if took := time.Since(begun); took > 5*time.Millisecond {
			t.Errorf("the messages were acknowledged after %v", took)
		}
		time.Sleep(50 * time.Millisecond)
		if got, want := app.RecordedCalls("NotifyMsg"), "NotifyMsg a, NotifyMsg b, NotifyMsg c"; got != want {
			t.Errorf("while NotifyMsg is blocked, delivered %s, want %s", got, want)
		}
		close(release)
	})
}

// Node m has no delegate, so it ignores the messages that it receives. It must
// still read each of them completely, although the connection has been open for
// longer than TCPTimeout.
func TestReuseWithoutDelegate(t *testing.T) {
	InVirtualTime(t, func(t *testing.T, env *Env) {
		dials := 0
		count := &Interceptor{Dial: func(Address, time.Duration) (net.Conn, bool, error) { dials++; return nil, false, nil }}
		brief := func(c *Config) { c.TCPTimeout = 2 * time.Second }
		m, z := env.Create("m", NoTimers, brief), env.Create("z", NoTimers, brief, Intercept(count))
		for range 4 {
			if err := z.SendReliable(m.LocalNode(), make([]byte, 1<<20)); err != nil {
				t.Fatal(err)
			}
			time.Sleep(time.Second)
		}
		if dials != 1 {
			t.Errorf("the messages took %d connections, want 1", dials)
		}
	})
}

// referenceStream serves a stream like hashicorp/memberlist v0.7.0: it does not
// support Snappy or acknowledgements, and closes the stream after one message.
// It calls deliver for a user message.
func referenceStream(conn net.Conn, deliver func()) {
	defer conn.Close()
	r := bufio.NewReader(conn)
	if first, _ := r.Peek(1); wire.Type(first[0]) == wire.TypeCompressed {
		if head, _ := r.Peek(8); head[7] != byte(wire.LZW) { // the compression algorithm
			conn.Write((&wire.ErrorReply{Error: "Cannot decompress unknown algorithm 1"}).Append(nil))
			return
		}
	}
	in := wire.NewStreamReader(r, nil)
	switch kind, _, _ := in.Next(wire.StreamFrame{}); kind {
	case wire.TypeUser:
		in.UserMessage()
		deliver()
	case wire.TypePushPull:
		in.PushPull()
		conn.Write((&wire.State{}).Append(nil))
	case wire.TypePing:
		var ping wire.Ping
		in.Ping(&ping)
		conn.Write((&wire.Ack{SeqNo: ping.SeqNo}).Append(nil))
	}
}

// Node z knows which protocol extensions node m supports. Then a node that runs
// hashicorp/memberlist takes over the address of m. The next request of z uses
// an extension that the new node does not support, and is refused. So z must
// repeat the request without extensions, on a second connection. After a message,
// it also pings the node. Further requests must need only one connection.
func TestOlderNodeTakesAddress(t *testing.T) {
	for name, use := range map[string]func(from *Memberlist, to *Node) error{
		"push/pull": func(from *Memberlist, to *Node) error { // like the periodic push/pulls
			return Syncer(from).PushPull(context.Background(), swim.Peer{Name: to.Name, Addr: netip.MustParseAddrPort(to.Address())}, swim.Routine)
		},
		"user message": func(from *Memberlist, to *Node) error { return from.SendReliable(to, make([]byte, 1000)) },
	} {
		t.Run(name, func(t *testing.T) {
			InVirtualTime(t, func(t *testing.T, env *Env) {
				tr, dials, delivered := &Interceptor{}, 0, 0
				m := env.Create("m", NoTimers, func(c *Config) { c.Delegate = &App{} })
				largeMeta := func(c *Config) { c.Meta = make([]byte, 400) } // so that push/pulls are compressed
				z := env.Create("z", NoTimers, Intercept(tr), largeMeta)
				env.Join(z, m)
				if err := use(z, m.LocalNode()); err != nil {
					t.Fatal(err)
				}
				m.Shutdown()
				tr.Dial = func(Address, time.Duration) (net.Conn, bool, error) {
					dials++
					ours, theirs := net.Pipe()
					go referenceStream(theirs, func() { delivered++ })
					return ours, true, nil
				}
				for i, wantDials := range []int{map[string]int{"push/pull": 2, "user message": 3}[name], 1} {
					dials = 0
					if err := use(z, m.LocalNode()); err != nil || dials != wantDials {
						t.Errorf("%v after %d connections, want %d", err, dials, wantDials)
					}
					synctest.Wait()
					if name == "user message" && delivered != i+1 {
						t.Errorf("%d of %d messages are delivered", delivered, i+1)
					}
				}
			})
		})
	}
}
