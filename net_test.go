package memberlist_test

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"net"
	"net/netip"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	. "github.com/memberlist/memberlist"
	"github.com/memberlist/memberlist/internal/core/emulation"
	"github.com/memberlist/memberlist/internal/core/packet"
	"github.com/memberlist/memberlist/internal/core/wire"
	"github.com/memberlist/memberlist/internal/testutil/longtest"
	. "github.com/memberlist/memberlist/internal/testutil/nodetest"
)

// packetFormats contains changes of the configuration, and the maximum number
// of bytes that each adds to a packet:
//
//   - a label: 2 bytes plus its length
//   - encryption: 29 bytes for version, nonce and tag
//   - encryption with protocol version 1: 16 more bytes for the padding
//   - protocol version 5: 5 bytes for a checksum
var packetFormats = map[string]struct {
	tweak    func(*Config)
	overhead int
}{
	"plain":          {func(*Config) {}, 0},
	"label":          {func(c *Config) { c.Label = "blue" }, 6},
	"long label":     {func(c *Config) { c.Label = strings.Repeat("x", 255) }, 257},
	"key":            {func(c *Config) { c.SecretKey = bytes.Repeat([]byte{1}, 16) }, 29},
	"key, version 1": {func(c *Config) { c.SecretKey = bytes.Repeat([]byte{1}, 16); useVersion1(c) }, 45},
	"checksum":       {func(c *Config) { c.ProtocolVersion = 5 }, 5},
	"everything":     {func(c *Config) { c.Label, c.SecretKey, c.ProtocolVersion = "blue", bytes.Repeat([]byte{1}, 32), 5 }, 40},
	"uncompressed":   {func(c *Config) { c.EnableCompression = false }, 0},
}

// useVersion1 selects protocol version 1, in which all nodes must use the port
// Config.BindPort. But the transports of a MockNetwork have one IP address and
// different ports. So useVersion1 wraps the transport in a hostTransport.
func useVersion1(c *Config) {
	c.ProtocolVersion = 1
	c.Transport = hostTransport{c.Transport.(NodeAwareTransport), emulation.SeedOf(c.Transport), c.BindPort}
}

// hostTransport advertises an IP address of its own and the given port. The
// address contains the port of the wrapped transport: 127.1.0.2 stands for
// 127.0.0.1:2.
type hostTransport struct {
	NodeAwareTransport
	emulation.Seed
	port int
}

func (t hostTransport) FinalAdvertiseAddr(ip string, port int) (net.IP, int, error) {
	_, inner, err := t.NodeAwareTransport.FinalAdvertiseAddr(ip, port)
	return net.IP{127, 1, byte(inner >> 8), byte(inner)}, t.port, err
}

func (t hostTransport) WriteToAddress(b []byte, to Address) (time.Time, error) {
	return t.NodeAwareTransport.WriteToAddress(b, t.wrapped(to))
}

func (t hostTransport) DialAddressTimeout(to Address, timeout time.Duration) (net.Conn, error) {
	return t.NodeAwareTransport.DialAddressTimeout(t.wrapped(to), timeout)
}

// wrapped returns the address of the wrapped transport for an advertised one.
func (t hostTransport) wrapped(a Address) Address {
	if at, err := netip.ParseAddrPort(a.Addr); err == nil && int(at.Port()) == t.port {
		ip := at.Addr().As4()
		a.Addr = fmt.Sprintf("127.0.0.1:%d", int(ip[2])<<8|int(ip[3]))
	}
	return a
}

// The longest message fills a UDP datagram. The limit does not depend on
// compression: it is the same for random bytes and for zeros.
func TestSendBestEffortMaxSize(t *testing.T) {
	for name, format := range packetFormats {
		t.Run(name, func(t *testing.T) {
			InVirtualTime(t, func(t *testing.T, env *Env) {
				var in MessageRecorder
				a := env.Create("a", format.tweak, in.Install)
				z := env.Create("z", format.tweak)
				to := a.LocalNode()
				overhead := format.overhead
				if name != "checksum" && name != "everything" { // these include the checksum
					overhead += 5 // SendBestEffort adds a checksum in all cases, because the receiver supports it
				}
				maxSize := packet.MaxSize - overhead - 1 // a type byte
				for what, msg := range map[string][]byte{
					"empty": {}, "one byte": {7}, "1400": RandomBytes(1400), "random": RandomBytes(maxSize), "zeros": make([]byte, maxSize),
				} {
					if err := z.SendBestEffort(to, msg); err != nil {
						t.Errorf("%s: %v", what, err)
					}
					if got := in.Take(); len(got) != 1 || !bytes.Equal(got[0], msg) {
						t.Errorf("%s: %d messages were delivered", what, len(got))
					}
				}
				for what, msg := range map[string][]byte{"random": RandomBytes(maxSize + 1), "zeros": make([]byte, maxSize+1), "100 KB": make([]byte, 1e5)} {
					if err := z.SendBestEffort(to, msg); !errors.Is(err, ErrMessageTooLarge) {
						t.Errorf("%s above the limit: %v, want ErrMessageTooLarge", what, err)
					}
				}
			})
		})
	}
}

func TestPacketSize(t *testing.T) {
	for name, format := range packetFormats {
		limits := []int{0}
		if longtest.Enabled() || name == "everything" {
			limits = []int{0, 1024, 4000, 70000}
		}
		for _, limit := range limits {
			t.Run(fmt.Sprint(name, " ", limit), func(t *testing.T) {
				InVirtualTime(t, func(t *testing.T, env *Env) { checkPacketSizes(t, env, format.tweak, limit) })
			})
		}
	}
}

// checkPacketSizes runs six nodes that gossip many small user messages and
// membership broadcasts. limit is their UDPBufferSize; 0 means the default of
// 1,400 bytes. No packet may be longer than that, and the longest packet must
// be nearly full.
func checkPacketSizes(t *testing.T, env *Env, tweak func(*Config), limit int) {
	sent := &PacketSizes{}
	random := rand.New(rand.NewPCG(1, 2))
	queue := TransmitLimitedQueue{NumNodes: func() int { return 6 }, RetransmitMult: 3}
	intercept := func(c *Config) { Intercept(&Interceptor{Write: sent.Record})(c) } // a new Interceptor for each node
	nodes := env.Cluster(6, intercept, tweak, func(c *Config) {
		c.UDPBufferSize, c.Meta, c.EnableCompression = limit, RandomBytes(200), false
		if c.Name == "a" {
			c.Delegate = &App{Broadcasts: queue.GetBroadcasts}
		}
	})
	sent.Reset()
	for range 10 {
		for range 300 { // more than fit into the packets of a gossip round
			queue.QueueBroadcast(&uniqueMessage{RandomBytes(1 + random.IntN(9))})
		}
		time.Sleep(200 * time.Millisecond)
	}
	maxSize := limit
	if maxSize == 0 {
		maxSize = 1400
	}
	longest := sent.Longest()
	if longest > min(maxSize, packet.MaxSize) {
		t.Errorf("a datagram of %d bytes", longest)
	}
	if maxSize < 3000 && longest < maxSize*9/10 { // there may be too few messages to fill longer packets
		t.Errorf("the longest datagram has %d bytes of %d: packets are not filled", longest, maxSize)
	}
	for _, m := range nodes {
		if m.NumMembers() != 6 {
			t.Errorf("%s sees %q", m.LocalNode().Name, Names(m))
		}
	}
}

func TestSendBestEffortError(t *testing.T) {
	InVirtualTime(t, func(t *testing.T, env *Env) {
		writeErr := errors.New("no buffer space")
		m := env.Create("m", Intercept(&Interceptor{Write: func([]byte, Address) error { return writeErr }}))
		to := NodeAt(env.SilentAddr("q"), "q")
		for what, err := range map[string]error{
			"SendBestEffort": m.SendBestEffort(to, nil),
			"SendToAddress":  m.SendToAddress(to.FullAddress(), nil),
			"SendTo":         m.SendTo(Addr(to.Address()), nil),
			"SendToUDP":      m.SendToUDP(to, nil),
		} {
			if !errors.Is(err, writeErr) || !strings.Contains(err.Error(), to.Address()) {
				t.Errorf("%s: %v, want the error of the transport and the address", what, err)
			}
		}
	})
}

func TestSend(t *testing.T) {
	InVirtualTime(t, func(t *testing.T, env *Env) {
		var in MessageRecorder
		a, z := env.Create("a", in.Install), env.Create("z")
		to := a.LocalNode()
		for _, send := range []func([]byte) error{
			func(m []byte) error { return z.SendBestEffort(to, m) },
			func(m []byte) error { return z.SendReliable(to, m) },
			func(m []byte) error { return z.SendToUDP(to, m) },
			func(m []byte) error { return z.SendToTCP(to, m) },
			func(m []byte) error { return z.SendTo(Addr(to.Address()), m) },
			func(m []byte) error { return z.SendToAddress(to.FullAddress(), m) },
			func(m []byte) error { return z.SendToAddress(Address{Addr: to.Address()}, m) },
			func(m []byte) error { return a.SendReliable(to, m) }, // to itself
		} {
			for _, msg := range [][]byte{nil, []byte("hello")} {
				if err := send(msg); err != nil {
					t.Error(err)
				}
				if got := in.Take(); len(got) != 1 || !bytes.Equal(got[0], msg) {
					t.Errorf("delivered %q, sent %q", got, msg)
				}
			}
		}
		if Names(a) != "a" || Names(z) != "z" {
			t.Error("a user message has added a member")
		}
	})
}

// Without encryption, a message of 20 MiB can always be sent. Encryption makes
// it longer, maybe too long for the receiver. SendReliable must then return an
// error.
func TestSendReliableMaxSize(t *testing.T) {
	for _, name := range longtest.Pick([]string{"everything"}, []string{"plain", "everything", "key, version 1"}) {
		t.Run(name, func(t *testing.T) {
			InVirtualTime(t, func(t *testing.T, env *Env) {
				var in MessageRecorder
				a, z := env.Create("a", packetFormats[name].tweak, in.Install), env.Create("z", packetFormats[name].tweak)
				to := a.LocalNode()
				if err := z.SendReliable(to, make([]byte, 20<<20+1)); !errors.Is(err, ErrMessageTooLarge) {
					t.Errorf("over 20 MiB: %v", err)
				}
				msgs := map[string][]byte{"random": RandomBytes(20 << 20)}
				if longtest.Enabled() {
					msgs["zeros"] = make([]byte, 20<<20)
				}
				for what, msg := range msgs {
					err := z.SendReliable(to, msg)
					got := in.Take()
					if err == nil && (len(got) != 1 || !bytes.Equal(got[0], msg)) {
						t.Errorf("%s: sent without error, but %d messages were delivered", what, len(got))
					}
					if err != nil && (!errors.Is(err, ErrMessageTooLarge) || name == "plain") {
						t.Errorf("%s: %v", what, err)
					}
				}
			})
		})
	}
}

func TestPing(t *testing.T) {
	InVirtualTime(t, func(t *testing.T, env *Env) {
		a, m := env.Create("a"), env.Create("m", func(c *Config) { c.ProbeTimeout = 300 * time.Millisecond })
		addr := Addr(a.LocalNode().Address())
		if rtt, err := m.Ping("a", addr); rtt != 0 || err != nil {
			t.Errorf("%v, %v", rtt, err)
		}
		if _, err := m.Ping("", addr); err != nil {
			t.Errorf("a ping without a name: %v", err)
		}
		for name, to := range map[string]net.Addr{
			"a":     Addr(env.SilentAddr("q")), // no node answers at this address
			"other": addr,                      // a ignores pings for another node
		} {
			begun := time.Now()
			_, err := m.Ping(name, to)
			var noResponse NoPingResponseError
			if !errors.As(err, &noResponse) || !strings.Contains(err.Error(), name) || time.Since(begun) != 300*time.Millisecond {
				t.Errorf("ping of %q: %v after %v, want no response after 300ms", name, err, time.Since(begun))
			}
		}
		if m.GetHealthScore() != 0 {
			t.Errorf("a user ping has changed the health score to %d", m.GetHealthScore())
		}
	})
}

// uniqueMessage is a UniqueBroadcast: it replaces no other broadcast.
type uniqueMessage struct{ body []byte }

func (m *uniqueMessage) Invalidates(Broadcast) bool { return false }
func (m *uniqueMessage) Message() []byte            { return m.body }
func (m *uniqueMessage) Finished()                  {}
func (m *uniqueMessage) UniqueBroadcast()           {}

func TestNilArguments(t *testing.T) {
	InVirtualTime(t, func(t *testing.T, env *Env) {
		m := env.Create("a")
		_, createErr := Create(nil)
		_, pingErr := m.Ping("b", nil)
		for call, err := range map[string]error{
			"Create":         createErr,
			"Ping":           pingErr,
			"SendTo":         m.SendTo(nil, []byte("x")),
			"SendBestEffort": m.SendBestEffort(nil, []byte("x")),
			"SendReliable":   m.SendReliable(nil, []byte("x")),
			"SendToTCP":      m.SendToTCP(nil, []byte("x")),
			"SendToUDP":      m.SendToUDP(nil, []byte("x")),
		} {
			if err == nil {
				t.Errorf("%s with a nil argument succeeded", call)
			}
		}
	})
}

// forwarder is a Delegate that forwards user messages: when a message arrives
// for the first time, the forwarder queues it as a broadcast.
type forwarder struct {
	App
	queue TransmitLimitedQueue
	mu    sync.Mutex
	known map[string]time.Time // when each message was first received
}

// newForwarder returns a forwarder for a cluster with the given number of
// members.
func newForwarder(members int) *forwarder {
	r := &forwarder{known: make(map[string]time.Time)}
	r.queue = TransmitLimitedQueue{NumNodes: func() int { return members }, RetransmitMult: 4}
	r.Broadcasts, r.Msg = r.queue.GetBroadcasts, func(b []byte) { r.forward(string(b)) }
	return r
}

// forward handles a received message. A test also calls it to send a new
// message.
func (r *forwarder) forward(msg string) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.known[msg].IsZero() {
		r.known[msg] = time.Now()
		r.queue.QueueBroadcast(&uniqueMessage{[]byte(msg)})
	}
}

// receivedAt returns when a message was first received, or the zero time.
func (r *forwarder) receivedAt(msg string) time.Time {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.known[msg]
}

// A node forwards a metadata update to a few random members within a few
// milliseconds, and these members forward it, too. So most members must receive
// it within 50 ms. The others must receive it in one of the next gossip rounds.
func TestUpdateLatency(t *testing.T) {
	InVirtualTime(t, func(t *testing.T, env *Env) {
		nodes := env.Cluster(20)
		time.Sleep(10 * time.Second)
		const rounds = 20
		after50ms, after1s := 0, 0 // missing updates
		for i := range rounds {
			meta := fmt.Sprint("meta ", i)
			sender := nodes[i%len(nodes)]
			done := make(chan struct{})
			go func() { defer close(done); sender.UpdateMeta(t.Context(), []byte(meta)) }()
			countMissing := func() (count int) { // the number of nodes without the update
				for _, m := range nodes {
					if string(FindMember(m, sender.LocalNode().Name).Meta) != meta {
						count++
					}
				}
				return count
			}
			time.Sleep(50 * time.Millisecond)
			after50ms += countMissing()
			time.Sleep(time.Second)
			after1s += countMissing()
			<-done
		}
		if most := rounds * len(nodes) / 5; after50ms > most || after1s > 0 {
			t.Errorf("of %d updates to receive, %d were missing after 50 ms, want at most %d; %d were missing after a second, want 0",
				rounds*len(nodes), after50ms, most, after1s)
		}
	})
}

func TestIdleClusterSendsOnlyProbes(t *testing.T) {
	InVirtualTime(t, func(t *testing.T, env *Env) {
		sent := &PacketSizes{}
		env.Cluster(3, func(c *Config) {
			c.PushPullInterval = 0
			if c.Name == "a" {
				Intercept(&Interceptor{Write: sent.Record})(c)
			}
		})
		time.Sleep(10 * time.Second)
		sent.Reset()
		time.Sleep(100 * time.Second)
		if n := sent.Count(); n < 199 || n > 201 {
			t.Errorf("%d packets in 100 s, want one ping and one ack per second", n)
		}
	})
}

func TestFullEventChannel(t *testing.T) {
	InVirtualTime(t, func(t *testing.T, env *Env) {
		ch := make(chan NodeEvent, 1) // has space only for the event about a itself, so later events block
		log := &LogRecorder{Level: AllLevels}
		nodes := env.Cluster(5, log.Install, func(c *Config) {
			if c.Name == "a" {
				c.Events = &ChannelEventDelegate{Ch: ch}
			}
		})
		env.WantNoSuspicion(log, nodes)
		var got []string
		for range 5 {
			e := <-ch
			got = append(got, e.Event.String()+" "+e.Node.Name)
		}
		if text := strings.Join(got, ", "); text != "join a, join b, join c, join d, join e" {
			t.Errorf("events %q", text)
		}
	})
}

func TestAckPayload(t *testing.T) {
	InVirtualTime(t, func(t *testing.T, env *Env) {
		var seen StringRecorder
		answers := &App{Payload: func() []byte { return []byte("coordinates") }}
		pings := &App{Pinged: func(n *Node, rtt time.Duration, payload []byte) {
			seen.Add(fmt.Sprintf("%s %v %s", n.Name, rtt, payload))
		}}
		a, z := env.Create("a", func(c *Config) { c.Ping = answers }), env.Create("z", func(c *Config) { c.Ping = pings })
		env.Join(z, a)
		time.Sleep(2500 * time.Millisecond) // at least two probes
		if got := seen.Sorted(); !strings.HasPrefix(got, "a 0s coordinates, a 0s coordinates") {
			t.Errorf("NotifyPingComplete was called with %q, want the payload of a at least twice", got)
		}
	})
}

// Join, UpdateMeta and Leave cause an event. They must return when the delegate
// has handled the event, or when their context is done.
func TestCallsReturnAfterTheirEvents(t *testing.T) {
	InVirtualTime(t, func(t *testing.T, env *Env) {
		app := &App{}
		a, z := env.Create("a"), env.Create("z", app.Install)
		app.Set(func() { app.Join = func(*Node) { time.Sleep(3 * time.Second) } })
		begun := time.Now()
		env.Join(z, a)
		if took := time.Since(begun); took != 3*time.Second {
			t.Errorf("Join returned after %v, want 3s", took)
		}
		app.Set(func() { app.Update = func(*Node) { time.Sleep(3 * time.Second) } })
		ctx, cancel := context.WithTimeout(context.Background(), time.Second)
		defer cancel()
		begun = time.Now()
		z.UpdateMeta(ctx, []byte("x"))
		if took := time.Since(begun); took != time.Second {
			t.Errorf("UpdateMeta returned after %v, want the timeout of 1s", took)
		}
		time.Sleep(10 * time.Second)
		app.Set(func() { app.Update = nil }) // z may refute its removal
		app.Set(func() { app.Leave = func(*Node) { time.Sleep(3 * time.Second) } })
		begun = time.Now()
		if err := a.ForceRemove("z"); err != nil { // takes no time, because it does not wait for events
			t.Error(err)
		}
		if err := z.Leave(0); err != nil || time.Since(begun) != 3*time.Second {
			t.Errorf("Leave: %v after %v, want no error after 3s", err, time.Since(begun))
		}
	})
}

// Each call in this test blocks. It must return when its context is canceled,
// after 200 ms.
func TestCanceledCalls(t *testing.T) {
	InVirtualTime(t, func(t *testing.T, env *Env) {
		stuck := make(chan struct{})
		app := &App{}
		dialTimesOut := func(_ Address, limit time.Duration) (net.Conn, bool, error) {
			time.Sleep(limit)
			return nil, true, context.DeadlineExceeded
		}
		m := env.Create("m", Intercept(&Interceptor{Dial: dialTimesOut}), app.Install)
		defer close(stuck)
		app.Set(func() { app.Alive = func(*Node) error { <-stuck; return nil } })
		go m.UpdateNode(0) // blocks in NotifyAlive, so the next update has to wait
		synctest.Wait()
		for what, call := range map[string]func(ctx context.Context) error{
			"send": func(ctx context.Context) error { return m.SendReliableContext(ctx, NodeAt("10.0.0.1:1", "x"), nil) },
			"join": func(ctx context.Context) error { return ErrorOf(m.JoinContext(ctx, []string{"10.0.0.1:1"})) },
			"ping": func(ctx context.Context) error {
				return ErrorOf(m.PingContext(ctx, "x", Addr(env.SilentAddr("x"))))
			},
			"update": m.UpdateNodeContext,
		} {
			ctx, cancel := context.WithCancel(context.Background())
			time.AfterFunc(200*time.Millisecond, cancel)
			begun := time.Now()
			if err := call(ctx); ctx.Err() == nil || err == nil || !strings.Contains(err.Error(), "context canceled") {
				t.Errorf("%s: %v", what, err)
			}
			if took := time.Since(begun); took != 200*time.Millisecond {
				t.Errorf("%s took %v", what, took)
			}
		}
		time.Sleep(Conf(m).TCPTimeout) // until the dials have returned: a custom transport cannot cancel them
	})
}

// A Node has the address of s, but another name. The address determines which
// node receives the message.
func TestSendToAddress(t *testing.T) {
	InVirtualTime(t, func(t *testing.T, env *Env) {
		m, s := env.Create("m", NoTimers), env.FakeNode("s")
		env.FakeNode("other")
		to := &Node{Name: "other", Addr: net.IP(AddrOf(s.MockTransport).Addr().AsSlice()), Port: AddrOf(s.MockTransport).Port()}
		if err := m.SendBestEffort(to, []byte("hello")); err != nil {
			t.Fatal(err)
		}
		got := env.Messages(s.Received()...)
		if len(got) != 1 || string(got[0].Body) != "hello" {
			t.Errorf("the node at the address received %v, want the message", got)
		}
	})
}

// Ping accepts a host name instead of an IP address, because a NetTransport
// resolves it. IngestPacket accepts a packet whose source is no IP address.
// After such a packet, the node must still work.
func TestPeersWithoutIPAddress(t *testing.T) {
	conf := DefaultLocalConfig()
	conf.Name, conf.BindAddr, conf.BindPort, conf.LogOutput = "a", "127.0.0.1", 0, io.Discard
	conf.ProbeTimeout = time.Minute // so that the test does not fail on a busy host
	m, err := Create(conf)
	if err != nil {
		t.Fatal(err)
	}
	defer m.Shutdown()
	if _, err := m.Ping("a", Addr(fmt.Sprint("localhost:", m.LocalNode().Port))); err != nil {
		t.Error(err)
	}
	near, far := net.Pipe()
	go func() {
		ping := wire.Ping{SeqNo: 7, Node: "a", SourceNode: "unknown"}
		near.Write(ping.Append(nil))
		near.Close()
	}()
	if err := NetTransportOf(m).IngestPacket(far, far.RemoteAddr(), time.Now(), true); err != nil {
		t.Error(err)
	}
	if _, err := m.Ping("a", net.UDPAddrFromAddrPort(Self(m).Addr)); err != nil {
		t.Errorf("ping after the packet: %v", err)
	}
}

// Node z sends a message in a packet and on a stream. Node a must receive both,
// although it is configured to use another compression algorithm than z.
func TestCompressionAlgorithms(t *testing.T) {
	msg := bytes.Repeat([]byte("state "), 100)
	for algorithm, want := range map[CompressionAlgorithm]wire.Algorithm{
		"": wire.LZW, CompressionAlgorithmLZW: wire.LZW, CompressionAlgorithmSnappy: wire.Snappy,
	} {
		t.Run(string(algorithm), func(t *testing.T) {
			InVirtualTime(t, func(t *testing.T, env *Env) {
				var in MessageRecorder
				var sent []wire.Algorithm // one for each compressed packet from z
				outgoing := &Interceptor{Write: func(packet []byte, _ Address) error {
					body := packet
					if body[0] == byte(wire.TypeChecksum) {
						body = body[5:] // skip the type byte and the checksum
					}
					var c wire.Compressed
					if body[0] == byte(wire.TypeCompressed) && c.Decode(body[1:]) == nil {
						sent = append(sent, c.Algo)
					}
					return nil
				}}
				other := CompressionAlgorithmSnappy
				if algorithm == other {
					other = CompressionAlgorithmLZW
				}
				a := env.Create("a", in.Install, func(c *Config) { c.CompressionAlgorithm = other })
				z := env.Create("z", NoTimers, Intercept(outgoing), func(c *Config) { c.CompressionAlgorithm = algorithm })
				env.Join(z, a)
				sent = nil // forget the packets of the join
				if err := z.SendBestEffort(a.LocalNode(), msg); err != nil {
					t.Fatal(err)
				}
				if got := in.Take(); len(got) != 1 || !bytes.Equal(got[0], msg) || len(sent) != 1 || sent[0] != want {
					t.Errorf("%d packets received, sent with algorithms %v, want one with %d", len(got), sent, want)
				}
				if err := z.SendReliable(a.LocalNode(), msg); err != nil {
					t.Fatal(err)
				}
				if got := in.Take(); len(got) != 1 || !bytes.Equal(got[0], msg) {
					t.Errorf("%d messages received by stream, want 1", len(got))
				}
			})
		})
	}
}

// A member is killed, and a proxy still accepts the connections to it.
func TestSendReliableThroughDeadProxy(t *testing.T) {
	for _, ackedBefore := range []bool{true, false} {
		for _, delay := range []time.Duration{time.Millisecond, 50 * time.Millisecond, time.Minute} {
			InVirtualTime(t, func(t *testing.T, env *Env) {
				tr := &Interceptor{}
				from, to := env.Create("from", NoTimers, Intercept(tr)), env.Create("to", NoTimers)
				if ackedBefore {
					if err := from.SendReliable(to.LocalNode(), nil); err != nil {
						t.Fatal(err)
					}
				}
				to.Shutdown()
				tr.Dial = deadProxy(delay)
				for i := range 3 {
					if from.SendReliable(to.LocalNode(), []byte("x")) == nil {
						t.Errorf("acknowledged before: %t, closed after %v: no error for message %d", ackedBefore, delay, i)
					}
				}
			})
		}
	}
}
