package conformance

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"net"
	"runtime"
	"strconv"
	"testing"
	"testing/synctest"
	"time"

	. "github.com/memberlist/memberlist"
	"github.com/memberlist/memberlist/internal/core/wire"
	"github.com/memberlist/memberlist/internal/testutil/longtest"
	. "github.com/memberlist/memberlist/internal/testutil/nodetest"
	"github.com/memberlist/memberlist/internal/testutil/vectors"
)

// The fuzz targets deliver arbitrary input to a node. The node must not panic,
// and must not allocate more memory than a limit, the budget. Afterwards it
// must answer a ping, and be alive in its own member table.

// One byte, called variant, selects the configuration of the node. These are
// its bits.
const (
	fuzzKey          = 1 << iota // the node has a key, and refuses plain text
	fuzzLabel                    // the node has the label "blue"
	fuzzAllDelegates             // the node has all delegates
	fuzzVeto                     // the Alive and Merge delegates refuse some nodes
	fuzzLenient                  // the node also accepts plain text and other labels
	fuzzVersion1                 // the node uses protocol version 1
	fuzzDials                    // the node joins a peer, and the input is the reply
)

// fuzzTransport is a transport without a network. It discards the packets that
// the node sends. Tests put what the node must receive into the channels.
type fuzzTransport struct {
	packets chan *Packet
	streams chan net.Conn
	answer  []byte        // what the peer sends on each stream that the node opens
	acked   chan struct{} // receives a value when a packet is sent to fuzzPinger
}

func (q *fuzzTransport) FinalAdvertiseAddr(string, int) (net.IP, int, error) {
	return net.IP{10, 0, 0, 1}, 7946, nil
}

func (q *fuzzTransport) WriteTo(b []byte, addr string) (time.Time, error) {
	if addr == fuzzPinger.String() {
		select {
		case q.acked <- struct{}{}:
		default:
		}
	}
	return time.Now(), nil
}

func (q *fuzzTransport) PacketCh() <-chan *Packet  { return q.packets }
func (q *fuzzTransport) StreamCh() <-chan net.Conn { return q.streams }
func (q *fuzzTransport) Shutdown() error           { return nil }

func (q *fuzzTransport) DialTimeout(string, time.Duration) (net.Conn, error) {
	return &fuzzConn{in: bytes.NewReader(q.answer)}, nil
}

// fuzzConn is a stream that returns the data of in and discards what is
// written.
type fuzzConn struct{ in io.Reader }

func (c *fuzzConn) Read(b []byte) (int, error)     { return c.in.Read(b) }
func (*fuzzConn) Write(b []byte) (int, error)      { return len(b), nil }
func (*fuzzConn) Close() error                     { return nil }
func (*fuzzConn) LocalAddr() net.Addr              { return vectorPeer }
func (*fuzzConn) RemoteAddr() net.Addr             { return vectorPeer }
func (*fuzzConn) SetDeadline(time.Time) error      { return nil }
func (*fuzzConn) SetReadDeadline(time.Time) error  { return nil }
func (*fuzzConn) SetWriteDeadline(time.Time) error { return nil }

// fuzzPinger is the source address of the ping in wantWorkingNode.
var fuzzPinger = &net.UDPAddr{IP: net.IP{10, 0, 0, 99}, Port: 99}

// fuzzDelegate implements all delegates. If vetoes is set, it refuses nodes
// whose names have an even length, and clusters with an even number of nodes.
type fuzzDelegate struct{ vetoes bool }

func (fuzzDelegate) NodeMeta(int) []byte             { return []byte("meta") }
func (fuzzDelegate) NotifyMsg([]byte)                {}
func (fuzzDelegate) GetBroadcasts(int, int) [][]byte { return nil }
func (fuzzDelegate) LocalState(bool) []byte          { return []byte("state") }
func (fuzzDelegate) MergeRemoteState([]byte, bool)   {}
func (fuzzDelegate) NotifyJoin(*Node)                {}
func (fuzzDelegate) NotifyLeave(*Node)               {}
func (fuzzDelegate) NotifyUpdate(*Node)              {}
func (fuzzDelegate) NotifyConflict(_, _ *Node)       {}

func (f fuzzDelegate) NotifyAlive(n *Node) error {
	if f.vetoes && len(n.Name)%2 == 0 {
		return errors.New("an even name")
	}
	return nil
}

func (f fuzzDelegate) NotifyMerge(nodes []*Node) error {
	if f.vetoes && len(nodes)%2 == 0 {
		return errors.New("an even number")
	}
	return nil
}

func (fuzzDelegate) AckPayload() []byte                              { return []byte("payload") }
func (fuzzDelegate) NotifyPingComplete(*Node, time.Duration, []byte) {}

// fuzzNode is a node with a fuzzTransport.
type fuzzNode struct {
	*Memberlist
	conf      *Config
	transport *fuzzTransport
}

// newFuzzNode starts a node. answer is the reply on each stream that the node
// opens.
func newFuzzNode(t *testing.T, variant byte, answer []byte, changes ...func(*Config)) *fuzzNode {
	t.Helper()
	conf := DefaultLANConfig()
	conf.Name = "alpha"
	conf.ProbeInterval, conf.GossipInterval = 0, 0
	// A reply to a Join may contain only some of the members. A node accepts
	// such replies only if periodic push/pulls are enabled.
	if variant&fuzzDials == 0 {
		conf.PushPullInterval = 0
	}
	conf.LogOutput = io.Discard
	tr := &fuzzTransport{packets: make(chan *Packet), streams: make(chan net.Conn), answer: answer, acked: make(chan struct{}, 1)}
	conf.Transport = tr
	if variant&fuzzKey != 0 {
		conf.SecretKey = vectors.Unhex("000102030405060708090a0b0c0d0e0f")
	}
	if variant&fuzzLabel != 0 {
		conf.Label = "blue"
	}
	if variant&fuzzAllDelegates != 0 {
		f := fuzzDelegate{variant&fuzzVeto != 0}
		conf.Delegate, conf.Events, conf.Conflict = f, f, f
		conf.Alive, conf.Merge, conf.Ping = f, f, f
	}
	if variant&fuzzLenient != 0 {
		conf.GossipVerifyIncoming, conf.SkipInboundLabelCheck = false, true
	}
	if variant&fuzzVersion1 != 0 {
		conf.ProtocolVersion = 1
	}
	for _, change := range changes {
		change(conf)
	}
	m, err := Create(conf)
	if err != nil {
		t.Fatal(err)
	}
	synctest.Wait() // until all goroutines of the node have started
	return &fuzzNode{m, conf, tr}
}

// receive makes the node receive a packet.
func (m *fuzzNode) receive(packet []byte, from net.Addr) {
	m.transport.packets <- &Packet{Buf: packet, From: from, Timestamp: time.Now()}
}

// The budgets limit the memory that a node allocates for a received packet or
// stream, in bytes.
const (
	// packetBudget is the limit for a packet of at most 64 KiB.
	packetBudget = 1 << 20
	// The limit for a stream is streamBudget, plus byteBudget for each received
	// and each decompressed byte, plus memberBudget for each new member.
	streamBudget = 1 << 20
	byteBudget   = 16
	memberBudget = 4 << 10
)

// costFunc delivers one input to a node. cost is the number of bytes that the
// node allocates, and budget is the limit.
type costFunc func(t *testing.T) (cost, budget uint64)

// wantWithinBudget checks that the cost of try is within its budget. It tries
// up to five times, because the fuzzing engine allocates memory at the same
// time.
func wantWithinBudget(t *testing.T, try costFunc) {
	t.Helper()
	var cost, budget uint64
	for range 5 {
		synctest.Test(t, func(t *testing.T) { cost, budget = try(t) })
		if longtest.Race() { // sync.Pool then drops items at random
			budget += budget / 2
		}
		if cost <= budget || t.Failed() {
			return
		}
	}
	t.Errorf("%d KiB allocated, want at most %d", cost>>10, budget>>10)
}

// allocatedBy returns the number of bytes that are allocated until f has
// returned and all other goroutines are blocked.
func allocatedBy(f func()) uint64 {
	var before, after runtime.MemStats
	runtime.ReadMemStats(&before)
	f()
	synctest.Wait()
	runtime.ReadMemStats(&after)
	return after.TotalAlloc - before.TotalAlloc
}

// wantWorkingNode checks that the node answers a ping and that it is a member.
func wantWorkingNode(t *testing.T, m *fuzzNode) {
	t.Helper()
	frame := wire.Frame{Label: m.conf.Label, Key: primaryKey(m.conf.Keyring), SealVersion: 1}
	ping, err := frame.AppendPacket(nil, new(wire.Nonce), [][]byte{(&wire.Ping{SeqNo: 7, Node: "alpha"}).Append(nil)})
	if err != nil {
		t.Fatal(err)
	}
	limit := time.After(10 * time.Second)
	for answered := false; !answered; {
		m.receive(bytes.Clone(ping), fuzzPinger)
		select {
		case <-m.transport.acked:
			answered = true
		case <-time.After(100 * time.Millisecond): // a queue may have been full of other pings
		case <-limit:
			t.Fatal("no ack")
		}
	}
	if self := m.LocalNode(); self.State != StateAlive || self.Name != "alpha" || self.Address() != "10.0.0.1:7946" {
		t.Errorf("the node sees itself as %v %q at %s", self.State, self.Name, self.Address())
	}
}

// addVectors adds recorded packets or streams of hashicorp/memberlist to the
// corpus. kind is "packet" or "stream". The variant selects a node with the key
// and label of the recording.
func addVectors(f *testing.F, kind string) {
	f.Helper()
	for _, file := range vectorFiles {
		for _, v := range loadVectors(f, file) {
			b, complete := v.Bytes()
			if v.Kind != kind || !complete || len(b) > 64<<10 {
				continue
			}
			var variant byte
			if v.Config.Key != "" {
				variant |= fuzzKey
			}
			if v.Config.Label != "" {
				variant |= fuzzLabel
			}
			if v.Direction == "listener_to_dialer" || v.isJoinReply() { // a reply
				variant |= fuzzDials
			}
			f.Add(append([]byte{variant}, b...))
			f.Add(append([]byte{variant | fuzzAllDelegates}, b...))
		}
	}
}

// FuzzIngestPacket delivers a packet. The first byte of the input is the
// variant.
func FuzzIngestPacket(f *testing.F) {
	addVectors(f, "packet")
	f.Fuzz(func(t *testing.T, input []byte) {
		if len(input) > 0 && len(input) <= 64<<10 {
			wantWithinBudget(t, func(t *testing.T) (uint64, uint64) { return handleFuzzPacket(t, input[0], input[1:]), packetBudget })
		}
	})
}

// handleFuzzPacket delivers a packet to a node and returns the number of
// allocated bytes.
func handleFuzzPacket(t *testing.T, variant byte, packet []byte) uint64 {
	m := newFuzzNode(t, variant, nil)
	defer m.Shutdown()
	received := bytes.Clone(packet)
	cost := allocatedBy(func() { m.receive(received, vectorPeer) })
	if !bytes.Equal(packet, received) {
		t.Error("the packet was modified")
	}
	wantWorkingNode(t, m)
	return cost
}

// FuzzServeStream delivers a stream that a peer opens, or the reply to a Join.
// The first byte of the input is the variant.
func FuzzServeStream(f *testing.F) {
	addVectors(f, "stream")
	state := &wire.State{Features: wire.FeaturePart | wire.FeatureAck, Join: true, Rows: []wire.Row{
		{Name: "b", Addr: []byte{10, 0, 0, 3}, Port: 1, Incarnation: 1, Vsn: versionBytes(5)},
	}}
	f.Add(append([]byte{0}, state.Append(nil)...))
	f.Add(append([]byte{fuzzDials}, state.Append(nil)...))
	f.Fuzz(func(t *testing.T, input []byte) {
		if len(input) > 0 && len(input) <= 64<<10 {
			wantWithinBudget(t, func(t *testing.T) (uint64, uint64) { return serveFuzzStream(t, input[0], input[1:]) })
		}
	})
}

// FuzzKeptStream delivers two messages on the same stream: a node keeps a
// stream open after a message that it acknowledges. size is the length of the
// first message.
func FuzzKeptStream(f *testing.F) {
	// message returns a user message. The node acknowledges it if id is not 0.
	message := func(id uint64, body string) []byte {
		b := append((&wire.UserHeader{UserMsgLen: len(body), ID: id}).Append(nil), body...)
		b[0] = byte(wire.TypeAckedUser)
		return b
	}
	first := message(1<<40, "first")
	for _, next := range [][]byte{message(1<<41, "second"), first, message(0, "second"), (&wire.Ping{SeqNo: 1}).Append(nil)} {
		f.Add(byte(0), byte(len(first)), append(bytes.Clone(first), next...))
		f.Add(byte(fuzzAllDelegates), byte(len(first)), append(bytes.Clone(first), next...))
	}
	f.Fuzz(func(t *testing.T, variant, size byte, sent []byte) {
		if end := int(size); end <= len(sent) && len(sent) <= 64<<10 {
			wantWithinBudget(t, func(t *testing.T) (uint64, uint64) {
				return serveFuzzStream(t, variant&^fuzzDials, sent[:end], sent[end:])
			})
		}
	})
}

// serveFuzzStream delivers a stream to a node, in one or more parts. Each part
// arrives after the node has read the previous one. With fuzzDials, the stream
// is the reply to a Join of the node. cost is the number of allocated bytes,
// and budget is the limit.
func serveFuzzStream(t *testing.T, variant byte, parts ...[]byte) (cost, budget uint64) {
	sent := bytes.Join(parts, nil)
	m := newFuzzNode(t, variant, sent)
	defer m.Shutdown()
	cost = allocatedBy(func() {
		if variant&fuzzDials != 0 {
			m.Join([]string{"10.0.0.2:7946"}) // fails if the reply is invalid
			return
		}
		var readers []io.Reader
		for _, part := range parts {
			readers = append(readers, bytes.NewReader(part))
		}
		m.transport.streams <- &fuzzConn{in: io.MultiReader(readers...)}
	})
	streams := Streams(m.Memberlist)
	if held := streams.ServedBytes.Held() + streams.DialedBytes.Held(); held != 0 {
		t.Errorf("%d bytes are still counted after the stream has ended", held)
	}
	wantWorkingNode(t, m)
	budget = memberBudget * uint64(len(m.MemberTable())-1)
	return cost, budget + streamBudget + byteBudget*uint64(len(sent)+decompressedSize(m, sent))
}

// decompressedSize returns the number of bytes that m gets when it decompresses
// the first message of a stream.
func decompressedSize(m *fuzzNode, stream []byte) (size int) {
	budget := func(n int) error {
		size += n
		return nil
	}
	s := wire.NewStreamReader(bytes.NewReader(stream), budget)
	if label, err := s.Label(); err == nil {
		_, _, _ = s.Next(wire.StreamFrame{Keys: keysOf(m.conf.Keyring), Label: cmp.Or(label, m.conf.Label)})
	}
	return size
}

// The fuzz targets give each input to a new node without timers. Here one node
// gets all recorded inputs and damaged copies of them, while it probes and
// gossips to the members that they have added.
func TestNodeOutlastsDamagedInputs(t *testing.T) {
	const maxMembers = 3
	running := func(c *Config) {
		lan := DefaultLANConfig()
		c.ProbeInterval, c.GossipInterval, c.PushPullInterval = lan.ProbeInterval, lan.GossipInterval, lan.PushPullInterval
		c.MaxMembers = maxMembers
	}
	var all []vector
	for _, file := range vectorFiles {
		all = append(all, loadVectors(t, file)...)
	}
	for name, variant := range map[string]byte{"plain text": fuzzAllDelegates, "key or plain text": fuzzKey | fuzzLenient} {
		t.Run(name, func(t *testing.T) {
			r := longtest.Rand(t)
			synctest.Test(t, func(t *testing.T) {
				m := newFuzzNode(t, variant, nil, running)
				defer m.Shutdown()
				mostMembers := 0
				for _, v := range all {
					m.receiveDamaged(&v, r)
					time.Sleep(100 * time.Millisecond)
					wantWorkingNode(t, m)
					mostMembers = max(mostMembers, m.NumMembers())
				}
				if mostMembers < 2 || mostMembers > maxMembers { // dead members also count toward the limit
					t.Errorf("there were up to %d members, want 2 to %d", mostMembers, maxMembers)
				}
			})
		})
	}
}

// receiveDamaged delivers a recorded packet or stream, and then copies of it in
// which one random bit is wrong.
func (m *fuzzNode) receiveDamaged(v *vector, r *rand.Rand) {
	recorded, complete := v.Bytes()
	if !complete || len(recorded) == 0 || len(recorded) > 64<<10 {
		return
	}
	for i := range longtest.Pick(3, 30) {
		b := bytes.Clone(recorded)
		if i > 0 {
			b[r.IntN(len(b))] ^= 1 << r.IntN(8)
		}
		if v.Kind == "stream" {
			m.transport.streams <- &fuzzConn{in: bytes.NewReader(b)}
		} else {
			m.receive(b, vectorPeer)
		}
	}
}

// A packet with the maximum number of messages must not make a node allocate
// more than packetBudget. part returns message number i.
func TestCostOfFullPacket(t *testing.T) {
	for name, part := range map[string]func(i int) []byte{
		"members": func(i int) []byte {
			a := wire.Alive{Incarnation: 1, Node: strconv.Itoa(i), Addr: []byte{10, 0, 0, 3}, Vsn: versionBytes(5)}
			return a.Append(nil)
		},
		"members in another encoding": func(i int) []byte { // the fields are not in the usual order
			return []byte{4, 0x86, 0xa4, 'N', 'o', 'd', 'e', 0xa2, byte(i), byte(i >> 8), 0xab, 'I', 'n', 'c', 'a', 'r', 'n', 'a', 't', 'i', 'o', 'n', 1,
				0xa4, 'A', 'd', 'd', 'r', 0xa4, 10, 0, 0, 3, 0xa4, 'P', 'o', 'r', 't', 1, 0xa4, 'M', 'e', 't', 'a', 0xa0, 0xa3, 'V', 's', 'n', 0xa6, 1, 5, 2, 0, 0, 0}
		},
		"alive messages about one member": func(i int) []byte {
			a := wire.Alive{Incarnation: uint32(i), Node: "z", Addr: []byte{10, 0, 0, 3}, Vsn: versionBytes(5)}
			return a.Append(nil)
		},
		"suspicions": func(i int) []byte {
			return (&wire.Suspect{Incarnation: uint32(i), Node: "alpha", From: "z"}).Append(nil)
		},
		"pings": func(int) []byte { return []byte{0, 0x80} }, // without any fields
		"indirect pings": func(i int) []byte {
			p := wire.IndirectPing{SeqNo: uint32(i), Target: []byte{10, 1, byte(i >> 8), byte(i)}, Port: 7946, Nack: true}
			return p.Append(nil)
		},
		"empty user messages":  func(int) []byte { return []byte{8} },
		"empty alive messages": func(int) []byte { return []byte{4} }, // they are invalid
	} {
		for _, variant := range []byte{0, fuzzAllDelegates} {
			t.Run(fmt.Sprintf("%s, variant %d", name, variant), func(t *testing.T) {
				var parts [][]byte
				for i := range wire.MaxParts {
					parts = append(parts, part(i))
				}
				packet, err := new(wire.Frame).AppendPacket(nil, nil, parts)
				if err != nil {
					t.Fatal(err)
				}
				wantWithinBudget(t, func(t *testing.T) (uint64, uint64) {
					cost := handleFuzzPacket(t, variant, packet)
					t.Logf("%d KiB", cost>>10)
					return cost, packetBudget
				})
			})
		}
	}
}

// A push/pull of 64 KiB with as many rows as fit must not make a node allocate
// more than the limit for streams. row returns the encoded row number i, which
// may be invalid.
func TestCostOfFullStream(t *testing.T) {
	const size = 64 << 10
	for name, row := range map[string]func(i int) []byte{
		"nil":         func(int) []byte { return []byte{0xc0} },
		"empty lists": func(int) []byte { return []byte{0x90} },
		"empty maps":  func(int) []byte { return []byte{0x80} },
		"members": func(i int) []byte {
			r := wire.Row{Name: strconv.Itoa(i), Addr: []byte{10, 0, 0, 3}, Port: 1, Incarnation: 1, Vsn: versionBytes(5)}
			return r.Append(nil)
		},
		"members in another encoding": func(i int) []byte { // rows are arrays instead of maps
			row := fmt.Appendf([]byte{0x97}, "\xae%14d", i)
			return append(row, 0xa4, 10, 0, 0, 3, 1, 0xa0, 1, 0, 0xa6, 1, 5, 2, 0, 0, 0)
		},
	} {
		for _, variant := range []byte{0, fuzzAllDelegates, fuzzDials} {
			t.Run(fmt.Sprintf("%s, variant %d", name, variant), func(t *testing.T) {
				var rows []byte
				n := 0
				for len(rows)+128 < size { // 128 bytes are enough for the header and the last row
					rows = append(rows, row(n)...)
					n++
				}
				stream := append((&wire.PushPullHeader{Nodes: n}).Append(nil), rows...)
				wantWithinBudget(t, func(t *testing.T) (uint64, uint64) {
					cost, budget := serveFuzzStream(t, variant, stream)
					t.Logf("%d rows, %d KiB of %d", n, cost>>10, budget>>10)
					return cost, budget
				})
			})
		}
	}
}
