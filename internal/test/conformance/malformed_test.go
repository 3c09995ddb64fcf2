package conformance

import (
	"bytes"
	"log"
	"maps"
	"slices"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/hashicorp/go-metrics"
	. "github.com/memberlist/memberlist"
	"github.com/memberlist/memberlist/internal/core/wire"
	. "github.com/memberlist/memberlist/internal/testutil/nodetest"
	"github.com/memberlist/memberlist/internal/util/logging"
)

// refusedByReference reports whether hashicorp/memberlist has rejected at least
// a part of the vector. A vector is a recorded packet or stream.
func (v *vector) refusedByReference() bool {
	if strings.HasSuffix(v.Name, "_bin8_ping") { // only old versions reject these pings
		return false
	}
	received := strings.HasPrefix(v.Direction, "fed") && !v.isJoinReply() // not the reply to a Join
	return received && slices.Contains([]string{
		"rejected", "dropped silently", "dropped, logged", "partly accepted",
		"logged, closed", "error reply, logged, closed", "silent, closed",
	}, v.Verdict)
}

// wellFormed are vectors that hashicorp/memberlist rejects or ignores, although
// they are not malformed. This package accepts them, or ignores them because
// they refer to an unknown ping or member.
var wellFormed = []string{
	"label/packet_skip_same_header", "label/packet_skip_other_header", "label/packet_skip_no_own_label_header",
	"label/stream_skip_same_header", "malformed_stream/user_header_missing",
	"msgpack_decode/stream_pushpull_row_dead_vsn_missing",
	"msgpack_decode/alive_truncated_everywhere",                                         // tested by TestMessagePrefixIsShort
	"malformed_packet/type_2_body_empty_map", "malformed_packet/type_11_body_empty_map", // ack and nack of unknown pings
	"malformed_packet/type_3_body_empty_map", "malformed_packet/type_5_body_empty_map", // suspect and dead of unknown members
}

// dropCounts returns the number of dropped packets, streams and messages by
// reason, according to the metrics. One reason is "packet: more than one ping".
func dropCounts(m *Memberlist, sink *metrics.InmemSink) map[string]int {
	Metrics(m).Flush(nil)
	counts := map[string]int{}
	for name, n := range CounterSums(sink) {
		if rest, ok := strings.CutPrefix(name, "memberlist.drop;queue="); ok {
			counts[strings.NewReplacer(";reason=", ": ", "_", " ").Replace(rest)] += n
		}
	}
	return counts
}

// Each packet or stream that hashicorp/memberlist rejects is sent to a node 20
// times. The node must count every drop in the metrics, but may log at most
// three warnings.
func TestMalformedInputIsCounted(t *testing.T) {
	const times = 20
	drops, inputs := map[string]int{}, 0 // drops of all inputs by reason: see dropCounts
	for _, file := range vectorFiles {
		for _, v := range loadVectors(t, file) {
			b, complete := v.Bytes()
			if !v.refusedByReference() || !complete || slices.Contains(wellFormed, v.id()) {
				continue
			}
			inputs++
			t.Run(v.id(), func(t *testing.T) {
				sink, lines := InmemSink(t), new(bytes.Buffer)
				synctest.Test(t, func(t *testing.T) {
					r := newVectorNode(t, &v, "alpha", func(c *Config) { c.Logger = log.New(lines, "", 0) })
					before := dropCounts(r.m, sink)
					for range times {
						if v.Kind == "packet" {
							r.receivePacket(b, vectorPeer)
						} else {
							const halfClose = true // the peer sends nothing after b
							r.stream(b, halfClose)
						}
					}
					counted := 0
					for reason, n := range dropCounts(r.m, sink) {
						counted += n - before[reason]
						drops[reason] += n
					}
					if counted < times {
						t.Errorf("%d of %d inputs were counted as dropped", counted, times)
					}
					logging.Flush(Log(r.m), nil)
				})
				if n := strings.Count(lines.String(), "[WARN]"); n > 3 {
					t.Errorf("%d warnings about %d inputs:\n%s", n, times, lines)
				}
			})
		}
	}
	// A reason begins with the invalid layer of the packet or stream. For
	// example, "seal" is the encryption. The vectors must contain an error in
	// each layer.
	for _, layer := range []string{"label", "seal", "checksum", "compression", "compound", "message", "stream", "policy"} {
		if !slices.ContainsFunc(slices.Collect(maps.Keys(drops)), func(reason string) bool { return strings.HasPrefix(reason, layer+": ") }) {
			t.Errorf("no vector was dropped by the layer %q", layer)
		}
	}
	t.Logf("%d inputs, %d times each, %d reasons", inputs, times, len(drops))
	for _, reason := range slices.Sorted(maps.Keys(drops)) {
		t.Logf("%6d  %s", drops[reason], reason)
	}
}

// A packet contains many pings. The node must answer only the first ping, and
// relay only the first indirect ping. Otherwise one packet would cause many.
func TestOnePingPerPacketIsAnswered(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newVectorNode(t, &vector{}, "alpha")
		ping := (&wire.Ping{SeqNo: 7, Node: "alpha"}).Append(nil)
		request := (&wire.IndirectPing{SeqNo: 9, Target: []byte{10, 0, 0, 3}, Port: 1, Node: "other"}).Append(nil)
		parts := append(slices.Repeat([][]byte{ping}, 20), request, request)
		packet, err := new(wire.Frame).AppendPacket(nil, nil, parts)
		if err != nil {
			t.Fatal(err)
		}
		r.receivePacket(packet, vectorPeer)
		want := []string{"ack 7 nil to " + vectorPeer.String(), `ping "other" to 10.0.0.3:1`}
		if sent := r.sent(); !slices.Equal(sent, want) {
			t.Errorf("sent %q, want %q", sent, want)
		}
	})
}

// Old messages about a member are sent again, in their original order and in
// reverse. They must not change what is known about the member.
func TestReplayedPacketChangesNothing(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newVectorNode(t, &vector{}, "alpha")
		alive := func(incarnation uint32, meta string) []byte {
			return (&wire.Alive{Incarnation: incarnation, Node: "bravo", Addr: []byte{10, 0, 0, 2}, Port: 7946, Meta: []byte(meta), Vsn: versionBytes(5)}).Append(nil)
		}
		suspect := func(incarnation uint32) []byte {
			return (&wire.Suspect{Incarnation: incarnation, Node: "bravo", From: "x"}).Append(nil)
		}
		dead := func(incarnation uint32, from string) []byte {
			return (&wire.Dead{Incarnation: incarnation, Node: "bravo", From: from}).Append(nil)
		}
		history := [][]byte{
			alive(1, "first"), suspect(1), alive(2, "first"), alive(3, "second"), dead(3, "x"),
			alive(4, "second"), suspect(4), dead(4, "bravo"), alive(5, "third"),
		}
		for _, msg := range history {
			r.receivePacket(msg, vectorPeer)
		}
		before := r.table()
		if len(before) != 2 || !strings.Contains(before[1], `"bravo"@5`) {
			t.Fatalf("not all messages were applied: %q", before)
		}
		old := history[:len(history)-1]
		reversed := slices.Clone(old)
		slices.Reverse(reversed)
		for _, msg := range slices.Concat(old, reversed) {
			r.receivePacket(msg, vectorPeer)
		}
		if after := r.table(); !slices.Equal(after, before) {
			t.Errorf("the member table has changed from\n%q\nto\n%q", before, after)
		}
	})
}

// A node must drop messages with an incarnation that no refutation could exceed.
func TestFarIncarnationIsIgnored(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		sink := InmemSink(t)
		r := newVectorNode(t, &vector{}, "alpha")
		r.addMember("bravo", []byte{10, 0, 0, 2}, 5)
		before, sent := r.table(), 0
		for _, name := range []string{"alpha", "bravo"} {
			for _, far := range []uint32{1<<31 + 2, 1<<32 - 2, 1<<32 - 1} {
				for _, msg := range [][]byte{
					(&wire.Alive{Incarnation: far, Node: name, Addr: []byte{10, 0, 0, 2}, Port: 7946, Meta: []byte("forged"), Vsn: versionBytes(5)}).Append(nil),
					(&wire.Suspect{Incarnation: far, Node: name, From: "x"}).Append(nil),
					(&wire.Dead{Incarnation: far, Node: name, From: "x"}).Append(nil),
				} {
					r.receivePacket(msg, vectorPeer)
					sent++
				}
			}
		}
		if after := r.table(); !slices.Equal(after, before) {
			t.Errorf("the member table has changed from\n%q\nto\n%q", before, after)
		}
		counted := 0
		for reason, n := range dropCounts(r.m, sink) {
			if strings.Contains(reason, "incarnation") {
				counted += n
			}
		}
		if counted != sent {
			t.Errorf("%d messages were counted as dropped, want %d", counted, sent)
		}
	})
}
