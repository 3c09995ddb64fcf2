package apitest

import (
	"bytes"
	"crypto/aes"
	"crypto/cipher"
	"encoding/binary"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	. "github.com/memberlist/memberlist"
	"github.com/memberlist/memberlist/internal/core/stream"
	"github.com/memberlist/memberlist/internal/core/swim"
	"github.com/memberlist/memberlist/internal/core/wire"
	. "github.com/memberlist/memberlist/internal/testutil/nodetest"
)

// The tests in this file check that forged members and messages, idle streams
// and long states do limited harm. Package internal/test/conformance has the tests
// with malformed messages.

// An attacker sends a dead message about b to one member, the watcher. b must
// refute the message once. Then the watcher must see b as alive again.
func TestForgedDeathIsRefuted(t *testing.T) {
	InVirtualTime(t, func(t *testing.T, env *Env) {
		events := &EventRecorder{}
		nodes := env.Cluster(5)
		watcher := env.Create("watcher", func(c *Config) { c.Events = events })
		env.Join(watcher, nodes[0])
		env.Eventually(time.Minute, "the watcher sees all members", func() bool { return watcher.NumMembers() == 6 })
		time.Sleep(time.Minute) // until the broadcasts about the joins have ended
		before := events.String()
		attacker, known := env.FakeNode("s"), Incarnation(nodes[1], "b")
		attacker.Send(watcher, &wire.Dead{Incarnation: known, Node: "b", From: "c"})
		synctest.Sleep(2 * time.Minute)
		if got := strings.TrimPrefix(events.String(), before+", "); got != "dead b, join b" {
			t.Errorf("the events of the watcher are %q", got)
		}
		if got := Incarnation(watcher, "b"); got != known+1 {
			t.Errorf("the incarnation of b is %d, want %d: b refutes once", got, known+1)
		}
		for _, m := range append(nodes, watcher) {
			if Names(m) != "a b c d e watcher" {
				t.Errorf("%s sees %q", Conf(m).Name, Names(m))
			}
		}
	})
}

// When the table has MaxMembers rows, the node ignores new members. It still
// applies messages about known members. When a member is removed, a new one can
// be added.
func TestMaxMembersRefusesNewNamesOnly(t *testing.T) {
	InVirtualTime(t, func(t *testing.T, env *Env) {
		sink, log := InmemSink(t), &LogRecorder{}
		m := env.Create("m", NoTimers, log.Install, func(c *Config) { c.MaxMembers = 3 }) // m and two others
		s := env.FakeNode("s")
		var rows []wire.Row
		for _, name := range []string{"one", "two", "three", "four"} {
			row := s.Row(1)
			row.Name = name
			rows = append(rows, row)
		}
		s.Request(m, (&wire.State{Rows: rows}).Append(nil))
		if got := Names(m); got != "m one two" {
			t.Errorf("m sees %q", got)
		}
		if n := Dropped(m, sink, "members"); n != 2 {
			t.Errorf("%d members were counted as dropped, want 2", n)
		}
		if len(log.Matching("a node is ignored: MaxMembers is reached")) == 0 {
			t.Error("the log does not name the limit")
		}
		known := s.Alive(2)
		known.Node, known.Meta = "one", []byte("new")
		s.Send(m, known, &wire.Dead{Incarnation: 1, Node: "two", From: "x"})
		if string(FindMember(m, "one").Meta) != "new" || Names(m) != "m one" {
			t.Error("messages about known members must still be applied")
		}
		time.Sleep(Conf(m).GossipToTheDeadTime + time.Second) // until the row of the dead member "two" is removed
		late := s.Alive(1)
		late.Node = "late"
		s.Send(m, late)
		if got := Names(m); got != "late m one" {
			t.Errorf("after a member was removed m sees %q, want a new one", got)
		}
	})
}

// MaxStreamsPerSource limits the streams from one IP address. Above the limit,
// only push/pulls are served. All nodes of this test have the same IP address,
// so the idle streams of s count toward the limit for z.
func TestMaxStreamsPerSource(t *testing.T) {
	InVirtualTime(t, func(t *testing.T, env *Env) {
		sink := InmemSink(t)
		m := env.Create("m", NoTimers, func(c *Config) { c.MaxStreamsPerSource = 4 })
		z, s := env.Create("z", NoTimers), env.FakeNode("s")
		for range 50 {
			s.Open(m, nil)
		}
		synctest.Sleep(stream.BusyTimeout + time.Millisecond) // until m has closed the idle streams above the limit
		if n := Streams(m).Open(); n != 4 {
			t.Errorf("%d idle streams are served, want 4", n)
		}
		if err := z.SendReliable(m.LocalNode(), []byte("x")); !IsBusy(err) {
			t.Errorf("message from a source at its limit: %v, want a busy error", err)
		}
		if n := Dropped(m, sink, "source_limit"); n != 1 {
			t.Errorf("%d streams were counted as dropped, want 1", n)
		}
		env.Join(z, m)                     // uses a push/pull, which the limit permits
		synctest.Sleep(Conf(m).TCPTimeout) // until m has closed the other idle streams
		ping := swim.StreamPing{Name: "m", Addr: Self(m).Addr, Seq: 3}
		if err := Streams(z).Ping(t.Context(), ping); err != nil {
			t.Errorf("stream ping after the idle streams have ended: %v", err)
		}
		synctest.Wait() // until m has ended the stream, too
		if n := Streams(m).Sources(); n != 0 {
			t.Errorf("%d sources are still counted", n)
		}
	})
}

// NotifyMsg blocks while it handles messages from eight streams. These streams
// must not count toward MaxStreamsPerSource.
func TestWaitingMessageIsNoStream(t *testing.T) {
	InVirtualTime(t, func(t *testing.T, env *Env) {
		stuck := make(chan struct{})
		defer close(stuck)
		app := &App{Msg: func([]byte) { <-stuck }}
		m := env.Create("m", NoTimers, app.Install, func(c *Config) { c.MaxStreamsPerSource = 4 })
		z := env.Create("z", NoTimers)
		for range 8 {
			if err := z.SendReliable(m.LocalNode(), []byte("x")); err != nil {
				t.Fatal(err)
			}
			synctest.Wait()
		}
		if err := Streams(z).Ping(t.Context(), swim.StreamPing{Name: "m", Addr: Self(m).Addr, Seq: 3}); err != nil {
			t.Errorf("stream ping from a source whose messages wait: %v", err)
		}
	})
}

// stream.MaxServedBytes limits the memory of all streams together. In this
// test, other streams already use all of it except 1 MiB. So the node must
// refuse a state of 4 MiB, and accept one of 100 KiB.
func TestStreamsShareOneBudget(t *testing.T) {
	InVirtualTime(t, func(t *testing.T, env *Env) {
		app := new(App)
		m, s := env.Create("m", NoTimers, app.Install), env.FakeNode("s")
		const others = stream.MaxServedBytes - 1<<20 // bytes that other streams use
		Streams(m).ServedBytes.Take(others, true)
		sendState := func(size int) {
			head := wire.PushPullHeader{UserStateLen: size}
			conn, err := s.DialTimeout(m.LocalNode().Address(), time.Second)
			if err != nil {
				t.Fatal(err)
			}
			defer conn.Close()
			conn.SetDeadline(time.Now().Add(time.Minute))
			_, _ = conn.Write(append(head.Append(nil), make([]byte, size)...)) // fails if the state is refused
			synctest.Wait()
		}
		sendState(4 << 20)
		if merged := app.RecordedCalls("MergeRemoteState"); merged != "" {
			t.Error("a state above the memory limit was accepted")
		}
		sendState(100 << 10)
		if merged := app.RecordedCalls("MergeRemoteState"); merged == "" {
			t.Error("a state within the memory limit was refused")
		}
		Streams(m).ServedBytes.Release(others)
		wantServing(t, m, s)
	})
}

// wantServing checks that a node still answers a ping of s on a stream, and
// that it has released the memory of all streams that have ended.
func wantServing(t *testing.T, m *Memberlist, s *FakeNode) {
	t.Helper()
	synctest.Wait()
	if held := Streams(m).ServedBytes.Held(); held != 0 {
		t.Errorf("%d bytes are still counted for streams that have ended", held)
	}
	ping := wire.Ping{SeqNo: 7, Node: m.LocalNode().Name}
	request := ping.Append(nil)
	if keys := Conf(m).Keyring; keys != nil && len(keys.GetKeys()) > 0 {
		request = sealedStream(t, keys.GetPrimaryKey(), request, "")
	}
	if answer := s.Request(m, request); len(answer) == 0 {
		t.Error("the node no longer answers streams")
	}
}

// sealedStream returns the data of a stream with one encrypted message. plain
// need not be a valid message.
func sealedStream(t *testing.T, key, plain []byte, label string) []byte {
	t.Helper()
	block, err := aes.NewCipher(key)
	if err != nil {
		t.Fatal(err)
	}
	gcm, err := cipher.NewGCM(block)
	if err != nil {
		t.Fatal(err)
	}
	const version, versionSize, nonceSize, tagSize = 1, 1, 12, 16 // version of the encryption; sizes in bytes
	head := binary.BigEndian.AppendUint32([]byte{byte(wire.TypeEncrypted)}, uint32(versionSize+nonceSize+len(plain)+tagSize))
	nonce := make([]byte, nonceSize)
	sealed := append(append(bytes.Clone(head), version), nonce...)
	return gcm.Seal(sealed, nonce, plain, append(bytes.Clone(head), label...))
}
