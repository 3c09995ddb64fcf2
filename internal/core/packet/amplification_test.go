package packet

import (
	"bytes"
	"context"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"net/netip"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/memberlist/memberlist/internal/core/engine"
	"github.com/memberlist/memberlist/internal/core/swim"
	"github.com/memberlist/memberlist/internal/core/wire"
	"github.com/memberlist/memberlist/internal/util/logging"
	"github.com/memberlist/memberlist/internal/util/task"
	"github.com/memberlist/memberlist/internal/util/telemetry"
)

// The tests in this file check the amplification limit: the replies to a packet
// from a non-member must not be longer in total than the packet. Otherwise an
// attacker could forge the source address and so multiply the traffic to a
// victim.

// datagram is a packet that a node has sent.
type datagram struct {
	to  string
	buf []byte
}

// unmapped returns an address as text. The result for an IPv4 address is the
// same, whether it has 4 or 16 bytes.
func unmapped(ap netip.AddrPort) string {
	return netip.AddrPortFrom(ap.Addr().Unmap(), ap.Port()).String()
}

// forgedSource is the source address of forged packets. It is the address of
// the victim, which receives the replies.
var forgedSource = netip.MustParseAddrPort("203.0.113.7:4444")

// udpNode is the node alpha at 127.0.0.1:7946. It does not trust the source
// addresses of packets, like a node with UDP sockets, but it has no sockets: the
// test passes packets to receive, and take returns the replies. Every run makes
// the same random choices.
type udpNode struct {
	*Endpoint
	receiver *Receiver

	mu   sync.Mutex
	sent []datagram
}

// nodeSettings are the settings of a udpNode.
type nodeSettings struct {
	Options
	swim.Params
	delegates bool // alive messages and acks wait for the application
}

// openAdmission admits each member. If it is true, alive messages wait for a call
// of Admit.
type openAdmission bool

func (a openAdmission) Enabled() bool                                  { return bool(a) }
func (openAdmission) AllowSource(netip.Addr) bool                      { return true }
func (openAdmission) AllowAddress(*wire.Alive) bool                    { return true }
func (openAdmission) Admit(context.Context, *wire.Alive) (bool, error) { return true, nil }

// lanSettings returns the default settings for a LAN, but without probes, gossip
// and push/pulls.
func lanSettings() *nodeSettings {
	return &nodeSettings{
		Options: Options{
			Name: "alpha", Size: 1400, SealVersion: 1, Encrypt: true, Compress: true, QueueDepth: 1024,
			Keys:   func() []*wire.Key { return nil },
			Opener: wire.Opener{Verify: true, MaxInflated: 64 << 10},
			Tasks:  task.NewGroup(), Calls: task.NewGroup(),
			Log: logging.NewLimiter(slog.New(slog.DiscardHandler)), Metrics: telemetry.New(nil),
			Pinged: func(string, netip.AddrPort) {}, Refused: func(netip.AddrPort, error) {}, Undelivered: func() {},
		},
		Params: swim.Params{
			Name: "alpha", ProbeTimeout: 500 * time.Millisecond, IndirectChecks: 3, AwarenessMax: 8,
			SuspicionMult: 4, SuspicionMaxTimeoutMult: 6, GossipNodes: 3, RetransmitMult: 4, PacketSize: 1400,
			GossipToTheDeadTime: 30 * time.Second, BindPort: 7946,
		},
	}
}

// newUDPNode starts a node with lanSettings, which change may modify. change may
// be nil.
func newUDPNode(t *testing.T, change func(*nodeSettings)) *udpNode {
	t.Helper()
	n, s := new(udpNode), lanSettings()
	if change != nil {
		change(s)
	}
	s.Writer, s.Direct, s.Admission = writeFunc(n.record), true, openAdmission(s.delegates)
	n.Endpoint = New(s.Options)
	s.Params.Room, s.Params.MaxBroadcast = n.Room, s.Options.MaxBroadcast()
	n.Connect(engine.New(engine.Options{
		Params: s.Params, QueueDepth: s.QueueDepth, Apply: n.apply,
		Drop: func(string, string) {}, Rand: rand.New(rand.NewPCG(1, 2)),
	}))
	if s.delegates {
		n.StartMessages(func([]byte) {})
		n.StartAdmission()
		n.StartAckPayloads(func() []byte { return nil })
	}
	n.receiver = n.NewReceiver()
	self := swim.Identity{Name: "alpha", Addr: netip.MustParseAddrPort("127.0.0.1:7946"), Versions: wire.Versions{PMin: 1, PMax: 5, PCur: 2}}
	if s.PortFixed {
		self.Versions.PCur = 1
	}
	n.engine.Step(func(m *swim.Machine, now time.Time) { m.Start(now, self) })
	n.Tasks.Go(n.runTimer)
	t.Cleanup(func() { n.Calls.Close(); n.Tasks.Close() })
	return n
}

// runTimer handles the deadlines of the protocol until the node ends.
func (n *udpNode) runTimer() {
	for {
		select {
		case <-n.engine.Timer():
			n.engine.Tick()
		case <-n.Tasks.Closed():
			return
		}
	}
}

// apply sends the packets of the protocol. The node has no streams.
func (n *udpNode) apply(out *swim.Output) {
	for i := range out.Packets {
		n.Send(&out.Packets[i])
	}
	if len(out.Gossip) > 0 {
		n.GossipRound(out.Gossip)
	}
}

func (n *udpNode) record(b []byte, to swim.Peer) error {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.sent = append(n.sent, datagram{unmapped(to.Addr), bytes.Clone(b)})
	return nil
}

// take returns the packets that the node has sent since the last call.
func (n *udpNode) take() []datagram {
	n.mu.Lock()
	defer n.mu.Unlock()
	sent := n.sent
	n.sent = nil
	return sent
}

// receive delivers a packet to the node.
func (n *udpNode) receive(packet []byte, from netip.AddrPort) {
	n.receiver.Receive(&Datagram{Buf: packet, From: swim.Peer{Addr: from}, At: time.Now()})
}

// alive makes the node handle an alive message, so that it adds the member.
func (n *udpNode) alive(a wire.Alive) {
	n.engine.Step(func(m *swim.Machine, now time.Time) { m.Alive(now, &a) })
}

// useKey makes a node encrypt packets with a key, and returns the key.
func useKey(s *nodeSettings) *wire.Key {
	key, err := wire.NewKey(bytes.Repeat([]byte("A"), 16))
	if err != nil {
		panic(err)
	}
	s.Keyring, s.Options.Keys = true, func() []*wire.Key { return []*wire.Key{key} }
	return key
}

// openNodes are settings of a node that accepts packets without encryption.
var openNodes = map[string]func(*nodeSettings){
	"default":        nil,
	"label":          func(s *nodeSettings) { s.Label, s.Opener.Label = "blue", "blue" },
	"delegates":      func(s *nodeSettings) { s.delegates = true },
	"accepts no key": func(s *nodeSettings) { useKey(s); s.Opener.Verify = false },
	"old protocol":   func(s *nodeSettings) { s.SealVersion, s.PortFixed = 0, true }, // protocol version 1
}

// defaultVsn are the versions that a node with the default configuration
// announces.
var defaultVsn = []byte{1, 5, 2, 0, 0, 0}

// message is a message that can be encoded with its type byte.
type message interface{ Append([]byte) []byte }

// packetFor returns a packet without encryption for a node of openNodes.
func packetFor(t *testing.T, kind string, msgs ...[]byte) []byte {
	t.Helper()
	var frame wire.Frame
	if kind == "label" {
		frame.Label = "blue"
	}
	packet, err := frame.AppendPacket(nil, nil, msgs)
	if err != nil {
		t.Fatal(err)
	}
	return packet
}

// reflectedPackets delivers a packet from forgedSource to a node. It returns
// the packets that the node then sends to addresses at which it knows no
// member. kind is a key of openNodes.
func reflectedPackets(t *testing.T, kind string, packet []byte) (sent []datagram) {
	n := newUDPNode(t, openNodes[kind])
	n.alive(wire.Alive{Incarnation: 1, Node: "member", Addr: []byte{10, 0, 0, 2}, Port: 7946, Vsn: defaultVsn})
	n.alive(wire.Alive{Incarnation: 5, Node: "removed", Addr: []byte{10, 0, 0, 3}, Port: 7946, Vsn: defaultVsn})
	n.engine.Step(func(m *swim.Machine, now time.Time) {
		m.Dead(now, &wire.Dead{Incarnation: 5, Node: "removed", From: "member"})
	})
	synctest.Sleep(31 * time.Second) // longer than GossipToTheDeadTime
	n.take()
	n.receive(packet, forgedSource)
	synctest.Sleep(1500 * time.Millisecond) // three times ProbeTimeout
	members := map[string]bool{}
	n.engine.View(func(m *swim.Machine) {
		for row := range m.All {
			members[unmapped(row.Addr)] = true
		}
	})
	for _, d := range n.take() {
		if !members[d.to] {
			sent = append(sent, d)
		}
	}
	return sent
}

// allMessages returns the encoded messages of many test packets, by
// description. It includes every kind of message, with as few and as many
// fields as possible.
func allMessages() map[string][][]byte {
	victim := []byte{203, 0, 113, 9}
	// Messages are usually encoded as a msgpack map. An array is valid, too,
	// and shorter. The first byte is the type of the message.
	all := map[string][][]byte{
		"empty ping":                       {{0, 0x80}},
		"ping as array":                    {{0, 0x92, 1, 0xa0}},
		"indirect ping as array":           {{1, 0x93, 1, 0xa4, 203, 0, 113, 9, 80}},
		"indirect ping with nack as array": {{1, 0x95, 1, 0xa4, 203, 0, 113, 9, 80, 0xa0, 0xc3}},
	}
	for _, name := range []string{"", "a", "alpha", "member", strings.Repeat("n", 300)} {
		for _, seq := range []uint32{0, 1 << 31} {
			add := func(what string, msgs ...message) {
				var bodies [][]byte
				for _, msg := range msgs {
					bodies = append(bodies, msg.Append(nil))
				}
				all[fmt.Sprintf("%s %.6q %d", what, name, seq)] = bodies
			}
			ping := &wire.Ping{SeqNo: seq, Node: name}
			withSource := &wire.Ping{SeqNo: seq, Node: name, SourceAddr: victim, SourcePort: 80, SourceNode: "member"}
			request := &wire.IndirectPing{SeqNo: seq, Node: name, Target: victim, Port: 80}
			withNack := &wire.IndirectPing{SeqNo: seq, Node: name, Target: victim, Port: 80, Nack: true, SourceAddr: victim, SourcePort: 80}
			add("ping", ping)
			add("ping with source", withSource)
			add("indirect ping", request)
			add("indirect ping with nack", withNack)
			add("ping and indirect ping", ping, request)
			add("both with source", withSource, withNack)
			add("ack", &wire.Ack{SeqNo: seq})
			add("nack", &wire.Nack{SeqNo: seq})
			add("suspect", &wire.Suspect{Incarnation: seq, Node: name, From: "x"})
			add("dead", &wire.Dead{Incarnation: seq, Node: name, From: "x"})
			add("alive", &wire.Alive{Incarnation: seq, Node: name, Addr: victim, Port: 81, Vsn: defaultVsn})
			add("suspicion and ping", &wire.Suspect{Incarnation: 1, Node: "alpha", From: "member"}, ping)
		}
	}
	return all
}

// The replies to a packet of a non-member must not be longer in total than the
// packet. The test sends every kind of message.
func TestNoAmplification(t *testing.T) {
	replies := 0 // number of replies to all packets
	for kind := range openNodes {
		for desc, msgs := range allMessages() {
			synctest.Test(t, func(t *testing.T) {
				packet, total := packetFor(t, kind, msgs...), 0
				sent := reflectedPackets(t, kind, packet)
				for _, d := range sent {
					total += len(d.buf)
				}
				if total > len(packet) {
					t.Errorf("%s, %s: %d bytes cause replies of %d bytes: %q", kind, desc, len(packet), total, sent)
				}
				replies += len(sent)
			})
		}
	}
	if replies < 100 {
		t.Errorf("only %d replies went to peers that are not members: does the test still cause any?", replies)
	}
}

// An outdated alive message about a removed member causes a ping to the address
// in it, as that of a new member causes probes. Repeating it causes no more.
func TestRemovedMemberIsPingedOnce(t *testing.T) {
	alive := (&wire.Alive{Incarnation: 1, Node: "removed", Addr: []byte{203, 0, 113, 9}, Port: 7946, Vsn: defaultVsn}).Append(nil)
	for kind := range openNodes {
		synctest.Test(t, func(t *testing.T) {
			if sent := reflectedPackets(t, kind, packetFor(t, kind, alive, alive, alive)); len(sent) != 1 {
				t.Errorf("%s: the node sent %d packets, want 1: %q", kind, len(sent), sent)
			}
		})
	}
}

// The amplification limit must not prevent normal replies to non-members: a
// node that joins pings members before they know it.
func TestRepliesToNonMembers(t *testing.T) {
	sender := []byte{203, 0, 113, 7} // the address forgedSource
	ping := &wire.Ping{SeqNo: 1 << 31, Node: "alpha", SourceAddr: sender, SourcePort: 4444, SourceNode: "new"}
	request := &wire.IndirectPing{
		SeqNo: 1 << 31, Node: "another", Target: []byte{203, 0, 113, 9}, Port: 80, Nack: true,
		SourceAddr: sender, SourcePort: 4444, SourceNode: "new",
	}
	for desc, test := range map[string]struct {
		message
		want int // number of packets to non-members; an indirect ping causes a ping and a nack
	}{"a ping": {ping, 1}, "an indirect ping": {request, 2}} {
		for kind := range openNodes {
			synctest.Test(t, func(t *testing.T) {
				// With a key, the replies are encrypted and therefore longer.
				// The second reply may then exceed the limit, so one reply is
				// enough.
				encrypted := kind == "accepts no key"
				sent := reflectedPackets(t, kind, packetFor(t, kind, test.Append(nil)))
				if len(sent) == 0 || !encrypted && len(sent) != test.want {
					t.Errorf("%s, %s: %d packets, want %d", desc, kind, len(sent), test.want)
				}
			})
		}
	}
}

// For unauthenticated senders, a node relays at most 256 indirect pings at the
// same time. This limit must not apply to members.
func TestMemberRelaysAreNotLimited(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := newUDPNode(t, nil)
		member := wire.Alive{Incarnation: 1, Node: "member", Addr: []byte{203, 0, 113, 7}, Port: 4444, Vsn: defaultVsn} // at the address forgedSource
		target := wire.Alive{Incarnation: 1, Node: "target", Addr: []byte{10, 0, 0, 2}, Port: 7946, Vsn: defaultVsn}
		n.alive(target)
		// relayed sends indirect pings from forgedSource to the node, and returns
		// how many it relays. source is the name of the sender in the pings.
		relayed := func(pings int, source string) int {
			n.take()
			for i := range pings {
				p := wire.IndirectPing{
					SeqNo: uint32(i), Node: "target", Target: target.Addr, Port: 7946,
					SourceAddr: member.Addr, SourcePort: member.Port, SourceNode: source,
				}
				n.receive(p.Append(nil), forgedSource)
			}
			return len(n.take())
		}
		if got := relayed(1000, "unknown"); got != 256 {
			t.Errorf("%d pings were sent for peers that are not members, want 256", got)
		}
		n.alive(member) // now forgedSource is the address of a member
		if got := relayed(100, "member"); got != 100 {
			t.Errorf("%d pings were sent for a member, want 100", got)
		}
	})
}

// An attacker without the key can record an encrypted packet of a member, and
// send copies of it with a forged source address. A node adds queued broadcasts
// to its replies, which makes them long. Only the first copy may get such a
// reply. The other replies must not be longer than the packet.
func TestReplayedPacketsGetShortReplies(t *testing.T) {
	// alive returns an alive message about member number i.
	alive := func(i int) wire.Alive {
		return wire.Alive{
			Incarnation: 3, Node: fmt.Sprint("peer-", i), Addr: []byte{10, 0, byte(i >> 8), byte(i)}, Port: 7946, Vsn: defaultVsn,
		}
	}
	member, target := alive(0), alive(1)
	ping := wire.Ping{SeqNo: 7, Node: "alpha", SourceAddr: member.Addr, SourcePort: member.Port, SourceNode: member.Node}
	request := wire.IndirectPing{
		SeqNo: 7, Node: target.Node, Target: target.Addr, Port: target.Port, Nack: true,
		SourceAddr: member.Addr, SourcePort: member.Port, SourceNode: member.Node,
	}
	for name, msg := range map[string][]byte{"ping": ping.Append(nil), "indirect ping": request.Append(nil)} {
		synctest.Test(t, func(t *testing.T) {
			var key *wire.Key
			n := newUDPNode(t, func(s *nodeSettings) {
				key = useKey(s)
				s.GossipInterval = time.Minute // also the minimum time between two long replies to a member
			})
			for i := range 300 { // queues 300 broadcasts
				n.alive(alive(i))
			}
			frame := wire.Frame{Key: key, SealVersion: 1}
			packet, err := frame.AppendPacket(nil, new(wire.Nonce), [][]byte{msg})
			if err != nil {
				t.Fatal(err)
			}
			time.Sleep(time.Second) // until the broadcasts that are sent at once are on their way
			n.take()
			for range 5 {
				n.receive(bytes.Clone(packet), netip.AddrPortFrom(netip.AddrFrom4([4]byte(member.Addr)), member.Port))
			}
			sent := n.take()
			if len(sent) != 5 || len(sent[0].buf) <= len(packet) || len(sent[0].buf) > n.Size {
				t.Fatalf("%s: %d replies to 5 packets", name, len(sent))
			}
			for _, reply := range sent[1:] {
				if len(reply.buf) > len(packet) {
					t.Errorf("%s: the reply to %d bytes has %d bytes", name, len(packet), len(reply.buf))
				}
			}
		})
	}
}
