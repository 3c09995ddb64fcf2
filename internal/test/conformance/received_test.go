package conformance

import (
	"bytes"
	"compress/lzw"
	"context"
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"runtime"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	. "github.com/memberlist/memberlist"
	"github.com/memberlist/memberlist/internal/core/swim"
	"github.com/memberlist/memberlist/internal/core/wire"
	"github.com/memberlist/memberlist/internal/testutil/longtest"
	. "github.com/memberlist/memberlist/internal/testutil/nodetest"
	"github.com/memberlist/memberlist/internal/testutil/vectors"
)

// The tests in this file deliver recorded packets and streams (vectors) to a
// node. It must react like hashicorp/memberlist v0.7.0, which is called the
// reference. Exceptions are in intendedDifferences.

// isReplayed reports whether the vector is a message of one node that was then
// sent to a second node of the reference, to record the reaction of the second
// node. Messages that are not stored completely (HexHead) are excluded.
func (v *vector) isReplayed() bool { return v.ReplayResult != "" && v.HexHead == "" }

// A node receives a captured message. It must react like the node of the
// reference that has received the same message.
func TestReplayedMessages(t *testing.T) {
	eachVector(t, (*vector).isReplayed, func(t *testing.T, v *vector) {
		b, _ := v.Bytes()
		verdict := strings.TrimPrefix(v.ReplayResult, "ok: ")
		for prefix, check := range vectorChecks {
			if strings.HasPrefix(verdict, prefix) {
				check(t, v, b, verdict)
				return
			}
		}
		t.Fatalf("vectorChecks has no function for %q", v.ReplayResult)
	})
}

// vectorChecks has a function for each kind of recorded reaction. It delivers
// the bytes b of the vector v to a node and checks that the node reacts in the
// same way. verdict describes the recorded reaction. The keys are prefixes of
// verdict.
var vectorChecks = map[string]func(t *testing.T, v *vector, b []byte, verdict string){
	"NotifyMsg ":                       checkUserMessage,
	"no callback for length 0":         checkEmptyMessage,
	"no error; events ":                checkCompound,
	"ping answered and suspicion":      checkSuspectedPing,
	"decoded (unknown sequence":        checkNoReaction,
	"acked to ":                        checkPing,
	"ack on the stream":                checkStreamPing,
	"accepted as answer of a fallback": checkStreamAck,
	"merged, ":                         checkPushPull,
	"reported as remote error":         checkErrorReply,
	"node table row equals":            checkAlive,
	"ping sent to Target:Port":         checkIndirectPing,
	"state ":                           checkSuspectOrDead,
}

// newReceiver starts a node that can receive a captured vector: it has the same
// label and key as the sender.
func newReceiver(t *testing.T, v *vector, name string) *vectorNode {
	forReceiver := *v
	forReceiver.Config.ProtocolVersion = 2
	return newVectorNode(t, &forReceiver, name, func(conf *Config) {
		// In the vectors verify_outgoing_off…, a node with a key sends without
		// encryption. The receiver must accept that.
		conf.GossipVerifyIncoming = conf.GossipVerifyIncoming && !strings.HasPrefix(v.Name, "verify_outgoing_off")
	})
}

// messages returns the messages of a captured packet.
func (v *vector) messages(t *testing.T, b []byte) []wire.Message {
	t.Helper()
	opener := &wire.Opener{Label: v.Config.Label, MaxInflated: 1 << 20}
	var keys []*wire.Key
	if v.Config.Key != "" {
		key, err := wire.NewKey(vectors.Unhex(v.Config.Key))
		if err != nil {
			t.Fatal(err)
		}
		keys = append(keys, key)
	}
	opened, err := opener.Open(b, keys)
	if err != nil || len(opened.Messages) == 0 {
		t.Fatalf("%d messages, %v", len(opened.Messages), err)
	}
	return opened.Messages
}

// capturedPeer is the source address of captured packets.
var capturedPeer = &net.UDPAddr{IP: net.IP{10, 0, 0, 2}, Port: 7946}

// checkUserMessage delivers a user message. verdict has the only expected call
// of a delegate, for example "NotifyMsg 5 bytes".
func checkUserMessage(t *testing.T, v *vector, b []byte, verdict string) {
	r := newReceiver(t, v, "receiver")
	if v.Kind == "packet" {
		r.receivePacket(b, capturedPeer)
	} else if reply, took := r.openStream(b); len(reply) > 0 || took != 0 {
		t.Errorf("the reply is %x after %v", reply, took)
	}
	calls := r.delegate.take()
	if len(calls) != 1 || !strings.HasPrefix(calls[0], verdict+": ") {
		t.Errorf("got %q", calls)
	}
}

// checkEmptyMessage delivers an empty user message on a stream. The node must
// call NotifyMsg. The reference does not.
func checkEmptyMessage(t *testing.T, v *vector, b []byte, _ string) {
	checkUserMessage(t, v, b, "NotifyMsg 0 bytes")
}

// checkCompound delivers several messages in one packet. verdict has the
// numbers of delegate calls and of packets that the node must send.
func checkCompound(t *testing.T, v *vector, b []byte, verdict string) {
	r := newReceiver(t, v, "receiver")
	r.receivePacket(b, capturedPeer)
	var events, packets int
	if _, err := fmt.Sscanf(verdict, "no error; events %d, packets out %d", &events, &packets); err != nil {
		t.Fatal(err)
	}
	if calls := r.delegate.take(); len(calls) != events {
		t.Errorf("calls %q, want %d", calls, events)
	}
	if sent := r.transport.take(); len(sent) != packets {
		t.Errorf("%d packets, want %d", len(sent), packets)
	}
}

// checkSuspectedPing delivers a packet that contains a ping and a suspect
// message about the receiver. The receiver must answer the ping and refute the
// suspicion.
func checkSuspectedPing(t *testing.T, v *vector, b []byte, _ string) {
	var ping wire.Ping
	if err := ping.Decode(v.messages(t, b)[0].Body); err != nil {
		t.Fatal(err)
	}
	var suspect wire.Suspect
	if err := suspect.Decode(v.messages(t, b)[1].Body); err != nil {
		t.Fatal(err)
	}
	r := newReceiver(t, v, ping.Node)
	r.receivePacket(b, capturedPeer)
	sent := strings.Join(r.sent(), "\n")
	ack := fmt.Sprintf("ack %d nil to ", ping.SeqNo)
	refutation := fmt.Sprintf("alive %q@%d ", ping.Node, suspect.Incarnation+1)
	if !strings.Contains(sent, refutation) || !strings.Contains(sent, ack) {
		t.Errorf("sent\n%s", sent)
	}
}

// checkNoReaction delivers a packet that the node must ignore, for example an
// ack to an unknown ping.
func checkNoReaction(t *testing.T, v *vector, b []byte, _ string) {
	r := newReceiver(t, v, "receiver")
	r.receivePacket(b, capturedPeer)
	if calls, sent := r.delegate.take(), r.sent(); len(calls)+len(sent) > 0 {
		t.Errorf("calls %q, sent %q", calls, sent)
	}
}

// checkPing delivers a ping. verdict has the address to which the node must
// send the ack.
func checkPing(t *testing.T, v *vector, b []byte, verdict string) {
	var ping wire.Ping
	if err := ping.Decode(v.messages(t, b)[0].Body); err != nil {
		t.Fatal(err)
	}
	name := ping.Node
	if name == "" { // a ping without a name is answered by every node
		name = "receiver"
	}
	r := newReceiver(t, v, name)
	r.receivePacket(b, capturedPeer)
	want := fmt.Sprintf("ack %d nil to %s", ping.SeqNo, strings.TrimPrefix(verdict, "acked to "))
	if sent := r.sent(); len(sent) != 1 || sent[0] != want {
		t.Errorf("sent %q, want %q", sent, want)
	}
}

// checkStreamPing delivers a ping to node bravo on a stream.
func checkStreamPing(t *testing.T, v *vector, b []byte, _ string) {
	r := newReceiver(t, v, "bravo")
	reply, _ := r.openStream(b)
	if got := r.formatReply(reply); got != "ack 1 nil" {
		t.Errorf("the reply is %q", got)
	}
}

// checkStreamAck makes a node send a ping on a stream. The vector is the ack.
func checkStreamAck(t *testing.T, v *vector, b []byte, _ string) {
	r := newReceiver(t, v, "receiver")
	r.answerDials(b)
	ctx, cancel := context.WithTimeout(t.Context(), time.Second)
	defer cancel()
	ping := swim.StreamPing{Addr: netip.MustParseAddrPort("10.0.0.2:7946"), Name: "bravo", Seq: 1}
	if err := Streams(r.m).Ping(ctx, ping); err != nil {
		t.Error(err)
	}
}

// checkPushPull delivers a push/pull: a request, or the reply to a join of the
// receiver. The node must add the alive members of the push/pull to its table.
func checkPushPull(t *testing.T, v *vector, b []byte, verdict string) {
	r := newReceiver(t, v, "receiver")
	isRequest := v.Direction == "dialer_to_listener"
	if isRequest {
		reply, took := r.openStream(b)
		if got := r.formatReply(reply); got != "push/pull" || took != 0 {
			t.Errorf("the reply is %q after %v", got, took)
		}
	} else {
		r.answerDials(b)
		if n, err := r.m.Join([]string{"10.0.0.2:7946"}); n != 1 || err != nil {
			t.Errorf("joined %d, %v", n, err)
		}
	}
	state := r.readPushPull(b, isRequest)
	table := r.table()
	checked := 0
	for _, row := range state.Rows {
		if row.State != int(swim.Alive) {
			continue
		}
		checked++
		line := fmt.Sprintf("row %q@%d %s:%d meta %s alive vsn %s", row.Name, row.Incarnation, formatBytes(row.Addr), row.Port, formatBytes(row.Meta), formatBytes(row.Vsn))
		if !slices.Contains(table, line) {
			t.Errorf("no %s in\n%s", line, strings.Join(table, "\n"))
		}
	}
	want := fmt.Sprintf("merged, %d alive rows checked", checked)
	if checked > 8 { // at most 8 rows were checked when the vector was recorded
		want = "merged, 8 alive rows checked"
	}
	if want != verdict {
		t.Errorf("%s, want %s", want, verdict)
	}
	merged := slices.ContainsFunc(r.delegate.take(), func(s string) bool { return strings.HasPrefix(s, "MergeRemoteState") })
	if merged != (len(state.User) > 0) {
		t.Errorf("MergeRemoteState called: %t, with %d bytes", merged, len(state.User))
	}
}

// readPushPull decodes a push/pull with the label and keys of the node. Only a
// request begins with a label header.
func (r *vectorNode) readPushPull(b []byte, isRequest bool) *wire.State {
	r.t.Helper()
	s := wire.NewStreamReader(bytes.NewReader(b), nil)
	if isRequest {
		if label, err := s.Label(); err != nil || label != r.conf.Label {
			r.t.Fatalf("label %q, %v", label, err)
		}
	}
	keys := keysOf(r.conf.Keyring)
	kind, _, err := s.Next(wire.StreamFrame{Keys: keys, Verify: len(keys) > 0, Label: r.conf.Label})
	if err != nil || kind != wire.TypePushPull {
		r.t.Fatalf("a stream of %v, %v", kind, err)
	}
	state, err := s.PushPull()
	if err != nil {
		r.t.Fatal(err)
	}
	return state
}

// checkErrorReply delivers an error as the reply to a join.
func checkErrorReply(t *testing.T, v *vector, b []byte, _ string) {
	r := newReceiver(t, v, "receiver")
	r.answerDials(b)
	n, err := r.m.Join([]string{"10.0.0.2:7946"})
	var remote *RemoteError
	if n != 0 || !errors.As(err, &remote) || remote.Text == "" {
		t.Errorf("joined %d, %v", n, err)
	}
}

// checkAlive delivers an alive message. The member table must then contain its
// data, unless intendedDifferences has a reason to ignore the message.
func checkAlive(t *testing.T, v *vector, b []byte, verdict string) {
	var a wire.Alive
	if err := a.Decode(v.messages(t, b)[0].Body); err != nil {
		t.Fatal(err)
	}
	r := newReceiver(t, v, "receiver")
	r.receivePacket(b, capturedPeer)
	var state NodeStateType
	if _, err := fmt.Sscanf(verdict, "node table row equals the message (state %d)", &state); err != nil {
		t.Fatal(err)
	}
	if a.Port == 0 {
		a.Port = 7946 // the node replaces port 0 by its own port
	}
	table := r.table()
	versions := a.Vsn[:min(6, len(a.Vsn))] // the node stores six version bytes
	want := fmt.Sprintf("row %q@%d %s:%d meta %s %v vsn %s", a.Node, a.Incarnation, formatBytes(a.Addr), a.Port, formatBytes(a.Meta), state, formatBytes(versions))
	intended, isIgnored := intendedDifferences[v.id()]
	if isIgnored && len(table) != 1 { // the local node is always in the table
		t.Errorf("the member was added, although %s:\n%s", intended.reason, strings.Join(table, "\n"))
	}
	if !isIgnored && (len(table) != 2 || !slices.Contains(table, want)) {
		t.Errorf("want %s, got\n%s", want, strings.Join(table, "\n"))
	}
}

// checkIndirectPing delivers an indirect ping. The node must ping the target.
func checkIndirectPing(t *testing.T, v *vector, b []byte, _ string) {
	var request wire.IndirectPing
	if err := request.Decode(v.messages(t, b)[0].Body); err != nil {
		t.Fatal(err)
	}
	r := newReceiver(t, v, "receiver")
	r.receivePacket(b, capturedPeer)
	want := fmt.Sprintf("ping %q to %s:%d", request.Node, net.IP(request.Target), request.Port)
	if sent := r.sent(); len(sent) != 1 || sent[0] != want {
		t.Errorf("sent %q, want %q", sent, want)
	}
}

// checkSuspectOrDead delivers a suspect or dead message about an alive member.
// verdict has the number of the state that the member must then have.
func checkSuspectOrDead(t *testing.T, v *vector, b []byte, verdict string) {
	var msg wire.Suspect // dead messages have the same fields
	if err := msg.Decode(v.messages(t, b)[0].Body); err != nil {
		t.Fatal(err)
	}
	r := newReceiver(t, v, "receiver")
	r.addRow(wire.Row{Name: msg.Node, Incarnation: msg.Incarnation, Addr: []byte{10, 0, 0, 7}, Port: 7946, Vsn: versionBytes(5)})
	r.receivePacket(b, capturedPeer)
	synctest.Wait()
	var state NodeStateType
	if _, err := fmt.Sscanf(verdict, "state %d", &state); err != nil {
		t.Fatal(err)
	}
	want := fmt.Sprintf("row %q@%d <0a000007>:7946 meta nil %v vsn <010502000000>", msg.Node, msg.Incarnation, state)
	if table := r.table(); !slices.Contains(table, want) {
		t.Errorf("want %s, got\n%s", want, strings.Join(table, "\n"))
	}
}

// difference is a reaction that intentionally differs from that of the
// reference.
type difference struct {
	reason string   // why it differs
	want   []string // the reaction in the format of vector.compare
}

// Calls of delegates and rows of the member table that several entries of
// intendedDifferences contain. rowAlpha is the row of the local node.
const (
	msgHello  = "NotifyMsg 5 bytes: 68656c6c6f"
	rowAlpha  = `row "alpha"@1 <0a000001>:7946 meta <6d65> alive vsn <010502000000>`
	rowBravo  = `row "bravo"@1 <0a000002>:7946 meta <6d> alive vsn <010402000000>`
	rowBravo5 = `row "bravo"@5 <0a000002>:7946 meta <6d> alive vsn <010402000000>`
)

// The reasons for differences from the reference.
const (
	reasonVersions        = "members with invalid versions are ignored; they would prevent push/pulls with others"
	reasonAddress         = "members with invalid addresses are ignored, because they cannot be reached"
	reasonIncarnation     = "an incarnation that exceeds the known one by more than 2^20 is ignored"
	reasonAddressLength   = "the 4-byte form and the 16-byte form of an IPv4 address are the same address"
	reasonDeadIncarnation = "the highest incarnation of a dead member is stored, so that a delayed alive message does not bring it back"
	reasonOutdated        = "a member that sends outdated information about itself receives the newer information, so that it can refute it"
	reasonFormerName      = "the new process is told the former incarnation, so that a repeated leave message has no effect on it"
	reasonAccusedAgain    = "a member that has refuted and is accused again gets the full time"
	reasonSameName        = "when another node uses the name of a member, the member is pinged before a conflict is reported"
	reasonOwnName         = "a process with the name of this node is pinged before a conflict is reported, because it may have ended"
	reasonValidation      = "the receiver of a push/pull validates it and calls NotifyMerge before it replies"
	reasonIncompatible    = "members with incompatible versions are omitted from push/pulls"
	reasonInvalidRow      = "an invalid row about a dead member is skipped, and the other rows are merged"
	reasonNesting         = "compressed and compound messages may be nested at most 4 deep"
	reasonSkipLabel       = "with SkipInboundLabelCheck, labels are removed, but not compared"
	reasonEmptyMessage    = "an empty reliable message is delivered"
	reasonTooLong         = "a message above 65,535 bytes could not be forwarded, so it is ignored"
	reasonInvalidSource   = "an invalid source address is ignored, and the ack goes to the source of the packet"
	reasonSixVersions     = "exactly six version bytes are sent"
)

// intendedDifferences has the vectors to which this library intentionally
// reacts in another way than the reference. The keys are file names and vector
// names.
var intendedDifferences = map[string]difference{
	"reactions/alive_vsn_nil":                   {reasonVersions, []string{rowAlpha}},
	"reactions/alive_vsn_0":                     {reasonVersions, []string{rowAlpha}},
	"reactions/alive_vsn_2":                     {reasonVersions, []string{rowAlpha}},
	"reactions/alive_vsn_3":                     {reasonVersions, []string{rowAlpha}},
	"reactions/alive_vsn_5":                     {reasonVersions, []string{rowAlpha}},
	"reactions/alive_vsn_pcur_outside":          {reasonVersions, []string{rowAlpha}},
	"reactions/alive_vsn_future":                {reasonVersions, []string{rowAlpha}},
	"reactions/alive_vsn_dmin_gt_dmax":          {reasonVersions, []string{rowAlpha}},
	"reactions/alive_vsn_shorter_update":        {reasonVersions, []string{rowAlpha, rowBravo}},
	"reactions/alive_empty_map":                 {reasonVersions, []string{rowAlpha}},
	"reactions/alive_addr_nil":                  {reasonAddress, []string{rowAlpha}},
	"label/packet_skip_same_header":             {reasonSkipLabel, []string{msgHello, rowAlpha}},
	"label/packet_skip_other_header":            {reasonSkipLabel, []string{msgHello, rowAlpha}},
	"label/packet_skip_no_own_label_header":     {reasonSkipLabel, []string{msgHello, rowAlpha}},
	"label/stream_skip_same_header":             {reasonSkipLabel, []string{"reply: no reply", "closed after 0 ms", msgHello, rowAlpha}},
	"malformed_packet/compound_in_compound_10":  {reasonNesting, []string{rowAlpha}},
	"malformed_packet/compound_in_compound_300": {reasonNesting, []string{rowAlpha}},
	"malformed_packet/compress_in_compress_10":  {reasonNesting, []string{rowAlpha}},
	"malformed_packet/type_4_body_empty_map":    {reasonVersions, []string{rowAlpha}},
	"malformed_stream/user_header_missing":      {reasonEmptyMessage, []string{"reply: no reply", "closed after 0 ms", "NotifyMsg 0 bytes: ", rowAlpha}},
	"reactions/alive_vsn_7": {reasonSixVersions, []string{
		"NotifyJoin bravo",
		`alive "bravo"@1 <0a000002>:7946 meta <6d> vsn <010402000000>`,
		rowAlpha, rowBravo,
	}},
	"reactions/alive_conflict_4_vs_16_bytes": {reasonAddressLength, []string{
		`alive "bravo"@2 <00000000000000000000ffff0a000002>:7946 meta <6d> vsn <010402000000>`,
		rowAlpha,
		`row "bravo"@2 <00000000000000000000ffff0a000002>:7946 meta <6d> alive vsn <010402000000>`,
	}},
	"reactions/self_alive_other_port": {reasonOwnName, []string{`ping "alpha" to 10.0.0.1:7947`, rowAlpha}},
	"reactions/alive_conflict_port": {reasonSameName, []string{
		`ping "bravo" to 10.0.0.2:7946`, rowAlpha, rowBravo,
	}},
	"reactions/alive_left_node_other_address_lower_incarnation": {reasonFormerName, []string{
		"NotifyJoin bravo",
		`alive "bravo"@3 <0a000003>:7946 meta <6d> vsn <010402000000>`,
		`dead "bravo"@9 from "alpha"`,
		rowAlpha, `row "bravo"@3 <0a000003>:7946 meta <6d> alive vsn <010402000000>`,
	}},
	"reactions/suspect_confirmation_higher_incarnation_5_nodes": {reasonAccusedAgain, []string{
		`suspect "bravo"@50 from "yankee"`,
		rowAlpha, `row "bravo"@50 <0a000002>:7946 meta <6d> suspect vsn <010402000000>`,
		`row "charlie"@1 <0a000003>:7946 meta <> alive vsn <010402000000>`,
		`row "delta"@1 <0a000004>:7946 meta <> alive vsn <010402000000>`,
		`row "echo"@1 <0a000005>:7946 meta <> alive vsn <010402000000>`,
	}},
	"reactions/alive_dead_node_other_address": {reasonSameName, []string{
		`dead "bravo"@1 from "alpha"`, `ping "bravo" to 10.0.0.2:7946`,
		rowAlpha, `row "bravo"@1 <0a000002>:7946 meta <6d> dead vsn <010402000000>`,
	}},
	"reactions/alive_same_incarnation": {reasonOutdated, []string{
		`alive "bravo"@1 <0a000002>:7946 meta <6d> vsn <010402000000>`, rowAlpha, rowBravo,
	}},
	"reactions/alive_dead_node_same_incarnation": {reasonOutdated, []string{
		`dead "bravo"@9 from "alpha"`,
		rowAlpha, `row "bravo"@9 <0a000002>:7946 meta <6d> dead vsn <010402000000>`,
	}},
	"reactions/alive_after_higher_dead_evidence": {reasonDeadIncarnation + "; " + reasonOutdated, []string{
		`dead "bravo"@10 from "alpha"`,
		rowAlpha, `row "bravo"@10 <0a000002>:7946 meta <6d> dead vsn <010402000000>`,
	}},
	"reactions/dead_of_left": {reasonDeadIncarnation, []string{
		rowAlpha, `row "bravo"@6 <0a000002>:7946 meta <6d> left vsn <010402000000>`,
	}},
	"reactions/dead_max_incarnation":        {reasonIncarnation, []string{rowAlpha, rowBravo5}},
	"reactions/self_suspect_2pow32_minus_2": {reasonIncarnation, []string{rowAlpha}},
	"reactions/self_suspect_max_wraps":      {reasonIncarnation, []string{rowAlpha}},
	"reactions/self_dead_max_wraps":         {reasonIncarnation, []string{rowAlpha}},
	"reactions/self_alive_max_wraps":        {reasonIncarnation, []string{rowAlpha}},
	"reactions/self_suspect_max_twice":      {reasonIncarnation, []string{rowAlpha}},
	"reactions/pushpull_incompatible_row": {reasonIncompatible, []string{
		"reply: push/pull",
		"NotifyJoin charlie",
		`alive "charlie"@1 <0a000003>:7946 meta <> vsn <010402000000>`,
		rowAlpha,
		`row "charlie"@1 <0a000003>:7946 meta <> alive vsn <010402000000>`,
	}},
	"reactions/pushpull_dead_row_vsn_zero": {reasonInvalidRow, []string{
		"reply: push/pull",
		"NotifyJoin charlie",
		"MergeRemoteState join=false 2 bytes: 7573",
		`alive "charlie"@1 <0a000003>:7946 meta <> vsn <010402000000>`,
		rowAlpha,
		`row "charlie"@1 <0a000003>:7946 meta <> alive vsn <010402000000>`,
	}},

	"msgpack_decode/alive_missing_addr":              {reason: reasonAddress},
	"msgpack_decode/alive_addr_5_bytes":              {reason: reasonAddress},
	"msgpack_decode/alive_addr_text":                 {reason: reasonAddress},
	"msgpack_decode/alive_missing_vsn":               {reason: reasonVersions},
	"msgpack_decode/alive_map_empty":                 {reason: reasonVersions},
	"msgpack_decode/alive_map_count_too_small":       {reason: reasonVersions},
	"msgpack_decode/alive_array_short":               {reason: reasonVersions},
	"msgpack_decode/alive_array_empty":               {reason: reasonVersions},
	"msgpack_decode/alive_top_nil":                   {reason: reasonVersions},
	"msgpack_decode/ping_source_addr_3_bytes":        {reasonInvalidSource, []string{"ack 300 nil to 10.0.0.9:1234"}},
	"msgpack_decode/stream_pushpull_row_vsn_missing": {reasonValidation, []string{"reply: error", "closed after 0 ms"}},
	"msgpack_decode/stream_user_zero":                {reasonEmptyMessage, []string{"reply: no reply", "closed after 0 ms", "NotifyMsg 0 bytes: "}},

	// Captured alive messages that do not add a member: see checkAlive.
	"messages_packet/alive_forwarded_nil_meta_nil_vsn":     {reason: reasonVersions},
	"messages_packet/alive_forwarded_empty_meta_empty_vsn": {reason: reasonVersions},
	"msgpack_encode/bytes_addr_nil":                        {reason: reasonVersions},
	"msgpack_encode/bytes_addr_0":                          {reason: reasonVersions},
	"msgpack_encode/bytes_addr_4":                          {reason: reasonVersions},
	"msgpack_encode/bytes_addr_16":                         {reason: reasonVersions},
	"msgpack_encode/bytes_vsn_nil":                         {reason: reasonVersions},
	"msgpack_encode/bytes_vsn_0":                           {reason: reasonVersions},
	"msgpack_encode/bytes_vsn_3":                           {reason: reasonVersions},
	"msgpack_encode/bytes_vsn_5":                           {reason: reasonVersions},
	"msgpack_encode/bytes_vsn_6_high_values":               {reason: reasonVersions},
	"msgpack_encode/string_name_65536_bytes":               {reason: reasonTooLong},
	"msgpack_encode/bytes_meta_65536":                      {reason: reasonTooLong},
}

// isMsgpackPacket reports whether the vector is a packet that shows how the
// reference decodes msgpack.
func (v *vector) isMsgpackPacket() bool {
	return v.file == "msgpack_decode" && v.Kind == "packet" && v.Name != "alive_truncated_everywhere"
}

// Other msgpack encoders may encode the same values in other formats, or omit
// fields. The node must decode such messages like the reference.
func TestMsgpackDialects(t *testing.T) {
	eachVector(t, (*vector).isMsgpackPacket, func(t *testing.T, v *vector) {
		r := newVectorNode(t, v, "alpha")
		if strings.HasPrefix(v.Name, "suspect_") || strings.HasPrefix(v.Name, "dead_") {
			r.addMember("bravo", net.IP{10, 0, 0, 2}, 1) // the message is about this member
		}
		from := &net.UDPAddr{IP: net.IP{10, 0, 0, 9}, Port: 1234}
		if strings.HasPrefix(v.Name, "indirect_") { // the recorded source address of indirect pings
			from = capturedPeer
		}
		b, _ := v.Bytes()
		r.receivePacket(b, from)
		time.Sleep(r.conf.ProbeTimeout) // after an indirect ping without an ack, the node sends a nack
		var got []string
		for _, line := range r.sent() {
			if kind, _, _ := strings.Cut(line, " "); kind == "ack" {
				got = append(got, line)
			} else if _, to, ok := strings.Cut(line, " to "); ok { // only the destinations of pings and nacks were recorded
				got = append(got, kind+" to "+to)
			}
		}
		slices.Sort(got)
		v.compare(t, append(got, r.otherRows()...), v.recordedReaction(t))
	})
}

// addMember adds a member with the given incarnation.
func (r *vectorNode) addMember(name string, ip net.IP, incarnation uint32) {
	r.addRow(wire.Row{Name: name, Addr: ip, Port: 7946, Incarnation: incarnation, Meta: []byte{}, Vsn: versionBytes(4)})
}

// otherRows returns the member table without the local node.
func (r *vectorNode) otherRows() []string {
	return slices.DeleteFunc(r.table(), func(line string) bool { return line == rowAlpha })
}

// recordedReaction returns the recorded replies to a message, and the recorded
// row of the member that the message is about.
func (v *vector) recordedReaction(t *testing.T) (want []string) {
	t.Helper()
	var recorded struct {
		Decoded map[string]any `json:"decoded_as"` // the fields of the message
		Row     map[string]any `json:"node_table"`
		Ack     json.RawMessage
		Sent    []string
	}
	if err := json.Unmarshal(v.Observed, &recorded); err != nil {
		t.Fatal(err)
	}
	var ack struct {
		To    string
		SeqNo uint32
	}
	if len(recorded.Ack) > 0 && json.Unmarshal(recorded.Ack, &ack) == nil {
		want = append(want, fmt.Sprintf("ack %d nil to %s", ack.SeqNo, ack.To))
	}
	for _, s := range recorded.Sent {
		want = append(want, strings.Replace(s, "nackResp", "nack", 1))
	}
	slices.Sort(want)
	row := recorded.Row
	// For an alive message, only the fields were recorded. The row has the same
	// values.
	if f := recorded.Decoded; f["Addr"] != nil || f["Meta"] != nil || f["Vsn"] != nil {
		row = f
		row["Name"], row["State"] = f["Node"], 0.0 // 0 is StateAlive
	}
	if row != nil {
		want = append(want, formatRecordedRows(t, []map[string]any{row})...)
	}
	return want
}

// isForOlderRelease reports whether the vector is a stream that was sent to a
// node with an older release of hashicorp/memberlist.
func (v *vector) isForOlderRelease() bool {
	return v.file == "legacy" && strings.HasPrefix(v.Direction, "fed")
}

// The streams are pings and push/pulls in several encodings. A node of this
// library must answer all of them.
func TestStreamsOfOlderReleases(t *testing.T) {
	eachVector(t, (*vector).isForOlderRelease, func(t *testing.T, v *vector) {
		// Releases of hashicorp/memberlist up to v0.5.0 reject the msgpack
		// format bin8. They answer all other streams.
		if rejected := strings.HasPrefix(v.Verdict, "rejected"); rejected && !strings.HasSuffix(v.Name, "_bin8_ping") {
			t.Errorf("unexpected verdict %q", v.Verdict)
		}
		want := "ack 5 nil"
		if strings.HasSuffix(v.Name, "_header") {
			want = "push/pull"
		}
		b, _ := v.Bytes()
		r := newVectorNode(t, v, "alpha")
		reply, took := r.openStream(b)
		if got := r.formatReply(reply); got != want || took != 0 {
			t.Errorf("the reply is %q after %v, want %q", got, took, want)
		}
	})
}

// otherTests has the vectors that eachVector does not select for any test, with
// the names of their tests. Most of these tests are in internal/core/wire.
var otherTests = map[string]string{
	"msgpack_decode/alive_truncated_everywhere":     "TestMessagePrefixIsShort",
	"compound/compound_piggyback_257_parts_wraps":   "TestOverflowedCompounds",
	"compound/compound_part_over_65535_wraps":       "TestOverflowedCompounds",
	"crc_compress/compress_packet_long_table_reset": "TestCapturedPackets",
	"msgpack_encode/compress_buf_raw32":             "TestLongCompressedStream",
	"pushpull/response_130_nodes_header":            "TestPushPullHasSignedCount",
}

// A node receives a compressed user message of 60,000 bytes on a stream.
func TestLongCompressedStream(t *testing.T) {
	v := vectorNamed(t, "msgpack_encode", "compress_buf_raw32")
	// The vector is too long to be stored. So its pseudorandom body is
	// generated again, with the constants of Numerical Recipes.
	body, x := make([]byte, 60000), uint32(1)
	for i := range body {
		x = x*1664525 + 1013904223
		body[i] = byte(x >> 24)
	}
	head := wire.UserHeader{UserMsgLen: len(body)}
	b := compressedMessage(t, append(head.Append(nil), body...))
	if sum := sha256.Sum256(b); hex.EncodeToString(sum[:]) != v.SHA256 {
		t.Fatalf("the %d generated bytes differ from the recorded ones", len(b))
	}
	synctest.Test(t, func(t *testing.T) {
		r := newVectorNode(t, &v, "alpha")
		r.openStream(b)
		want := shorten(fmt.Sprintf("NotifyMsg %d bytes: %x", len(body), body))
		if got := r.delegate.take(); len(got) != 1 || got[0] != want {
			t.Errorf("got %q, want %q", got, want)
		}
	})
}

// Each vector must be selected by exactly one of the functions that the tests
// pass to eachVector, or be in otherTests.
func TestEveryVectorHasATest(t *testing.T) {
	total := 0
	known := map[string]bool{}
	for _, file := range vectorFiles {
		names := map[string]bool{}
		for _, v := range loadVectors(t, file) {
			if names[v.Name] {
				t.Errorf("%s occurs twice", v.id())
			}
			names[v.Name] = true
			tests := 0
			for _, isSelected := range []bool{
				file == "reactions", v.isReceivedPacket(), v.isReceivedStream(), v.isJoinReply(), v.isReplayed(), v.isCrash(),
				v.Direction == joinDirection, v.isMsgpackPacket(), v.isForOlderRelease(), otherTests[v.id()] != "",
			} {
				if isSelected {
					tests++
				}
			}
			if tests != 1 {
				t.Errorf("%s is checked by %d tests, want 1", v.id(), tests)
			}
			total++
			known[v.id()] = true
		}
	}
	if total != 853 {
		t.Errorf("%d vectors, want 853", total)
	}
	for id := range intendedDifferences {
		if !known[id] {
			t.Errorf("intendedDifferences contains %s, which is not a vector", id)
		}
	}
}

// crashOutcome is the required reaction to a vector that crashes the reference,
// exhausts its memory, or corrupts its member table.
type crashOutcome struct {
	result string // the reply or the number of sent packets
	maxMiB uint64 // the maximum of the memory that the node allocates, in MiB
}

// crashOutcomes has an entry for each vector for which isCrash returns true.
// Some vectors are harmless. They were recorded for comparison.
var crashOutcomes = map[string]crashOutcome{
	"stream_empty_plaintext_v1":       {"error", 1},
	"stream_empty_plaintext_v0":       {"error", 1},
	"stream_empty_plaintext_label":    {"error", 1},
	"stream_v0_padding_17":            {"error", 1},
	"pushpull_nodes_1048576":          {"no reply", 1},
	"pushpull_nodes_1048576_x20":      {"no reply", 2},
	"pushpull_nodes_1048576_repeated": {"no reply", 2},
	"pushpull_userstate_20971520":     {"no reply", 1},
	"user_len_20971520":               {"no reply", 1},
	"user_len_20971520_x100":          {"no reply", 8},
	"compress_stream_buf_32mib":       {"error", 192}, // the node reads the 32 MiB into a buffer that doubles when it is full
	"pushpull_slots_127_idle":         {"no reply", 2},

	"packet_v0_padding_16":                        {"0 packets", 1},
	"packet_v0_padding_17":                        {"0 packets", 1},
	"packet_v0_padding_255":                       {"0 packets", 1},
	"lzw_bomb_40mib":                              {"0 packets", 1},
	"lzw_bomb_over_limit":                         {"0 packets", 1},
	"lzw_bomb_x2":                                 {"0 packets", 1},
	"lzw_bomb_user":                               {"0 packets", 1},
	"amplify_compound_255_pings":                  {"no more packets than pings", 1}, // the node drops some acks, because its send queue for each destination is short
	"amplify_compress_65025_pings":                {"0 packets", 1},
	"amplify_compress_65025_pings_to_third_party": {"0 packets", 1},
	"amplify_log_65025_lines":                     {"0 packets", 1},
	"amplify_compress_16320_indirect_pings":       {"0 packets", 1},
	"amplify_compound_24_x_65025_pings":           {"0 packets", 1},
	"poison_alive_empty_map_recovery":             {"0 packets", 1},
	"poison_none":                                 {"0 packets", 1},
	"poison_alive_empty_map":                      {"0 packets", 1},
	"poison_alive_no_vsn":                         {"0 packets", 1},
	"poison_alive_vsn_5":                          {"0 packets", 1},
	"poison_alive_future_versions":                {"0 packets", 1},
	"poison_alive_delegate_versions":              {"0 packets", 1},
	"poison_alive_incarnation_0":                  {"0 packets", 1},
}

// isCrash reports whether the vector is tested by TestCrashVectors. These are
// all vectors of crashes.json except a reply to a join, which is tested by
// TestEmptyEncryptedJoinAnswer.
func (v *vector) isCrash() bool { return v.file == "crashes" && v.Direction != joinDirection }

// joinDirection is the Direction of the vector join_answer_empty_plaintext.
const joinDirection = "fed to dialer over a real socket"

// Most of these vectors crash the reference, or do other severe harm to it. A
// node of this library must react as in crashOutcomes and still work
// afterwards.
func TestCrashVectors(t *testing.T) {
	eachVector(t, (*vector).isCrash, func(t *testing.T, v *vector) {
		if v.Name == "lzw_bomb_over_limit" || v.Name == "lzw_bomb_user" { // only hashicorp/memberlist treats them differently
			longtest.Require(t)
		}
		want, ok := crashOutcomes[v.Name]
		if !ok {
			t.Fatal("crashOutcomes has no entry")
		}
		b := v.crashBytes(t)
		r := newVectorNode(t, v, "alpha", func(c *Config) {
			c.Logger, c.LogOutput = nil, new(bytes.Buffer) // the log of the test allocates more memory
		})
		// The first packet causes additional allocations. They must not count.
		r.receivePacket([]byte{byte(wire.TypeUser)}, vectorPeer)
		r.reset()
		var before, after runtime.MemStats
		runtime.ReadMemStats(&before)
		got := r.receiveRepeatedly(v, b)
		runtime.ReadMemStats(&after)
		if got != want.result {
			t.Errorf("%s, want %s", got, want.result)
		}
		if used := after.TotalAlloc - before.TotalAlloc; used > want.maxMiB<<20 {
			t.Errorf("%d KiB allocated, want at most %d MiB", used>>10, want.maxMiB)
		}
		r.wantHealthy()
	})
}

// receiveRepeatedly delivers a vector and returns the reaction. Some streams
// are delivered several times: the name of the vector says how often.
func (r *vectorNode) receiveRepeatedly(v *vector, b []byte) string {
	r.t.Helper()
	if v.Kind == "packet" {
		r.receivePacket(b, &net.UDPAddr{IP: net.IP{10, 0, 0, 66}, Port: 66})
		n := len(r.transport.take())
		if 0 < n && n <= 255 { // the vector that causes packets contains 255 pings
			return "no more packets than pings"
		}
		return fmt.Sprintf("%d packets", n)
	}
	times := 1
	for suffix, n := range map[string]int{"_x20": 20, "_repeated": 20, "_x100": 100, "_127_idle": 127} {
		if strings.HasSuffix(v.Name, suffix) {
			times = n
		}
	}
	oneByOne := strings.HasSuffix(v.Name, "_repeated")
	replies := make(chan []byte, times)
	deliver := func() {
		const halfClose = false
		reply, _ := r.streamWithoutWait(b, halfClose)
		replies <- reply
	}
	for range times {
		if oneByOne {
			deliver()
		} else {
			go deliver()
		}
	}
	time.Sleep(time.Millisecond)
	if strings.HasSuffix(v.Name, "_idle") {
		// A node handles at most 127 push/pulls at the same time. It must
		// refuse another one with an error.
		reply, _ := r.openStream(b)
		if got := r.formatReply(reply); got != "error" {
			r.t.Errorf("reply above the limit of push/pulls: %q, want an error", got)
		}
	}
	reactions := map[string]bool{}
	for range times {
		reactions[r.formatReply(<-replies)] = true
	}
	if len(reactions) != 1 {
		r.t.Errorf("the replies differ: %v", reactions)
	}
	for reaction := range reactions {
		return reaction
	}
	return ""
}

// wantHealthy checks that the node answers a ping, that another node can join,
// and that its own row is unchanged.
func (r *vectorNode) wantHealthy() {
	r.t.Helper()
	r.delegate.take()
	r.reset()
	r.receivePacket(r.encodePacket((&wire.Ping{SeqNo: 7}).Append(nil)), vectorPeer)
	if sent := r.sent(); len(sent) != 1 || sent[0] != "ack 7 nil to "+vectorPeer.String() {
		r.t.Errorf("replies to a ping: %q", sent)
	}
	join := wire.State{Join: true, Rows: []wire.Row{{
		Name: "healthy", Addr: []byte{10, 0, 0, 3}, Port: 7946, Incarnation: 1, Vsn: versionBytes(5),
	}}}
	conf := r.conf
	frame := wire.Frame{Label: conf.Label, Key: primaryKey(conf.Keyring), SealVersion: 1}
	stream, err := wire.AppendLabel(nil, conf.Label)
	if err == nil {
		stream, err = frame.AppendStream(stream, new(wire.Nonce), join.Append(nil))
	}
	if err != nil {
		r.t.Fatal(err)
	}
	if reply, _ := r.openStream(stream); r.formatReply(reply) != "push/pull" {
		r.t.Errorf("reply to a join: %q", r.formatReply(reply))
	}
	if got := strings.Join(r.delegate.take(), ", "); got != "NotifyJoin healthy" {
		r.t.Errorf("got %q", got)
	}
	if table := strings.Join(r.table(), "\n"); !strings.Contains(table, rowAlpha) {
		r.t.Errorf("the row of the local node is missing:\n%s", table)
	}
}

// encodePacket returns a packet with a message, in the form that the node
// accepts: with its label and encrypted with its key.
func (r *vectorNode) encodePacket(msg []byte) []byte {
	r.t.Helper()
	conf := r.conf
	frame := wire.Frame{Label: conf.Label, Key: primaryKey(conf.Keyring), SealVersion: 1}
	packet, err := frame.AppendPacket(nil, new(wire.Nonce), [][]byte{msg})
	if err != nil {
		r.t.Fatal(err)
	}
	return packet
}

// crashBytes returns the bytes of a vector of crashes.json. It generates those
// that are too long to be stored.
func (v *vector) crashBytes(t *testing.T) []byte {
	t.Helper()
	b, complete := v.Bytes()
	if !complete {
		b = v.generate(t)
		if sum := sha256.Sum256(b); hex.EncodeToString(sum[:]) != v.SHA256 {
			t.Fatalf("the %d generated bytes differ from the recorded ones", len(b))
		}
	}
	if v.Name == "compress_stream_buf_32mib" {
		// The vector has only the header of a message of 32 MiB. When it was
		// recorded, 32 MiB of zeros followed the header.
		b = append(b, make([]byte, 32<<20)...)
	}
	return b
}

// generate returns the bytes of a vector that is too long to be stored.
func (v *vector) generate(t *testing.T) []byte {
	t.Helper()
	const maxInflated = 40 << 20 // the reference decompresses at most this many bytes
	const unknownType = 14       // a message type that does not exist
	switch v.Name {
	case "lzw_bomb_40mib":
		return compressedMessage(t, append([]byte{unknownType}, make([]byte, maxInflated-1)...))
	case "lzw_bomb_over_limit":
		return compressedMessage(t, append([]byte{unknownType}, make([]byte, maxInflated)...))
	case "lzw_bomb_x2":
		return compoundOf(compressedMessage(t, append([]byte{unknownType}, make([]byte, maxInflated-1)...)), 2)
	case "lzw_bomb_user":
		return compressedMessage(t, append([]byte{byte(wire.TypeUser)}, make([]byte, maxInflated-1)...))
	case "amplify_compress_65025_pings_to_third_party":
		return compressedMessage(t, compoundOf(compoundOf(vectors.Unhex(v.Innermost), 255), 255))
	case "amplify_compress_16320_indirect_pings":
		return compressedMessage(t, compoundOf(compoundOf(vectors.Unhex(v.Innermost), 255), 64))
	case "amplify_compound_24_x_65025_pings":
		pingWithoutFields := []byte{byte(wire.TypePing), 0x80}
		return compoundOf(compressedMessage(t, compoundOf(compoundOf(pingWithoutFields, 255), 255)), 24)
	}
	t.Fatalf("there is no generator for %s", v.Name)
	return nil
}

// compressedMessage returns a compressed message that contains msg.
func compressedMessage(t testing.TB, msg []byte) []byte {
	t.Helper()
	var buf bytes.Buffer
	w := lzw.NewWriter(&buf, lzw.LSB, 8)
	if _, err := w.Write(msg); err != nil {
		t.Fatal(err)
	}
	if err := w.Close(); err != nil {
		t.Fatal(err)
	}
	return (&wire.Compressed{Buf: buf.Bytes()}).Append(nil)
}

// compoundOf returns a compound message that contains part n times.
func compoundOf(part []byte, n int) []byte {
	b := []byte{byte(wire.TypeCompound), byte(n)}
	for range n { // the lengths of all parts precede the parts
		b = append(b, byte(len(part)>>8), byte(len(part)))
	}
	return append(b, bytes.Repeat(part, n)...)
}

// The reply to a join is an encrypted message of 0 bytes. It crashes the
// reference. Here, Join must return an error.
func TestEmptyEncryptedJoinAnswer(t *testing.T) {
	v := vectorNamed(t, "crashes", "join_answer_empty_plaintext")
	b, _ := v.Bytes()
	synctest.Test(t, func(t *testing.T) {
		r := newVectorNode(t, &v, "alpha")
		r.answerDials(b)
		if n, err := r.m.Join([]string{"10.0.0.2:7946"}); n != 0 || err == nil {
			t.Errorf("joined %d, %v", n, err)
		}
		r.wantHealthy()
	})
}

// isSentUserMessage reports whether the vector is a packet in which the
// reference has sent a user message without encryption. Encrypted packets
// cannot be compared, because they contain random bytes.
func (v *vector) isSentUserMessage() bool {
	return v.Kind == "packet" && v.Direction == "sent" && v.Config.Key == "" && v.HexHead == "" &&
		(v.file == "crc_compress" || v.file == "label") && strings.HasPrefix(v.ReplayResult, "ok: NotifyMsg")
}

// Layers are the label, the checksum and the compression of a packet.

// differentLayers has the vectors that a node of this library intentionally
// sends with other layers than the reference, and the reasons.
var differentLayers = map[string]string{
	"crc_compress/send_to_address_node_named_10_0_0_2": "SendToAddress adds no checksum; the reference adds one if a member has the address as its name",
	"crc_compress/compress_threshold_first_compressed": "short messages are not compressed",
}

// A node sends the same user message as the reference. The packets must be
// identical, unless differentLayers has a reason for a difference.
func TestSentLayersMatchReference(t *testing.T) {
	eachVector(t, (*vector).isSentUserMessage, func(t *testing.T, v *vector) {
		want := vectors.Unhex(v.Hex)
		messages := v.messages(t, want)
		r := newVectorNode(t, v, "alpha")
		to := &Node{Name: "bravo", Addr: net.IP{10, 0, 0, 2}, Port: 7946, PMax: v.Config.PeerPMax}
		var err error
		if v.Config.PeerName != "" {
			r.addMemberWithVersion(v.Config.PeerName, "10.0.0.2:7946", v.Config.PeerPMax)
			err = r.m.SendToAddress(Address{Addr: "10.0.0.2:7946"}, messages[0].Body)
		} else {
			err = r.m.SendBestEffort(to, messages[0].Body)
		}
		if err != nil {
			t.Fatal(err)
		}
		got, reason := r.onlyPacket(), differentLayers[v.id()]
		if wantEqual := reason == ""; bytes.Equal(got, want) != wantEqual {
			t.Errorf("sent\n%x, the reference\n%x (intended difference: %q)", got, want, reason)
		}
		if decoded := r.decodePacket(got); len(decoded) != 1 || !bytes.Equal(decoded[0].Body, messages[0].Body) {
			t.Errorf("the packet %x does not contain the message", got)
		}
	})
}

// Node bravo pings a node of this library. The packet with the ack must be
// identical to that of the reference.
func TestAckLayersMatchReference(t *testing.T) {
	for _, name := range []string{"ack_to_node_named_bravo", "compress_on_short_ack_not_compressed"} {
		v := vectorNamed(t, "crc_compress", name)
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				r := newVectorNode(t, &v, "alpha")
				r.addMemberWithVersion("bravo", "10.0.0.2:7946", 5)
				r.receivePacket((&wire.Ping{SeqNo: 5}).Append(nil), capturedPeer)
				if got, want := r.onlyPacket(), vectors.Unhex(v.Hex); !bytes.Equal(got, want) {
					t.Errorf("sent %x, want %x", got, want)
				}
			})
		})
	}
}
