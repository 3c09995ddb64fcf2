package conformance

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"log"
	"net"
	"net/netip"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	. "github.com/memberlist/memberlist"
	"github.com/memberlist/memberlist/internal/core/memnet"
	"github.com/memberlist/memberlist/internal/core/swim"
	"github.com/memberlist/memberlist/internal/core/wire"
	. "github.com/memberlist/memberlist/internal/testutil/nodetest"
	"github.com/memberlist/memberlist/internal/testutil/vectors"
)

// A vector is a recorded packet or stream that a node of hashicorp/memberlist
// has sent or received. Version v0.7.0 of hashicorp/memberlist is called the
// reference. The tests check that a node of this library reacts like the
// reference, and sends the same bytes.

// observed is the recorded reaction of the reference to a vector.
type observed struct {
	Sent   []json.RawMessage // packets and broadcasts
	Events []string          // calls of delegates
	Table  []map[string]any  `json:"node_table_after"`       // the member table after the reaction
	New    []map[string]any  `json:"new_rows_in_node_table"` // the rows that the reaction has added
	Reply  json.RawMessage   // the reply on the stream
	After  int               `json:"after_ms"` // time until the node closed the stream, in ms

	Replied   bool    // the reply was a push/pull
	JoinError *string `json:"join_error"` // empty if the join succeeded
}

// observation parses the recorded reaction. Missing fields are empty.
func (v *vector) observation(t testing.TB) (o observed) {
	t.Helper()
	if len(v.Observed) == 0 || v.Observed[0] != '{' {
		return o
	}
	if err := json.Unmarshal(v.Observed, &o); err != nil {
		t.Fatalf("%s: %v", v.id(), err)
	}
	return o
}

// events returns the recorded calls of delegates.
func (o *observed) events() (all []string) {
	for _, e := range o.Events {
		times := 1
		if text, suffix, ok := strings.Cut(e, " (x"); ok { // "NotifyJoin bravo (x3)" means three calls
			e = text
			times, _ = strconv.Atoi(strings.TrimSuffix(suffix, ")"))
		}
		for range times {
			all = append(all, e)
		}
	}
	return all
}

// sent returns the recorded messages in the format of formatMessage.
func (o *observed) sent(t testing.TB) (lines []string) {
	t.Helper()
	for _, raw := range o.Sent {
		// An ack to a ping without fields is recorded as text, for example
		// "ackResp to 10.0.0.9:7946". Other messages are recorded as objects.
		var text string
		if json.Unmarshal(raw, &text) == nil {
			lines = append(lines, strings.Replace(text, "ackResp", "ack 0 nil", 1))
			continue
		}
		line := formatRecordedMessage(t, raw)
		var destination struct{ To string }
		if json.Unmarshal(raw, &destination); destination.To != "" {
			line += " to " + destination.To
		}
		lines = append(lines, line)
	}
	slices.Sort(lines)
	return lines
}

// formatRecordedMessage returns a recorded message in the format of
// formatMessage.
func formatRecordedMessage(t testing.TB, raw json.RawMessage) string {
	t.Helper()
	var m struct {
		Msg    string
		Fields map[string]any
	}
	if err := json.Unmarshal(raw, &m); err != nil {
		t.Fatal(err)
	}
	f := m.Fields
	switch m.Msg { // the name in the source code of the reference
	case "ackResp":
		return fmt.Sprintf("ack %v %s", f["SeqNo"], formatRecordedBytes(t, f["Payload"]))
	case "alive":
		return fmt.Sprintf("alive %q@%.0f %s:%.0f meta %s vsn %s", f["Node"], f["Incarnation"], formatRecordedBytes(t, f["Addr"]), f["Port"], formatRecordedBytes(t, f["Meta"]), formatRecordedBytes(t, f["Vsn"]))
	case "suspect", "dead":
		return fmt.Sprintf("%s %q@%.0f from %q", m.Msg, f["Node"], f["Incarnation"], f["From"])
	case "err":
		return "error"
	}
	t.Fatalf("unknown message %s", raw)
	return ""
}

// formatRecordedBytes returns a recorded byte slice in the format of
// formatBytes.
func formatRecordedBytes(t testing.TB, v any) string {
	t.Helper()
	switch v := v.(type) {
	case nil:
		return "nil"
	case string:
		return "<" + strings.TrimPrefix(v, "hex:") + ">"
	case map[string]any: // a repeated byte
		return "<" + strings.Repeat(v["repeat_hex"].(string), int(v["count"].(float64))) + ">"
	default:
		t.Fatalf("not a byte slice: %v", v)
		return ""
	}
}

// formatRecordedRows returns rows of a recorded member table in the format of
// vectorNode.table.
func formatRecordedRows(t testing.TB, table []map[string]any) (lines []string) {
	t.Helper()
	for _, f := range table {
		name, ok := f["Name"].(string)
		if !ok { // a long name is recorded as a repeated byte
			long := f["Name"].(map[string]any)
			name = strings.Repeat(string(vectors.Unhex(long["repeat_hex"].(string))), int(long["count"].(float64)))
		}
		lines = append(lines, fmt.Sprintf("row %q@%.0f %s:%.0f meta %s %v vsn %s", name, f["Incarnation"],
			formatRecordedBytes(t, f["Addr"]), f["Port"], formatRecordedBytes(t, f["Meta"]), NodeStateType(f["State"].(float64)), formatRecordedBytes(t, f["Vsn"])))
	}
	slices.Sort(lines)
	return lines
}

// react delivers a vector of reactions.json to a node. It returns the reply on
// the stream, the calls of delegates, the sent messages and the member table.
func react(t *testing.T, v *vector) (lines []string) {
	r := newVectorNode(t, v, "alpha")
	for _, earlier := range v.Setup {
		r.receivePacket(vectors.Unhex(earlier), vectorPeer)
	}
	r.reset()
	b, _ := v.Bytes()
	if v.Kind == "packet" {
		r.receivePacket(b, vectorPeer)
	} else {
		reply, took := r.openStream(b)
		if took != 0 {
			t.Errorf("the reply took %v", took)
		}
		lines = append(lines, "reply: "+r.formatReply(reply))
	}
	lines = append(lines, r.delegate.take()...)
	lines = append(lines, r.sent()...)
	return append(lines, r.table()...)
}

// A node receives a packet or stream, in some tests after other packets. Its
// reaction must be that of the reference.
func TestReactionsToVectors(t *testing.T) {
	for _, v := range loadVectors(t, "reactions") {
		t.Run(v.Name, func(t *testing.T) {
			recorded := v.observation(t)
			var want []string
			if recorded.Replied {
				want = append(want, "reply: push/pull")
			}
			want = append(want, recorded.events()...)
			want = append(want, recorded.sent(t)...)
			want = append(want, formatRecordedRows(t, recorded.Table)...)
			synctest.Test(t, func(t *testing.T) { v.compare(t, react(t, &v), want) })
		})
	}
}

// compare checks that a node reacts like the reference. If intendedDifferences
// has an entry for the vector, the node must react as stated there instead.
func (v *vector) compare(t *testing.T, got, want []string) {
	t.Helper()
	if intended, ok := intendedDifferences[v.id()]; ok {
		if slices.Equal(got, want) {
			t.Errorf("the reaction is that of the reference, but intendedDifferences has another one: %s", intended.reason)
		}
		want = intended.want
	}
	if !slices.Equal(got, want) {
		t.Errorf("got\n\t%s\nwant\n\t%s", strings.Join(got, "\n\t"), strings.Join(want, "\n\t"))
	}
}

// isReceivedPacket reports whether the vector is a packet that was sent to a
// node of the reference to record its reaction.
func (v *vector) isReceivedPacket() bool {
	return v.Kind == "packet" && v.ReplayResult == "" && strings.HasPrefix(v.Direction, "fed") &&
		slices.Contains([]string{"malformed_packet", "label", "encryption", "crc_compress", "sockets"}, v.file)
}

// A node receives a packet. Its reaction must be that of the reference.
func TestPacketVectors(t *testing.T) {
	eachVector(t, (*vector).isReceivedPacket, func(t *testing.T, v *vector) {
		b, _ := v.Bytes()
		recorded := v.observation(t)
		want := append(recorded.events(), recorded.sent(t)...)
		if v.Name == "udp_65507" { // the reference has called NotifyMsg, but the call was not recorded
			want = []string{shorten(fmt.Sprintf("NotifyMsg %d bytes: %x", len(b)-1, b[1:]))}
		}
		want = append(append(want, formatRecordedRows(t, recorded.New)...), rowAlpha)
		r := newVectorNode(t, v, "alpha")
		r.receivePacket(b, vectorPeer)
		got := append(r.delegate.take(), r.sent()...)
		v.compare(t, append(got, r.table()...), want)
	})
}

// eachVector calls f for each vector that is selected. Each call is a subtest
// in virtual time.
func eachVector(t *testing.T, selected func(*vector) bool, f func(t *testing.T, v *vector)) {
	t.Helper()
	for _, file := range vectorFiles {
		for _, v := range loadVectors(t, file) {
			if selected(&v) {
				t.Run(v.id(), func(t *testing.T) {
					synctest.Test(t, func(t *testing.T) { f(t, &v) })
				})
			}
		}
	}
}

// isReceivedStream reports whether the vector is a stream that was sent to a
// node of the reference to record its reaction.
func (v *vector) isReceivedStream() bool {
	return v.Kind == "stream" && v.ReplayResult == "" && v.Direction == "fed" &&
		(v.file == "malformed_stream" || v.file == "label" || v.file == "msgpack_decode")
}

// A node receives a stream. Its reaction must be that of the reference.
func TestStreamVectors(t *testing.T) {
	eachVector(t, (*vector).isReceivedStream, func(t *testing.T, v *vector) {
		b, _ := v.Bytes()
		recorded := v.observation(t)
		want := []string{"reply: " + formatRecordedReply(t, recorded.Reply), fmt.Sprintf("closed after %d ms", recorded.After)}
		want = append(want, recorded.events()...)
		r := newVectorNode(t, v, "alpha")
		reply, took := r.stream(b, v.isHalfClosed())
		got := []string{"reply: " + r.formatReply(reply), fmt.Sprintf("closed after %d ms", took.Milliseconds())}
		got = append(got, r.delegate.take()...)
		if v.file != "msgpack_decode" { // for msgpack_decode, only the reply and the events were recorded
			want = append(want, rowAlpha)
			got = append(append(got, r.sent()...), r.table()...)
		}
		v.compare(t, got, want)
	})
}

// isHalfClosed reports whether the sender of the vector closes its side of the
// stream after the last byte.
func (v *vector) isHalfClosed() bool {
	return strings.HasSuffix(v.Name, "half_closed") || strings.Contains(v.Note, "closes its write side") || strings.Contains(v.Note, "then FIN")
}

// formatRecordedReply returns a recorded reply in the format of
// vectorNode.formatReply.
func formatRecordedReply(t testing.TB, raw json.RawMessage) string {
	t.Helper()
	if len(raw) == 0 || string(raw) == "null" {
		return "no reply"
	}
	// An encrypted reply is recorded in layers. The last one is the message.
	var encrypted struct{ Layers []json.RawMessage }
	if err := json.Unmarshal(raw, &encrypted); err != nil {
		t.Fatal(err)
	}
	if n := len(encrypted.Layers); n > 0 {
		raw = encrypted.Layers[n-1]
	}
	var m struct {
		Msg    string
		Header struct{ Nodes int }
	}
	if err := json.Unmarshal(raw, &m); err != nil {
		t.Fatal(err)
	}
	if m.Msg == "pushPull" {
		return "push/pull"
	}
	return formatRecordedMessage(t, raw)
}

// isJoinReply reports whether the vector is a reply to a join.
func (v *vector) isJoinReply() bool { return v.Direction == "fed to dialer" }

// A node joins a cluster and receives the vector as the reply.
func TestJoinAnswerVectors(t *testing.T) {
	eachVector(t, (*vector).isJoinReply, func(t *testing.T, v *vector) {
		b, _ := v.Bytes()
		recorded := v.observation(t)
		want := append([]string{fmt.Sprintf("joined: %t", *recorded.JoinError == "")}, recorded.events()...)
		r := newVectorNode(t, v, "alpha")
		r.answerDials(b)
		r.keepDialsOpen = v.Name == "join_answer_silence"
		n, err := r.m.Join([]string{"10.0.0.2:7946"})
		synctest.Wait()
		if (n == 1) != (err == nil) {
			t.Errorf("joined %d, %v", n, err)
		}
		v.compare(t, append([]string{fmt.Sprintf("joined: %t", n == 1)}, r.delegate.take()...), want)
	})
}

// vector is an entry of testdata/vectors.
type vector struct {
	vectors.Vector
	file string // the name of the file, without .json
}

// vectorFiles are the files of testdata/vectors.
var vectorFiles = []string{
	"compound", "crashes", "crc_compress", "encryption", "label", "legacy", "malformed_packet",
	"malformed_stream", "messages_packet", "messages_stream", "msgpack_decode", "msgpack_encode",
	"pushpull", "reactions", "sockets",
}

// loadVectors returns the vectors in a file of testdata/vectors.
func loadVectors(t testing.TB, file string) (all []vector) {
	t.Helper()
	list, err := vectors.Read("../../../testdata/vectors/" + file + ".json")
	if err != nil {
		t.Fatal(err)
	}
	for _, v := range list {
		all = append(all, vector{v, file})
	}
	return all
}

// vectorNamed returns the vector with the given name in a file.
func vectorNamed(t testing.TB, file, name string) vector {
	t.Helper()
	for _, v := range loadVectors(t, file) {
		if v.Name == name {
			return v
		}
	}
	t.Fatalf("%s has no vector %s", file, name)
	return vector{}
}

func (v *vector) id() string { return v.file + "/" + v.Name }

// recordingTransport is a Transport that records the packets that the node
// sends. Tests put the packets and streams that the node must receive into the
// channels.
type recordingTransport struct {
	ip      net.IP // the advertised address
	port    int
	packets chan *Packet
	streams chan net.Conn
	dial    func(addr string) (net.Conn, error) // called when the node opens a stream; nil refuses all streams

	mu   sync.Mutex
	sent []datagram
}

type datagram struct {
	to  string
	buf []byte
}

func newRecordingTransport(ip net.IP, port int) *recordingTransport {
	return &recordingTransport{ip: ip, port: port, packets: make(chan *Packet, 8), streams: make(chan net.Conn, 8)}
}

func (p *recordingTransport) FinalAdvertiseAddr(string, int) (net.IP, int, error) {
	return p.ip, p.port, nil
}

func (p *recordingTransport) WriteTo(b []byte, addr string) (time.Time, error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.sent = append(p.sent, datagram{addr, b})
	return time.Now(), nil
}

func (p *recordingTransport) PacketCh() <-chan *Packet  { return p.packets }
func (p *recordingTransport) StreamCh() <-chan net.Conn { return p.streams }
func (p *recordingTransport) Shutdown() error           { return nil }

func (p *recordingTransport) DialTimeout(addr string, _ time.Duration) (net.Conn, error) {
	if p.dial == nil {
		return nil, errors.New("connection refused")
	}
	return p.dial(addr)
}

// take returns the packets that the node has sent since the last call.
func (p *recordingTransport) take() []datagram {
	p.mu.Lock()
	defer p.mu.Unlock()
	sent := p.sent
	p.sent = nil
	return sent
}

// callRecorder is a Delegate, EventDelegate and ConflictDelegate. It records
// its calls in the format of the vectors.
type callRecorder struct {
	meta  []byte // returned by NodeMeta
	state []byte // returned by LocalState

	mu    sync.Mutex
	calls []string
}

func (w *callRecorder) add(format string, args ...any) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.calls = append(w.calls, shorten(fmt.Sprintf(format, args...)))
}

// shorten truncates a long line. The calls in the vectors are truncated in the
// same way.
func shorten(line string) string {
	if n := len(line); n > 1000 {
		return fmt.Sprintf("%s... (%d bytes)", line[:60], n)
	}
	return line
}

// take returns the calls since the last call of take.
func (w *callRecorder) take() []string {
	w.mu.Lock()
	defer w.mu.Unlock()
	calls := w.calls
	w.calls = nil
	return calls
}

func (w *callRecorder) NodeMeta(int) []byte             { return w.meta }
func (w *callRecorder) GetBroadcasts(int, int) [][]byte { return nil }
func (w *callRecorder) LocalState(bool) []byte          { return w.state }
func (w *callRecorder) NotifyJoin(n *Node)              { w.add("NotifyJoin %s", n.Name) }
func (w *callRecorder) NotifyLeave(n *Node)             { w.add("NotifyLeave %s", n.Name) }
func (w *callRecorder) NotifyUpdate(n *Node)            { w.add("NotifyUpdate %s", n.Name) }

func (w *callRecorder) NotifyMsg(b []byte) { w.add("NotifyMsg %d bytes: %x", len(b), b) }

func (w *callRecorder) MergeRemoteState(b []byte, join bool) {
	w.add("MergeRemoteState join=%t %d bytes: %x", join, len(b), b)
}

func (w *callRecorder) NotifyConflict(known, other *Node) {
	w.add("NotifyConflict %s %s vs %s", known.Name, known.Address(), other.Address())
}

// mergeRecorder is a MergeDelegate that records its calls and accepts all
// nodes.
type mergeRecorder struct{ *callRecorder }

func (w mergeRecorder) NotifyMerge(peers []*Node) error {
	w.add("NotifyMerge %d", len(peers))
	return nil
}

// acceptAlive is an AliveDelegate that accepts all nodes.
type acceptAlive struct{}

func (acceptAlive) NotifyAlive(*Node) error { return nil }

// vectorNode is a node of this library with the configuration of a vector.
type vectorNode struct {
	t         testing.TB
	m         *Memberlist
	conf      *Config
	transport *recordingTransport
	delegate  *callRecorder
	opener    wire.Opener // decodes the sent packets

	startBroadcasts [][]byte // the broadcasts that the node has queued at its start
	keepDialsOpen   bool     // see answerDials
}

// vectorTimeout is the stream timeout of the recorded nodes.
const vectorTimeout = 600 * time.Millisecond

// vectorConf returns the configuration of a node, and its transport. The node
// uses the settings of the recorded node, but does not send probes, gossip or
// push/pulls on its own.
func vectorConf(t testing.TB, c *vectors.Config, name string) (*Config, *recordingTransport) {
	conf := DefaultLANConfig()
	conf.Name = name
	if c.ProtocolVersion != 0 {
		conf.ProtocolVersion = c.ProtocolVersion
	}
	conf.Label, conf.SkipInboundLabelCheck = c.Label, c.SkipLabel
	conf.EnableCompression = c.Compression
	conf.SecretKey = vectors.Unhex(c.Key)
	if c.ExtraKey != "" {
		ring, err := NewKeyring([][]byte{vectors.Unhex(c.ExtraKey)}, conf.SecretKey)
		if err != nil {
			t.Fatal(err)
		}
		conf.Keyring = ring
	}
	if c.Verify != nil {
		conf.GossipVerifyIncoming = *c.Verify
	}
	if c.VerifyOut != nil {
		conf.GossipVerifyOutgoing = *c.VerifyOut
	}
	conf.GossipInterval, conf.PushPullInterval, conf.ProbeInterval = 0, 0, 1000*time.Hour
	conf.TCPTimeout = vectorTimeout
	ip, port := net.IP{10, 0, 0, 1}, 7946
	if c.AdvertisePort != nil {
		port = *c.AdvertisePort
	}
	if c.AdvertiseAddr != "" {
		ip = net.ParseIP(c.AdvertiseAddr)
	}
	transport := newRecordingTransport(ip, port)
	conf.Transport = transport
	return conf, transport
}

// newVectorNode starts a node with the configuration of a vector. It must be
// called in a synctest bubble.
func newVectorNode(t testing.TB, v *vector, name string, tweaks ...func(*Config)) *vectorNode {
	t.Helper()
	conf, transport := vectorConf(t, &v.Config, name)
	delegate := &callRecorder{meta: []byte("me")}
	conf.Delegate, conf.Events, conf.Conflict = delegate, delegate, delegate
	if strings.Contains(v.Name, "alive_delegate") {
		conf.Alive = acceptAlive{}
	}
	if strings.Contains(v.Name, "merge_delegate") {
		conf.Merge = mergeRecorder{delegate}
	}
	conf.Logger = log.New(vectorLog{t}, "", 0)
	for _, tweak := range tweaks {
		tweak(conf)
	}
	m, err := Create(conf)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { m.Shutdown() })
	r := &vectorNode{t: t, m: m, conf: conf, transport: transport, delegate: delegate, opener: wire.Opener{Label: conf.Label, MaxInflated: 1 << 20}}
	r.startBroadcasts = takeBroadcasts(m, 0, 1<<20)
	r.reset()
	return r
}

// vectorLog writes the log of a node to the log of the test.
type vectorLog struct{ t testing.TB }

func (l vectorLog) Write(b []byte) (int, error) {
	l.t.Log(strings.TrimSuffix(string(b), "\n"))
	return len(b), nil
}

// reset discards the recorded calls and packets, and the queued broadcasts.
func (r *vectorNode) reset() {
	synctest.Wait()
	r.delegate.take()
	r.transport.take()
	Engine(r.m).DropBroadcasts()
}

// vectorPeer is the source address of crafted packets. Captured packets are
// delivered with the source address capturedPeer.
var vectorPeer = &net.UDPAddr{IP: net.IP{10, 0, 0, 9}, Port: 7946}

// receivePacket makes the node receive a packet.
func (r *vectorNode) receivePacket(b []byte, from net.Addr) {
	r.transport.packets <- &Packet{Buf: bytes.Clone(b), From: from, Timestamp: time.Now()}
	synctest.Wait()
}

// openStream opens a stream to the node and writes b. It returns the reply and
// the time until the node has closed the stream.
func (r *vectorNode) openStream(b []byte) (reply []byte, took time.Duration) {
	r.t.Helper()
	const halfClose = false
	return r.stream(b, halfClose)
}

// stream is like openStream. If halfClose is set, it closes the sending
// direction of the stream after b.
func (r *vectorNode) stream(b []byte, halfClose bool) (reply []byte, took time.Duration) {
	r.t.Helper()
	reply, took = r.streamWithoutWait(b, halfClose)
	synctest.Wait()
	return reply, took
}

// streamWithoutWait is like stream, but does not call synctest.Wait. So several
// goroutines can call it at the same time.
func (r *vectorNode) streamWithoutWait(b []byte, halfClose bool) (reply []byte, took time.Duration) {
	r.t.Helper()
	peerEnd, nodeEnd := memnet.Pipe(vectorPeer, &net.TCPAddr{IP: net.IP{10, 0, 0, 1}, Port: 7946})
	start := time.Now()
	r.transport.streams <- nodeEnd
	go func() {
		peerEnd.Write(b) // fails if the node closes the stream before it has read b
		if halfClose {
			closeWrite(peerEnd)
		}
	}()
	reply, err := io.ReadAll(peerEnd)
	if err != nil {
		r.t.Errorf("the stream ended with %v", err)
	}
	took = time.Since(start)
	peerEnd.Close()
	return reply, took
}

// answerDials makes b the reply on all streams that the node opens. The peer
// closes its side of the stream after b, unless keepDialsOpen is set.
//
// The result receives what the node sends on the first stream. Read it after
// synctest.Wait.
func (r *vectorNode) answerDials(b []byte) *bytes.Buffer {
	firstStream := new(bytes.Buffer)
	var dials atomic.Int32
	r.transport.dial = func(string) (net.Conn, error) {
		nodeEnd, peerEnd := memnet.Pipe(vectorPeer, vectorPeer)
		sent := io.Discard
		if dials.Add(1) == 1 {
			sent = firstStream
		}
		go func() {
			if len(b) > 0 {
				peerEnd.Write(b)
			}
			if !r.keepDialsOpen {
				closeWrite(peerEnd)
			}
			io.Copy(sent, peerEnd)
			peerEnd.Close()
		}()
		return nodeEnd, nil
	}
	return firstStream
}

// closeWrite closes the sending direction of a stream.
func closeWrite(c net.Conn) {
	c.(interface{ CloseWrite() error }).CloseWrite()
}

// sent returns the messages that the node has sent, and the queued broadcasts
// that fit into one packet. See formatMessage for the format.
func (r *vectorNode) sent() (lines []string) {
	r.t.Helper()
	synctest.Wait()
	for _, d := range r.transport.take() {
		opened, err := r.opener.Open(d.buf, keysOf(r.conf.Keyring))
		if err != nil {
			r.t.Errorf("decode a packet to %s: %v", d.to, err)
		}
		for _, m := range opened.Messages {
			line := formatMessage(r.t, m.Type, m.Body)
			if m.Type < wire.TypeSuspect || m.Type == wire.TypeNack { // a ping, indirect ping, ack or nack
				line += " to " + d.to
			}
			lines = append(lines, line)
		}
	}
	const overhead = 2 // bytes for a compound message, and for each of its parts
	for _, b := range takeBroadcasts(r.m, overhead, r.conf.UDPBufferSize-overhead) {
		lines = append(lines, formatMessage(r.t, wire.Type(b[0]), b[1:]))
	}
	slices.Sort(lines)
	return lines
}

// formatMessage returns a message as text, for example `dead "bravo"@5 from
// "alpha"`. The number after @ is the incarnation. The sequence number of a
// ping is omitted, because each node chooses its own.
func formatMessage(t testing.TB, kind wire.Type, body []byte) string {
	t.Helper()
	var err error
	var text string
	switch kind {
	case wire.TypePing:
		var x wire.Ping
		err = x.Decode(body)
		text = fmt.Sprintf("ping %q", x.Node)
	case wire.TypeAck:
		var x wire.Ack
		err = x.Decode(body)
		text = fmt.Sprintf("ack %d %s", x.SeqNo, formatBytes(x.Payload))
	case wire.TypeNack:
		var x wire.Nack
		err = x.Decode(body)
		text = fmt.Sprintf("nack %d", x.SeqNo)
	case wire.TypeAlive:
		var x wire.Alive
		err = x.Decode(body)
		text = fmt.Sprintf("alive %q@%d %s:%d meta %s vsn %s", x.Node, x.Incarnation, formatBytes(x.Addr), x.Port, formatBytes(x.Meta), formatBytes(x.Vsn))
	case wire.TypeSuspect:
		var x wire.Suspect
		err = x.Decode(body)
		text = fmt.Sprintf("suspect %q@%d from %q", x.Node, x.Incarnation, x.From)
	case wire.TypeDead:
		var x wire.Dead
		err = x.Decode(body)
		text = fmt.Sprintf("dead %q@%d from %q", x.Node, x.Incarnation, x.From)
	case wire.TypeError:
		var x wire.ErrorReply
		err = x.Decode(body)
		text = "error"
	default:
		text = fmt.Sprintf("%v %x", kind, body)
	}
	if err != nil {
		t.Errorf("decode a %v: %v", kind, err)
	}
	return text
}

// formatBytes returns a byte slice in hexadecimal, for example "<0a000001>".
// For nil, it returns "nil".
func formatBytes(b []byte) string {
	if b == nil {
		return "nil"
	}
	return fmt.Sprintf("<%x>", b)
}

// table returns the rows of the member table as text. A row contains the name,
// incarnation, address, metadata, state and version bytes of a member. rowAlpha
// is an example.
func (r *vectorNode) table() (lines []string) {
	Engine(r.m).View(func(m *swim.Machine) {
		for x := range m.All {
			lines = append(lines, fmt.Sprintf("row %q@%d %s:%d meta %s %v vsn %s", x.Name, x.Incarnation,
				formatBytes(x.AppendIP(nil)), x.Addr.Port(), formatBytes(x.Meta), NodeStateType(x.State), formatBytes(x.Versions.Append(nil))))
		}
	})
	slices.Sort(lines)
	return lines
}

// formatReply returns the type of a reply on a stream. For an ack, it returns
// the whole message as text.
func (r *vectorNode) formatReply(b []byte) string {
	r.t.Helper()
	if len(b) == 0 {
		return "no reply"
	}
	s := wire.NewStreamReader(bytes.NewReader(b), nil)
	frame := wire.StreamFrame{Keys: keysOf(r.conf.Keyring), Verify: len(keysOf(r.conf.Keyring)) > 0, Label: r.conf.Label}
	kind, _, err := s.Next(frame)
	if err != nil {
		r.t.Errorf("decode the reply %x: %v", b, err)
		return "broken"
	}
	switch kind {
	case wire.TypeAck:
		var x wire.Ack
		if err := s.Ack(&x); err != nil {
			r.t.Error(err)
		}
		return formatMessage(r.t, kind, x.Append(nil)[1:])
	case wire.TypeError:
		var x wire.ErrorReply
		if err := s.ErrorReply(&x); err != nil || x.Error == "" {
			r.t.Errorf("error reply %q, %v", x.Error, err)
		}
		return "error"
	case wire.TypePushPull:
		state, err := s.PushPull()
		if err != nil {
			r.t.Error(err)
			return "broken"
		}
		if len(state.Rows) == 0 {
			r.t.Error("the push/pull has no members")
		}
		return "push/pull"
	default:
		r.t.Errorf("the reply is a %v", kind)
		return "broken"
	}
}

// The following tests run a node of this library with the configuration of a
// recorded node. It must send the same bytes as the recorded node.

// ackPayload is a PingDelegate that returns itself as the payload of acks.
type ackPayload []byte

func (p ackPayload) AckPayload() []byte                            { return p }
func (ackPayload) NotifyPingComplete(*Node, time.Duration, []byte) {}

// sendFunc starts a node and makes it send the same message as the recorded
// node. It returns this message.
type sendFunc func(t *testing.T, v *vector) []byte

// packetSenders has a function for each vector of messages_packet.json that a
// node of this library must send, too.
var packetSenders = map[string]sendFunc{
	"ping_with_source":       sendPing("bravo"),
	"ping_source_port_zero":  sendPing("bravo"),
	"ping_source_node_empty": sendPing("bravo"),
	"ping_source_ipv6":       sendPing("bravo"),
	"ping_node_empty_source_16_bytes": sendPing("", func(c *Config) {
		c.Transport.(*recordingTransport).ip = net.IP{10, 0, 0, 1}.To16()
	}),
	"indirect_ping_nack_true":  probeMessage(wire.TypeIndirectPing, bravo, charlie),
	"indirect_ping_nack_false": probeMessage(wire.TypeIndirectPing, charlie, oldBravo),
	"suspect_own":              probeMessage(wire.TypeSuspect, charlie, bravo),
	"dead_own":                 probeMessage(wire.TypeDead, bravo, charlie),
	"indirect_relayed_ping":    relayIndirectPing(wire.TypePing),
	"indirect_forwarded_ack":   relayIndirectPing(wire.TypeAck),
	"nack_resp":                sendNack,

	"ack_payload_nil":               sendAck(),
	"ack_payload_nil_from_delegate": sendAck(func(c *Config) { c.Ping = ackPayload(nil) }),
	"ack_payload_empty":             sendAck(func(c *Config) { c.Ping = ackPayload{} }),
	"ack_payload_5_bytes":           sendAck(func(c *Config) { c.Ping = ackPayload("hello") }),
	"ack_payload_31_bytes":          sendAck(func(c *Config) { c.Ping = ackPayload(strings.Repeat("a", 31)) }),
	"ack_payload_32_bytes":          sendAck(func(c *Config) { c.Ping = ackPayload(strings.Repeat("a", 32)) }),

	"alive_ipv4_4_bytes_meta_nil":  firstBroadcast(nil, func(c *Config) { c.Delegate = nil }),
	"alive_ipv4_16_bytes":          firstBroadcast(nil, func(c *Config) { c.Delegate, c.Transport.(*recordingTransport).ip = nil, net.IP{10, 0, 0, 1}.To16() }),
	"alive_ipv6":                   firstBroadcast(nil, func(c *Config) { c.Delegate, c.Transport.(*recordingTransport).ip = nil, net.ParseIP("fd00::1") }),
	"alive_meta_empty":             firstBroadcast([]byte{}),
	"alive_meta_nil_from_delegate": firstBroadcast(nil),
	"alive_meta_5":                 firstBroadcast([]byte("role1")),
	"alive_meta_512":               firstBroadcast(bytes.Repeat([]byte{'m'}, 512)),
	"alive_delegate_versions": firstBroadcast(nil, func(c *Config) {
		c.Delegate, c.DelegateProtocolMin, c.DelegateProtocolMax, c.DelegateProtocolVersion = nil, 2, 9, 4
	}),

	"alive_forwarded":   forwardMessage,
	"suspect_forwarded": forwardMessage,
	"dead_forwarded":    forwardMessage,
	"dead_leave":        leaveMessage,
	"user_empty":        sendUserMessage,
	"user_1_byte":       sendUserMessage,
	"user_text":         sendUserMessage,
	"user_like_msgpack": sendUserMessage,
	"user_300_bytes":    sendUserMessage,
}

func TestSentPacketsMatchReference(t *testing.T) {
	tested := 0
	for _, v := range loadVectors(t, "messages_packet") {
		send, ok := packetSenders[v.Name]
		if !ok {
			// Only two kinds of vectors need no function: intended differences,
			// and messages of v0.1.7 that the reference does not send.
			if intendedDifferences[v.id()].reason == "" && !strings.Contains(v.Note, "v0.1.7") {
				t.Errorf("%s: packetSenders has no function for it", v.id())
			}
			continue
		}
		tested++
		t.Run(v.Name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				got := send(t, &v)
				if want := withSeqNoOf(t, got, vectors.Unhex(v.Hex)); !bytes.Equal(got, want) {
					t.Errorf("sent\n%x, want\n%x", got, want)
				}
			})
		})
	}
	if tested != len(packetSenders) {
		t.Errorf("%d of %d senders are used", tested, len(packetSenders))
	}
}

// withSeqNoOf returns theirs, a message of the reference. If it is a ping or
// indirect ping, it gets the sequence number of ours, because each node chooses
// its own numbers.
func withSeqNoOf(t *testing.T, ours, theirs []byte) []byte {
	t.Helper()
	if len(ours) == 0 || ours[0] != theirs[0] {
		return theirs
	}
	var err error
	switch wire.Type(theirs[0]) {
	case wire.TypePing:
		var a, b wire.Ping
		if err = a.Decode(ours[1:]); err == nil {
			err = b.Decode(theirs[1:])
		}
		b.SeqNo = a.SeqNo
		theirs = b.Append(nil)
	case wire.TypeIndirectPing:
		var a, b wire.IndirectPing
		if err = a.Decode(ours[1:]); err == nil {
			err = b.Decode(theirs[1:])
		}
		b.SeqNo = a.SeqNo
		theirs = b.Append(nil)
	}
	if err != nil {
		t.Fatal(err)
	}
	return theirs
}

// onlyPacket returns the packet that the node has sent. The test fails unless
// there is exactly one.
func (r *vectorNode) onlyPacket() []byte {
	r.t.Helper()
	synctest.Wait()
	sent := r.transport.take()
	if len(sent) != 1 {
		r.t.Fatalf("%d packets sent", len(sent))
	}
	return sent[0].buf
}

// sendPing makes a node ping the member with the given name.
func sendPing(member string, tweaks ...func(*Config)) sendFunc {
	return func(t *testing.T, v *vector) []byte {
		name := "alpha"
		if v.Config.NodeName != nil {
			name = *v.Config.NodeName
		}
		r := newVectorNode(t, v, name, tweaks...)
		if _, err := r.m.Ping(member, capturedPeer); err == nil {
			t.Error("a ping without an ack succeeds")
		}
		return r.onlyPacket()
	}
}

// probedMember is a member for probeMessage.
type probedMember struct {
	name, addr string
	maxVersion byte // the highest protocol version that the member supports
}

var (
	bravo    = probedMember{"bravo", "10.0.0.2:7946", 4}
	oldBravo = probedMember{"bravo", "10.0.0.2:7946", 3} // protocol version 3 has no nacks
	charlie  = probedMember{"charlie", "10.0.0.3:7947", 4}
)

// probeMessage runs a node with two other members: target does not answer
// pings, and relay does. It returns the first message of the given type about
// target.
func probeMessage(kind wire.Type, target, relay probedMember) sendFunc {
	return func(t *testing.T, v *vector) []byte {
		r := newVectorNode(t, v, "alpha", func(c *Config) { c.ProbeInterval = time.Second })
		r.addMemberWithVersion(target.name, target.addr, target.maxVersion)
		r.addMemberWithVersion(relay.name, relay.addr, relay.maxVersion)
		// aboutTarget is the field Node with the name of target, in msgpack.
		aboutTarget := append([]byte("Node"), 0xa0|byte(len(target.name)))
		aboutTarget = append(aboutTarget, target.name...)
		for range 400 { // 20 seconds
			time.Sleep(50 * time.Millisecond)
			for _, b := range r.answerAs(relay.addr) {
				if wire.Type(b[0]) == kind && bytes.Contains(b, aboutTarget) {
					return b
				}
			}
		}
		t.Fatalf("no %v about %s in 20 s", kind, target.name)
		return nil
	}
}

// answerAs returns the messages that the node has sent or queued. It also
// delivers the answers of the peer with the given address: an ack to each ping,
// and a nack to each indirect ping.
func (r *vectorNode) answerAs(peer string) (all [][]byte) {
	r.t.Helper()
	from := net.UDPAddrFromAddrPort(netip.MustParseAddrPort(peer))
	for _, d := range r.transport.take() {
		for _, m := range r.decodePacket(d.buf) {
			b := append([]byte{byte(m.Type)}, m.Body...)
			all = append(all, b)
			if d.to != peer {
				continue
			}
			switch m.Type {
			case wire.TypePing:
				var ping wire.Ping
				if err := ping.Decode(m.Body); err != nil {
					r.t.Fatal(err)
				}
				ack := wire.Ack{SeqNo: ping.SeqNo}
				defer r.receivePacket(ack.Append(nil), from)
			case wire.TypeIndirectPing:
				var request wire.IndirectPing
				if err := request.Decode(m.Body); err != nil {
					r.t.Fatal(err)
				}
				nack := wire.Nack{SeqNo: request.SeqNo}
				defer r.receivePacket(nack.Append(nil), from)
			}
		}
	}
	for _, b := range takeBroadcasts(r.m, 0, 1<<20) {
		all = append(all, bytes.Clone(b))
	}
	return all
}

// decodePacket returns the messages of a packet that the node has sent.
func (r *vectorNode) decodePacket(packet []byte) []wire.Message {
	r.t.Helper()
	opened, err := r.opener.Open(packet, keysOf(r.conf.Keyring))
	if err != nil {
		r.t.Fatal(err)
	}
	return opened.Messages
}

// addMemberWithVersion adds a member. maxVersion is the highest protocol
// version that the member supports.
func (r *vectorNode) addMemberWithVersion(name, addr string, maxVersion byte) {
	ap := netip.MustParseAddrPort(addr)
	r.addRow(wire.Row{Name: name, Addr: ap.Addr().AsSlice(), Port: ap.Port(), Incarnation: 1, Vsn: versionBytes(maxVersion)})
}

// versionBytes returns the version bytes of a member: the minimum, maximum and
// current version of the protocol, and the same for the application's protocol.
func versionBytes(maxVersion byte) []byte { return []byte{1, maxVersion, 2, 0, 0, 0} }

// relayIndirectPing sends an indirect ping to a node. If kind is wire.TypePing,
// it returns the ping from the node to the target. If kind is wire.TypeAck, the
// target answers, and relayIndirectPing returns the ack that the node forwards.
func relayIndirectPing(kind wire.Type) sendFunc {
	return func(t *testing.T, v *vector) []byte {
		r := newVectorNode(t, v, "alpha")
		request := wire.IndirectPing{SeqNo: 4242, Target: []byte{10, 0, 0, 3}, Port: 7947, Node: "charlie", Nack: true}
		r.receivePacket(request.Append(nil), capturedPeer)
		sent := r.onlyPacket()
		if kind == wire.TypePing {
			return sent
		}
		var ping wire.Ping
		if err := ping.Decode(sent[1:]); err != nil {
			t.Fatal(err)
		}
		ack := wire.Ack{SeqNo: ping.SeqNo, Payload: []byte("hello")}
		r.receivePacket(ack.Append(nil), &net.UDPAddr{IP: net.IP{10, 0, 0, 3}, Port: 7947})
		return r.onlyPacket()
	}
}

// sendNack sends an indirect ping to a node. The target does not answer, so the
// node sends a nack. sendNack returns the nack.
func sendNack(t *testing.T, v *vector) []byte {
	r := newVectorNode(t, v, "alpha")
	request := wire.IndirectPing{
		SeqNo: 70000, Target: []byte{10, 0, 0, 3}, Port: 7947, Node: "charlie", Nack: true,
		SourceAddr: []byte{10, 0, 0, 5}, SourcePort: 5000, SourceNode: "echo",
	}
	r.receivePacket(request.Append(nil), capturedPeer)
	r.onlyPacket() // discard the ping to the target
	time.Sleep(r.conf.ProbeTimeout)
	return r.onlyPacket()
}

// sendAck makes a node answer a ping.
func sendAck(tweaks ...func(*Config)) sendFunc {
	return func(t *testing.T, v *vector) []byte {
		r := newVectorNode(t, v, "alpha", tweaks...)
		r.receivePacket((&wire.Ping{SeqNo: 77, Node: "alpha"}).Append(nil), capturedPeer)
		return r.onlyPacket()
	}
}

// firstBroadcast starts a node with the given metadata. It returns the alive
// message that the node broadcasts at its start.
func firstBroadcast(meta []byte, tweaks ...func(*Config)) sendFunc {
	return func(t *testing.T, v *vector) []byte {
		setMeta := func(c *Config) { c.Delegate.(*callRecorder).meta = meta }
		r := newVectorNode(t, v, "alpha", append([]func(*Config){setMeta}, tweaks...)...)
		if len(r.startBroadcasts) != 1 {
			t.Fatalf("%d broadcasts at the start", len(r.startBroadcasts))
		}
		return r.startBroadcasts[0]
	}
}

// forwardMessage delivers the captured message to a node and returns the
// broadcast that forwards it.
func forwardMessage(t *testing.T, v *vector) []byte {
	r := newVectorNode(t, v, "alpha")
	if v.Name != "alive_forwarded" { // the suspect or dead message is about member delta
		r.addMember("delta", net.IP{10, 0, 0, 4}, 9)
	}
	r.receivePacket(vectors.Unhex(v.Hex), capturedPeer)
	return r.onlyBroadcast()
}

// onlyBroadcast returns the queued broadcast. The test fails unless there is
// exactly one.
func (r *vectorNode) onlyBroadcast() []byte {
	r.t.Helper()
	all := takeBroadcasts(r.m, 0, 1<<20)
	if len(all) != 1 {
		r.t.Fatalf("%d broadcasts are queued, want 1", len(all))
	}
	return all[0]
}

// leaveMessage returns the dead message that a node broadcasts when it leaves.
func leaveMessage(t *testing.T, v *vector) []byte {
	r := newVectorNode(t, v, "alpha")
	r.addMemberWithVersion("bravo", "10.0.0.2:7946", 5)
	done := make(chan error)
	go func() { done <- r.m.Leave(time.Second) }()
	synctest.Wait()
	b := bytes.Clone(r.onlyBroadcast())
	<-done // Leave returns after its timeout, because gossip is disabled
	return b
}

// sendUserMessage makes a node send the captured user message.
func sendUserMessage(t *testing.T, v *vector) []byte {
	r := newVectorNode(t, v, "alpha")
	body := vectors.Unhex(v.Hex)[1:] // without the type byte
	if err := r.m.SendToAddress(Address{Addr: capturedPeer.String()}, body); err != nil {
		t.Fatal(err)
	}
	return r.onlyPacket()
}

func TestSentStreamsMatchReference(t *testing.T) {
	for _, v := range loadVectors(t, "messages_stream") {
		t.Run(v.Name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				want, _ := v.Bytes()
				switch got := sendStream(t, &v, want); {
				case strings.HasPrefix(v.Name, "stream_err_"): // only the message type must match, not the error text
					if len(got) == 0 || got[0] != want[0] {
						t.Errorf("sent %x, want an error", got)
					}
				case !bytes.Equal(withoutID(t, got), want):
					t.Errorf("sent\n%x, want\n%x", got, want)
				}
			})
		})
	}
}

// withoutID removes the ID from a user message on a stream. Other messages are
// returned unchanged. Nodes of this library add the ID, so that the receiver
// recognizes a repeated message. The reference ignores the ID.
func withoutID(t *testing.T, msg []byte) []byte {
	t.Helper()
	if wire.Type(msg[0]) != wire.TypeUser {
		return msg
	}
	var head wire.UserHeader
	body, err := head.DecodeNext(msg[1:])
	if err != nil || head.ID == 0 {
		t.Errorf("a message to a node with unknown features must have an ID: %v", err)
	}
	head.ID = 0
	return append(head.Append(nil), body...)
}

// answerPing returns a stream whose other side answers a ping.
func answerPing(string) (net.Conn, error) {
	nodeEnd, peerEnd := net.Pipe()
	go func() {
		defer peerEnd.Close()
		var ping wire.Ping
		in := wire.NewStreamReader(peerEnd, nil)
		if kind, _, _ := in.Next(wire.StreamFrame{}); kind == wire.TypePing && in.Ping(&ping) == nil {
			peerEnd.Write((&wire.Ack{SeqNo: ping.SeqNo}).Append(nil))
		}
	}()
	return nodeEnd, nil
}

// sendStream makes a node send the same stream as the recorded node, and
// returns its bytes.
func sendStream(t *testing.T, v *vector, captured []byte) []byte {
	t.Helper()
	r := newVectorNode(t, v, "alpha")
	sent := r.answerDials(nil)
	switch {
	case strings.HasPrefix(v.Name, "stream_user_"):
		s := wire.NewStreamReader(bytes.NewReader(captured), nil)
		if _, _, err := s.Next(wire.StreamFrame{}); err != nil {
			t.Fatal(err)
		}
		msg, err := s.UserMessage()
		if err != nil {
			t.Fatal(err)
		}
		record := r.transport.dial
		r.transport.dial = func(addr string) (net.Conn, error) {
			r.transport.dial = answerPing // the node checks that the message has not only reached a proxy
			return record(addr)
		}
		if err := r.m.SendReliable(&Node{Name: "bravo", Addr: capturedPeer.IP, Port: 7946}, msg); err != nil {
			t.Fatal(err)
		}
	case v.Name == "stream_ping":
		ping := swim.StreamPing{Addr: netip.MustParseAddrPort("10.0.0.2:7946"), Name: "bravo", Seq: 1}
		if err := Streams(r.m).PingUnrecorded(context.Background(), ping); err == nil {
			t.Error("a stream ping without an ack succeeds")
		}
	case v.Name == "stream_ack":
		ping := wire.Ping{SeqNo: 1}
		reply, _ := r.openStream(ping.Append(nil))
		return reply
	default:
		reply, _ := r.openStream(vectors.Unhex(v.InReplyTo))
		return reply
	}
	synctest.Wait()
	return sent.Bytes()
}

func TestSentPushPullsMatchReference(t *testing.T) {
	for _, v := range loadVectors(t, "pushpull") {
		captured, complete := v.Bytes()
		if !complete {
			continue
		}
		t.Run(v.Name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				got := sendPushPull(t, &v, captured)
				// The order of the rows is random.
				if want := sortRows(t, captured); !bytes.Equal(sortRows(t, got), want) {
					t.Errorf("sent\n%x, want\n%x", sortRows(t, got), want)
				}
				// A request of this library lists the features of the node. A
				// reply lists them only if the request did. The requests in
				// this test do not.
				isRequest := v.Direction == "dialer_to_listener"
				if features := decodePushPull(t, got).Features; (features != 0) != isRequest {
					t.Errorf("features %b, want some in a request, and none in the reply to a request without them", features)
				}
			})
		})
	}
}

// sortRows sorts the rows of an encoded push/pull by name and removes the
// features.
func sortRows(t *testing.T, b []byte) []byte {
	t.Helper()
	state := decodePushPull(t, b)
	if again := state.Append(nil); !bytes.Equal(again, b) {
		t.Errorf("encoding the decoded push/pull returns\n%x, want\n%x", again, b)
	}
	slices.SortFunc(state.Rows, func(a, b wire.Row) int { return strings.Compare(a.Name, b.Name) })
	state.Features = 0
	return state.Append(nil)
}

// decodePushPull decodes a push/pull without label and encryption.
func decodePushPull(t *testing.T, b []byte) *wire.State {
	t.Helper()
	s := wire.NewStreamReader(bytes.NewReader(b), nil)
	if kind, _, err := s.Next(wire.StreamFrame{}); err != nil || kind != wire.TypePushPull {
		t.Fatalf("a stream of %v, %v: %x", kind, err, b)
	}
	state, err := s.PushPull()
	if err != nil {
		t.Fatal(err)
	}
	return state
}

// sendPushPull starts a node with the members of the captured push/pull, and
// returns the push/pull that the node sends.
func sendPushPull(t *testing.T, v *vector, captured []byte) []byte {
	t.Helper()
	state := decodePushPull(t, captured)
	name := *v.Config.NodeName
	r := newVectorNode(t, v, name, func(c *Config) {
		for _, row := range state.Rows {
			if row.Name == name { // the row of the node itself
				c.Transport.(*recordingTransport).ip = net.IP(row.Addr)
				c.Delegate.(*callRecorder).meta, c.Delegate.(*callRecorder).state = row.Meta, state.User
			}
		}
	})
	for _, row := range state.Rows {
		if row.Name != name {
			r.addRow(row)
		}
	}
	if v.Direction == "listener_to_dialer" { // the push/pull is a reply
		reply, _ := r.openStream((&wire.State{Join: state.Join}).Append(nil))
		return reply
	}
	sent := r.answerDials((&wire.State{}).Append(nil))
	reason := swim.Routine
	if state.Join {
		reason = swim.Join
	}
	if err := Syncer(r.m).PushPull(t.Context(), swim.Peer{Addr: netip.MustParseAddrPort("10.0.0.2:7946")}, reason); err != nil {
		t.Error(err)
	}
	synctest.Wait()
	return sent.Bytes()
}

// addRow adds the member of a row to the member table. If the member is not
// alive, the node first adds it as alive, and then receives a suspect or dead
// message.
func (r *vectorNode) addRow(row wire.Row) {
	alive := row
	alive.State = int(swim.Alive)
	Engine(r.m).Step(func(m *swim.Machine, now time.Time) {
		m.MergeJoinReply(now, netip.AddrPort{}, []wire.Row{alive}, true)
		switch NodeStateType(row.State) {
		case StateSuspect:
			m.Suspect(now, &wire.Suspect{Incarnation: row.Incarnation, Node: row.Name, From: "zulu"})
		case StateDead:
			m.Dead(now, &wire.Dead{Incarnation: row.Incarnation, Node: row.Name, From: "zulu"})
		case StateLeft: // a member leaves with a dead message from itself
			m.Dead(now, &wire.Dead{Incarnation: row.Incarnation, Node: row.Name, From: row.Name})
		}
	})
	r.reset()
}

// The reference encodes the number of members in a push/pull as a signed
// integer. This library must do the same. From 128 on, the encoding differs
// from that of an unsigned integer.
func TestPushPullHasSignedCount(t *testing.T) {
	v := vectorNamed(t, "pushpull", "response_130_nodes_header")
	synctest.Test(t, func(t *testing.T) {
		r := newVectorNode(t, &v, "alpha", func(c *Config) { c.Delegate = nil })
		for i := range 129 { // with the node itself, there are 130 members
			r.addRow(wire.Row{
				Name: "n" + string(rune('A'+i/26)) + string(rune('a'+i%26)), Addr: []byte{10, 1, 0, byte(i)}, Port: 7946,
				Incarnation: 1, Vsn: versionBytes(4),
			})
		}
		reply, _ := r.openStream((&wire.State{}).Append(nil))
		header := vectors.Unhex(v.HexHead)[:len((&wire.PushPullHeader{Nodes: 130}).Append(nil))]
		if !bytes.HasPrefix(reply, header) {
			t.Errorf("the reply starts with %x, want %x", reply[:len(header)], header)
		}
	})
}
