package packet_test

import (
	"bytes"
	"fmt"
	"io"
	"net"
	"net/netip"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	. "github.com/memberlist/memberlist"
	"github.com/memberlist/memberlist/internal/core/wire"
	. "github.com/memberlist/memberlist/internal/testutil/nodetest"
)

// Each ping makes the node get broadcasts for the next one. These must not go into
// a gossip packet with another copy, because they are sent only a few times.
func TestBroadcastIsOnceInEachPacket(t *testing.T) {
	InVirtualTime(t, func(t *testing.T, env *Env) {
		const text = "a broadcast"
		var copies, packets atomic.Int64
		count := func(packet []byte, _ Address) error {
			n := int64(bytes.Count(packet, []byte(text)))
			copies.Add(n)
			packets.Add(min(n, 1))
			return nil
		}
		app := &App{Broadcasts: func(int, int) [][]byte { return [][]byte{[]byte(text)} }}
		m := env.Create("m", Intercept(&Interceptor{Write: count}), func(c *Config) { c.Delegate, c.EnableCompression = app, false })
		env.Join(env.Create("z", new(App).Install), m)
		synctest.Sleep(5 * time.Second)
		if packets.Load() == 0 || copies.Load() != packets.Load() {
			t.Errorf("%d packets contain %d copies", packets.Load(), copies.Load())
		}
	})
}

// GetBroadcasts returns 302 messages at once. Together they are much longer
// than the limit that is passed to GetBroadcasts, but all must be delivered.
func TestBroadcastsBeyondTheLimit(t *testing.T) {
	InVirtualTime(t, func(t *testing.T, env *Env) {
		var in MessageRecorder
		sent := &PacketSizes{}
		missing := make(map[string]bool) // the messages that were not delivered yet
		var once sync.Once
		app := &App{Broadcasts: func(int, int) (list [][]byte) {
			once.Do(func() {
				for i := range 300 {
					list = append(list, append(fmt.Append(nil, i, " "), RandomBytes(50)...))
				}
				list = append(list, RandomBytes(1300), RandomBytes(5000)) // one fills a packet, the other is longer than UDPBufferSize
				for _, msg := range list {
					missing[string(msg)] = true
				}
			})
			return list
		}}
		z := env.Create("z", in.Install)
		m := env.Create("m", Intercept(&Interceptor{Write: sent.Record}), app.Install)
		env.Join(z, m)
		time.Sleep(10 * time.Second)
		for _, msg := range in.Take() {
			delete(missing, string(msg))
		}
		if len(missing) > 0 {
			t.Errorf("%d of 302 messages were not delivered", len(missing))
		}
		if n := sent.Longest(); n > 5100 {
			t.Errorf("a datagram of %d bytes, although the longest message has 5,000", n)
		}
	})
}

func TestSlowTransportCausesNoSuspicion(t *testing.T) {
	InVirtualTime(t, func(t *testing.T, env *Env) {
		log := &LogRecorder{Level: AllLevels}
		nodes := env.Cluster(8, log.Install, interceptEach(func() *Interceptor {
			return &Interceptor{Write: func([]byte, Address) error { time.Sleep(100 * time.Millisecond); return nil }}
		}))
		env.WantNoSuspicion(log, nodes)
	})
}

// interceptEach is intercept for several nodes: each gets a new Interceptor.
func interceptEach(newInterceptor func() *Interceptor) func(*Config) {
	return func(c *Config) { Intercept(newInterceptor())(c) }
}

// An ack waits for AckPayload for at most 10 ms, and is then sent without a
// payload. Several pings at the same time wait together, not one after another.
func TestAckWithoutLatePayload(t *testing.T) {
	InVirtualTime(t, func(t *testing.T, env *Env) {
		stuck := make(chan struct{})
		app := &App{Payload: func() []byte { return []byte("quick") }}
		a := env.Create("a", NoTimers, app.Install)
		z := env.Create("z", NoTimers)
		addr := Addr(a.LocalNode().Address())
		if rtt, err := z.Ping("a", addr); rtt != 0 || err != nil {
			t.Errorf("quick: %v, %v", rtt, err)
		}
		app.Set(func() { app.Payload = func() []byte { time.Sleep(5 * time.Millisecond); return nil } })
		if rtt, err := z.Ping("a", addr); rtt != 5*time.Millisecond || err != nil {
			t.Errorf("slow: %v, %v", rtt, err)
		}
		app.Set(func() { app.Payload = func() []byte { <-stuck; return []byte("late") } })
		var rtts []<-chan time.Duration
		for range 20 {
			rtts = append(rtts, Async(func() time.Duration { rtt, _ := z.Ping("a", addr); return rtt }))
		}
		for _, result := range rtts {
			if rtt := <-result; rtt != 10*time.Millisecond {
				t.Errorf("stuck: %v", rtt)
			}
		}
		app.Set(func() { app.Payload = func() []byte { time.Sleep(time.Millisecond); return nil } })
		close(stuck)
		synctest.Wait()
		if rtt, err := z.Ping("a", addr); rtt != time.Millisecond || err != nil {
			t.Errorf("quick again: %v, %v", rtt, err)
		}
	})
}

// While NotifyMsg blocks, all messages from streams are queued. Of the messages
// from packets, only HandoffQueueDepth are queued, and further ones are
// dropped.
func TestBlockedNotifyMsg(t *testing.T) {
	InVirtualTime(t, func(t *testing.T, env *Env) {
		stuck := make(chan struct{})
		app := &App{Msg: func([]byte) { <-stuck }}
		a := env.Create("a", app.Install, func(c *Config) { c.HandoffQueueDepth = 10 })
		z := env.Create("z")
		env.Join(z, a)
		const many = 1500
		for range many {
			if err := z.SendReliable(a.LocalNode(), []byte("stream")); err != nil {
				t.Fatal(err)
			}
			synctest.Wait()
		}
		for range 100 {
			if err := z.SendBestEffort(a.LocalNode(), []byte("packet")); err != nil {
				t.Fatal(err)
			}
			synctest.Wait()
		}
		fresh := env.Create("fresh")
		env.Join(fresh, a) // push/pulls continue to work
		close(stuck)
		synctest.Wait()
		if n := strings.Count(app.RecordedCalls(), "NotifyMsg stream"); n != many {
			t.Errorf("%d of %d messages from streams were delivered", n, many)
		}
		if n := strings.Count(app.RecordedCalls(), "NotifyMsg packet"); n != 11 {
			t.Errorf("%d messages from packets were delivered, want 10 that were queued and one that was being delivered", n)
		}
	})
}

// A payload of 60 KiB fits into a packet. A payload of 70 KiB does not, so the
// ack must be sent without it.
func TestTooLargePayload(t *testing.T) {
	for size, want := range map[int]int{60 << 10: 60 << 10, 70 << 10: 0} {
		InVirtualTime(t, func(t *testing.T, env *Env) {
			m := env.Create("m", NoTimers, TrustedTransport, func(c *Config) {
				c.Ping = &App{Payload: func() []byte { return make([]byte, size) }}
			})
			s := env.FakeNode("s")
			s.Send(m, ping(s, m, 1))
			var ack wire.Ack
			for _, msg := range env.Messages(s.Received()...) {
				if msg.Type == wire.TypeAck {
					if err := ack.Decode(msg.Body); err != nil {
						t.Fatal(err)
					}
				}
			}
			if ack.SeqNo != 1 || len(ack.Payload) != want {
				t.Errorf("AckPayload returned %d bytes: got ack %d with %d bytes, want ack 1 with %d", size, ack.SeqNo, len(ack.Payload), want)
			}
		})
	}
}

// While a transport blocks, a node queues packets to at most 1,024
// destinations. Any host can cause acks to many destinations, by pings with
// different source addresses. So at most half of the destinations may be
// non-members.
func TestBlockedTransportHasRoomForMembers(t *testing.T) {
	InVirtualTime(t, func(t *testing.T, env *Env) {
		blocked := make(chan struct{})
		var writes atomic.Int64
		m := env.Create("m", NoTimers, Intercept(&Interceptor{Write: func([]byte, Address) error {
			writes.Add(1)
			<-blocked
			return nil
		}}), TrustedTransport)
		s := env.FakeNode("s")
		for i := range 2048 {
			ping := wire.Ping{SeqNo: uint32(i), Node: "m", SourceAddr: []byte{203, 0, byte(i >> 8), byte(i)}, SourcePort: 80, SourceNode: "s"}
			s.Send(m, &ping)
		}
		if n := writes.Load(); n != 512 {
			t.Errorf("packets to %d peers that are not members are being written, want 512", n)
		}
		s.Send(m, s.Alive(1)) // s becomes a member
		s.Send(m, ping(s, m, 1))
		if n := writes.Load(); n != 513 {
			t.Error("no packet to a member is being written")
		}
		close(blocked)
		synctest.Wait()
	})
}

// listenUDP returns a UDP socket on loopback. The test uses it without a
// Memberlist.
func listenUDP(t *testing.T) *net.UDPConn {
	t.Helper()
	conn, err := net.ListenUDP("udp4", net.UDPAddrFromAddrPort(netip.MustParseAddrPort("127.0.0.1:0")))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { conn.Close() })
	conn.SetReadDeadline(time.Now().Add(time.Minute))
	return conn
}

func portOf(c *net.UDPConn) uint16 { return c.LocalAddr().(*net.UDPAddr).AddrPort().Port() }

// readDatagram returns the next datagram.
func readDatagram(t *testing.T, c *net.UDPConn) []byte {
	t.Helper()
	buf := make([]byte, 64<<10)
	n, err := c.Read(buf)
	if err != nil {
		t.Fatal(err)
	}
	return buf[:n]
}

// A ping contains the name and the address of its sender. An attacker could
// forge them to make a node send acks to a victim. So the ack must go to the
// source address of the packet. It goes to the address in the ping only if the
// member with this name has this address.
func TestAckGoesToPacketSource(t *testing.T) {
	conf := DefaultLANConfig()
	conf.Name, conf.BindAddr, conf.BindPort = "m", "127.0.0.1", 0
	conf.LogOutput = io.Discard // the node may log after the end of the test
	NoTimers(conf)
	m, err := Create(conf)
	if err != nil {
		t.Fatal(err)
	}
	defer m.Shutdown()
	nodeAddr := netip.AddrPortFrom(netip.MustParseAddr("127.0.0.1"), uint16(conf.BindPort))
	forger, victim, member := listenUDP(t), listenUDP(t), listenUDP(t)
	HandleAlive(m, wire.Alive{
		Incarnation: 1, Node: "member", Addr: []byte{127, 0, 0, 1}, Port: portOf(member), Vsn: DefaultVsn,
	})
	sendPing := func(seq uint32, name string, port uint16) { // name and port are what the ping says about its sender
		t.Helper()
		ping := wire.Ping{SeqNo: seq, Node: "m", SourceNode: name, SourceAddr: []byte{127, 0, 0, 1}, SourcePort: port}
		if _, err := forger.WriteToUDPAddrPort(ping.Append(nil), nodeAddr); err != nil {
			t.Fatal(err)
		}
	}
	for seq, name := range []string{"", "unknown", "member", "m"} {
		sendPing(uint32(seq), name, portOf(victim))
		var ack wire.Ack
		got := readDatagram(t, forger)
		if wire.Type(got[0]) != wire.TypeAck || ack.Decode(got[1:]) != nil || ack.SeqNo != uint32(seq) {
			t.Errorf("ping from %q: the sender received %q, want an ack without broadcasts", name, got)
		}
	}
	// This must be the first packet that the victim receives.
	if _, err := forger.WriteToUDPAddrPort([]byte("first"), netip.AddrPortFrom(nodeAddr.Addr(), portOf(victim))); err != nil {
		t.Fatal(err)
	}
	if got := readDatagram(t, victim); string(got) != "first" {
		t.Errorf("the victim received %q, want no packet of the node", got)
	}
	sendPing(99, "member", portOf(member)) // the name and address of a member
	if got := readDatagram(t, member); len(got) == 0 {
		t.Error("the member received nothing")
	}
}

// The version bytes are the minimum, the maximum and the current version of the
// protocol, and then the same for the delegate protocol. A member with invalid
// versions is ignored, and must not prevent other nodes from joining.
func TestInvalidVersions(t *testing.T) {
	for _, vsn := range [][]byte{
		{0, 0, 0, 0, 0, 0},
		{5, 1, 2, 0, 0, 0},       // the minimum is above the maximum
		{200, 255, 201, 0, 0, 0}, // this library supports none of these versions
		{1, 5, 9, 0, 0, 0},       // the current version is above the maximum
		{1, 5, 2, 9, 1, 5},       // the delegate protocol's minimum is above its maximum
	} {
		t.Run(fmt.Sprint(vsn), func(t *testing.T) {
			InVirtualTime(t, func(t *testing.T, env *Env) {
				m, s := env.Create("m"), env.FakeNode("s")
				alive := s.Alive(1)
				alive.Vsn = vsn
				s.Send(m, alive)
				row := s.Row(1)
				row.Vsn = vsn
				s.Request(m, (&wire.State{Rows: []wire.Row{row}}).Append(nil))
				z := env.Create("z")
				env.Join(z, m)
				if Names(m) != "m z" || Names(z) != "m z" {
					t.Errorf("m sees %q, z sees %q", Names(m), Names(z))
				}
			})
		})
	}
}

// The application fills all gossip packets, and writing a packet takes 300 ms.
// Pings and acks must not wait until the queued gossip packets are written.
func TestPingsBeforeGossip(t *testing.T) {
	InVirtualTime(t, func(t *testing.T, env *Env) {
		events, slow := new(EventRecorder), new(atomic.Bool)
		slow.Store(true)
		var nodes []*Memberlist
		for i := range 3 {
			m := env.Create(fmt.Sprint("n", i), func(c *Config) {
				c.DisableTcpPings, c.ProbeInterval, c.ProbeTimeout = true, 5*time.Second, 2*time.Second
				c.Delegate = &App{Broadcasts: fillLimit}
				if i == 0 {
					c.Events = events
				}
			}, DelayWrites(slow, 300*time.Millisecond))
			if i > 0 {
				env.Join(m, nodes[0])
			}
			nodes = append(nodes, m)
		}
		time.Sleep(2 * time.Minute)
		if s := events.String(); strings.Contains(s, "dead") || nodes[0].GetHealthScore() > 0 {
			t.Errorf("health score %d, want 0; events: %s", nodes[0].GetHealthScore(), s)
		}
	})
}

// Writing a packet takes 500 ms at node z. Node z leaves and shuts down. The
// other nodes must receive its leave message nevertheless.
func TestLeaveWithSlowWrites(t *testing.T) {
	for _, n := range []int{2, 5} { // the size of the cluster
		InVirtualTime(t, func(t *testing.T, env *Env) {
			events, slow := new(EventRecorder), new(atomic.Bool)
			a := env.Create("a", func(c *Config) { c.Events = events })
			for i := range n - 2 {
				env.Join(env.Create(fmt.Sprint("x", i)), a)
			}
			z := env.Create("z", DelayWrites(slow, 500*time.Millisecond))
			env.Join(z, a)
			time.Sleep(20 * time.Second)
			slow.Store(true)
			if err := z.Leave(0); err != nil {
				t.Error(err)
			}
			z.Shutdown()
			time.Sleep(time.Minute)
			if s := events.String(); !strings.HasSuffix(s, "left z") {
				t.Errorf("cluster of %d: events %q, want \"left z\" at the end", n, s)
			}
		})
	}
}

// Writing a packet takes 5 s, so packets are waiting when the node shuts down.
// They must not be written afterwards.
func TestNoWritesAfterShutdown(t *testing.T) {
	InVirtualTime(t, func(t *testing.T, env *Env) {
		var slow, stopped atomic.Bool
		var late atomic.Int64
		a := env.Create("a")
		z := env.Create("z", Intercept(&Interceptor{Write: func([]byte, Address) error {
			if stopped.Load() {
				late.Add(1)
			}
			if slow.Load() {
				time.Sleep(5 * time.Second) // as if the transport had to dial, and the dial timed out
			}
			return nil
		}}))
		env.Join(z, a)
		time.Sleep(10 * time.Second)
		slow.Store(true)
		time.Sleep(2 * time.Minute)
		z.Shutdown()
		stopped.Store(true)
		time.Sleep(10 * time.Minute)
		if n := late.Load(); n > 0 {
			t.Errorf("%d packets were written after Shutdown", n)
		}
	})
}

// fillLimit is a GetBroadcasts function that returns as many messages of 100
// bytes as fit.
func fillLimit(overhead, limit int) (list [][]byte) {
	for left := limit; left >= 100+overhead; left -= 100 + overhead {
		list = append(list, bytes.Repeat([]byte("u"), 100))
	}
	return list
}

// ping returns a ping that the fake node sends to a node.
func ping(s *FakeNode, to *Memberlist, seq uint32) *wire.Ping {
	return &wire.Ping{
		SeqNo: seq, Node: to.LocalNode().Name,
		SourceAddr: AddrOf(s.MockTransport).Addr().AsSlice(), SourcePort: AddrOf(s.MockTransport).Port(), SourceNode: s.Name,
	}
}
