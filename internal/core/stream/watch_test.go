package stream_test

import (
	"bytes"
	"io"
	"net"
	"net/netip"
	"testing"
	"testing/synctest"
	"time"

	. "github.com/memberlist/memberlist"
	"github.com/memberlist/memberlist/internal/core/stream"
	"github.com/memberlist/memberlist/internal/core/swim"
	"github.com/memberlist/memberlist/internal/core/wire"
	. "github.com/memberlist/memberlist/internal/testutil/nodetest"
)

// openWatch opens a watch stream to a node, and reports whether it has agreed.
func openWatch(t *testing.T, s *FakeNode, to *Memberlist) (conn net.Conn, agreed bool) {
	t.Helper()
	conn = s.Open(to, (&wire.Ping{SeqNo: 1, Watch: true}).Append(nil))
	conn.SetDeadline(time.Time{})
	var ack wire.Ack
	in := wire.NewStreamReader(conn, nil)
	if _, _, err := in.Next(wire.StreamFrame{}); err != nil || in.Ack(&ack) != nil {
		t.Fatalf("no ack: %v", err)
	}
	return conn, ack.Watch
}

// wantGoodbye waits for the end of a watch stream.
func wantGoodbye(t *testing.T, conn net.Conn) {
	t.Helper()
	if rest, err := io.ReadAll(conn); err != nil || !bytes.Equal(rest, []byte{wire.Goodbye}) {
		t.Errorf("the stream ends with %v, %v; want a goodbye", rest, err)
	}
}

func TestWatchersGetAGoodbye(t *testing.T) {
	for name, end := range map[string]func(*Memberlist){
		"Shutdown": func(m *Memberlist) { m.Shutdown() },
		"Leave":    func(m *Memberlist) { m.Leave(time.Second) },
		"move": func(m *Memberlist) {
			addr := Self(m).Addr
			Engine(m).Step(func(c *swim.Machine, now time.Time) { c.Move(now, netip.AddrPortFrom(addr.Addr().Next(), addr.Port())) })
		},
		"a watcher that stays too long": func(*Memberlist) { time.Sleep(2 * swim.WatchLifetime) },
	} {
		t.Run(name, func(t *testing.T) {
			InVirtualTime(t, func(t *testing.T, env *Env) {
				m := env.Create("m")
				conn, _ := openWatch(t, env.FakeNode("s"), m)
				end(m)
				conn.SetDeadline(time.Now().Add(time.Millisecond))
				wantGoodbye(t, conn)
			})
		})
	}
}

func TestNodeThatHasLeftIsNotWatched(t *testing.T) {
	InVirtualTime(t, func(t *testing.T, env *Env) {
		m := env.Create("m")
		m.Leave(time.Second)
		if _, agreed := openWatch(t, env.FakeNode("s"), m); agreed {
			t.Error("it has agreed")
		}
	})
}

func TestWatchersHaveALimitOfTheirOwn(t *testing.T) {
	InVirtualTime(t, func(t *testing.T, env *Env) {
		m, s := env.Create("m", func(c *Config) { c.MaxStreamsPerSource = 1 }), env.FakeNode("s")
		oldest, _ := openWatch(t, s, m)
		for range stream.MaxWatchers {
			if _, agreed := openWatch(t, s, m); !agreed {
				t.Fatal("a watcher is refused")
			}
		}
		wantGoodbye(t, oldest)
		synctest.Wait()
		server := Streams(m)
		if open, slots, memory := server.Open(), server.StreamSlots.Len(), server.ServedBytes.Held(); open != stream.MaxWatchers || slots != 0 || memory != 0 {
			t.Errorf("%d connections hold %d slots and %d bytes", open, slots, memory)
		}
	})
}

func TestNodeWithoutWatchesAwaitsNone(t *testing.T) {
	InVirtualTime(t, func(t *testing.T, env *Env) {
		m := env.Cluster(2, func(c *Config) { c.DisableFastCrashDetection = true })[0]
		begun := time.Now()
		if Streams(m).AwaitWatches(t.Context()); time.Since(begun) > 0 {
			t.Errorf("it has waited for %v", time.Since(begun))
		}
	})
}

func TestDeclinedWatchIsClosed(t *testing.T) {
	InVirtualTime(t, func(t *testing.T, env *Env) {
		m := env.Create("m", func(c *Config) { c.DisableFastCrashDetection = true })
		conn, agreed := openWatch(t, env.FakeNode("s"), m)
		conn.SetDeadline(time.Now().Add(time.Second))
		if rest, err := io.ReadAll(conn); agreed || err != nil || len(rest) > 0 {
			t.Errorf("agreed: %v; the stream ends with %v, %v", agreed, rest, err)
		}
	})
}
