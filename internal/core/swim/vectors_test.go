package swim

import (
	"encoding/hex"
	"encoding/json"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"github.com/memberlist/memberlist/internal/core/wire"
	"github.com/memberlist/memberlist/internal/testutil/vectors"
)

// A vector is a message together with the recorded reaction of the reference
// (hashicorp/memberlist). This package must react in the same way.

// improvements contains the vectors for which our reaction intentionally
// differs from that of the reference, with the reasons.
//
// The versions of a member are six bytes (Vsn): the minimum, maximum and
// current version of the protocol, and then those of the application's
// protocol.
var improvements = map[string]string{
	"alive_vsn_nil":                                   "versions of fewer than six bytes are invalid",
	"alive_vsn_0":                                     "versions of fewer than six bytes are invalid",
	"alive_vsn_2":                                     "versions of fewer than six bytes are invalid",
	"alive_vsn_3":                                     "versions of fewer than six bytes are invalid",
	"alive_vsn_5":                                     "versions of fewer than six bytes are invalid",
	"alive_vsn_shorter_update":                        "versions of fewer than six bytes are invalid",
	"alive_empty_map":                                 "versions of fewer than six bytes are invalid",
	"alive_vsn_7":                                     "bytes after the sixth are not broadcast",
	"alive_vsn_pcur_outside":                          "a current version outside of the supported range is invalid",
	"alive_vsn_future":                                "a minimum above all versions that this release supports is invalid",
	"alive_vsn_dmin_gt_dmax":                          "a minimum above the maximum is invalid",
	"alive_addr_nil":                                  "a member without an address cannot be reached",
	"alive_conflict_4_vs_16_bytes":                    "an IPv4 address equals its IPv4-mapped IPv6 form",
	"alive_after_higher_dead_evidence":                "the incarnation of a later dead message about a dead member is stored",
	"alive_same_incarnation":                          "if two claims with the same incarnation differ, the member is sent its state in our table",
	"alive_dead_node_same_incarnation":                "a dead member is sent a dead message when a claim that it is alive arrives",
	"alive_conflict_port":                             "the holder of a name is pinged before a conflict is reported",
	"alive_dead_node_other_address":                   "the holder of a name is pinged before a conflict is reported",
	"alive_left_node_other_address_lower_incarnation": "the new process is told the former incarnation, so that a repeated leave message has no effect on it",
	"suspect_confirmation_higher_incarnation_5_nodes": "a member that has refuted and is accused again gets the full time",
	"dead_of_left":                                    "the incarnation of a later dead message about a left member is stored",
	"pushpull_dead_row_vsn_zero":                      "dead members are not part of the version check",
	"self_alive_other_port":                           "a process with the name of this node is pinged before a conflict is reported",
	"dead_max_incarnation":                            "a claim whose incarnation is too far ahead is refused",
	"self_suspect_2pow32_minus_2":                     "a claim whose incarnation is too far ahead is refused",
	"self_suspect_max_wraps":                          "a claim whose incarnation is too far ahead is refused",
	"self_dead_max_wraps":                             "a claim whose incarnation is too far ahead is refused",
	"self_alive_max_wraps":                            "a claim whose incarnation is too far ahead is refused",
	"self_suspect_max_twice":                          "a claim whose incarnation is too far ahead is refused",
}

// notApplicable are vectors that do not concern this package.
var notApplicable = map[string]string{
	"alive_delegate_vsn_nil":            "the caller of this package calls the AliveDelegate",
	"alive_delegate_vsn_5":              "the caller of this package calls the AliveDelegate",
	"pushpull_user_state_join":          "the caller of this package handles the application state",
	"pushpull_user_state_empty":         "the caller of this package handles the application state",
	"pushpull_merge_delegate_join_true": "the caller of this package calls the MergeDelegate",
}

// reaction is the recorded reaction of the reference to a message.
type reaction struct {
	Sent []struct {
		Msg    string
		To     string
		Fields map[string]any
	}
	Events []string
	Table  []map[string]any `json:"node_table_after"`
}

func TestReferenceVectors(t *testing.T) {
	all, err := vectors.Read("../../../testdata/vectors/reactions.json")
	if err != nil {
		t.Fatal(err)
	}
	seen := map[string]bool{}
	for _, v := range all {
		seen[v.Name] = true
		if notApplicable[v.Name] != "" {
			continue
		}
		t.Run(v.Name, func(t *testing.T) {
			var recorded reaction
			if err := json.Unmarshal(v.Observed, &recorded); err != nil {
				t.Fatal(err)
			}
			got, want := ourReaction(t, &v), recorded.String()
			switch why := improvements[v.Name]; {
			case why == "" && got != want:
				t.Errorf("we react with\n%s\nthe reference with\n%s", got, want)
			case why != "" && got == want:
				t.Errorf("the reaction is that of the reference, although %s", why)
			}
		})
	}
	for name := range improvements {
		if !seen[name] {
			t.Errorf("no vector %s", name)
		}
	}
}

// String formats the reaction.
func (r *reaction) String() string {
	var lines []string
	for _, row := range r.Table {
		lines = append(lines, fmt.Sprintf("row %v %v %v@%v state %v meta %v vsn %v",
			recordedText(row["Name"]), recordedText(row["Addr"]), row["Port"], row["Incarnation"], row["State"], recordedText(row["Meta"]), recordedText(row["Vsn"])))
	}
	for _, s := range r.Sent {
		f := s.Fields
		switch s.Msg {
		case "alive":
			lines = append(lines, fmt.Sprintf("alive %v@%v at %v %v meta %v vsn %v", recordedText(f["Node"]), f["Incarnation"], recordedText(f["Addr"]), f["Port"], recordedText(f["Meta"]), recordedText(f["Vsn"])))
		case "ackResp":
			lines = append(lines, fmt.Sprintf("ack %v to %s", f["SeqNo"], s.To))
		default:
			lines = append(lines, fmt.Sprintf("%s %v@%v from %v", s.Msg, recordedText(f["Node"]), f["Incarnation"], recordedText(f["From"])))
		}
	}
	for _, e := range r.Events {
		// The recording shortens the long name "nnnn…", so its events are
		// omitted.
		if verb, rest, _ := strings.Cut(e, " "); !strings.HasPrefix(rest, "nnnn") && strings.HasPrefix(verb, "Notify") && verb != "NotifyMerge" {
			name, _, _ := strings.Cut(rest, " ")
			lines = append(lines, verb+" "+name)
		}
	}
	slices.Sort(lines)
	return strings.Join(lines, "\n")
}

// recordedText formats a recorded value. Bytes are recorded as text that starts
// with "hex:". A byte that is repeated many times is recorded once, with the
// number of repetitions.
func recordedText(x any) string {
	switch x := x.(type) {
	case nil:
		return "hex:"
	case string:
		return x
	case map[string]any:
		b, _ := hex.DecodeString(x["repeat_hex"].(string))
		return fmt.Sprintf("%d times %x", int(x["count"].(float64)), b)
	}
	return fmt.Sprint(x)
}

// bytesText formats bytes in the same way as recordedText. If there are more
// than 100 bytes, all of them are expected to be equal.
func bytesText(b []byte) string {
	if len(b) > 100 {
		return fmt.Sprintf("%d times %x", len(b), b[:1])
	}
	return fmt.Sprintf("hex:%x", b)
}

// nameText returns a name. If it has more than 100 bytes, it is formatted like
// other bytes.
func nameText(s string) string {
	if len(s) > 100 {
		return bytesText([]byte(s))
	}
	return s
}

// ourReaction gives the vector's message to a machine and formats the reaction.
func ourReaction(t *testing.T, v *vectors.Vector) string {
	p := defaultParams()
	p.Name, p.PortFixed = "alpha", v.Config.ProtocolVersion == 1
	m := New(p, rand.New(rand.NewPCG(1, 2)))
	versions := ourVersions
	versions.PCur = v.Config.ProtocolVersion
	m.Start(noon, Identity{Addr: addrOf(1), Meta: []byte("me"), Versions: versions})
	var out Output
	for _, setup := range v.Setup {
		feed(t, m, vectors.Unhex(setup))
	}
	m.Take(&out) // the reactions to the setup are ignored
	message, _ := v.Bytes()
	feed(t, m, message)
	m.Take(&out)
	var lines []string
	for _, r := range m.Rows(nil) {
		lines = append(lines, fmt.Sprintf("row %s %s %d@%d state %d meta %s vsn %s",
			nameText(r.Name), bytesText(r.Addr), r.Port, r.Incarnation, r.State, bytesText(r.Meta), bytesText(r.Vsn)))
	}
	for _, b := range out.Queued {
		if len(b.Body) < 1400 { // the reference did not send longer ones, because they do not fit into a packet
			lines = append(lines, broadcastText(t, b.Body))
		}
	}
	for _, p := range out.Packets {
		if wire.Type(p.Body[0]) != wire.TypeAck {
			lines = append(lines, fmt.Sprintf("%s to %v", broadcastText(t, p.Body), p.To.Addr))
			continue
		}
		var a wire.Ack
		if err := a.Decode(p.Body[1:]); err != nil {
			t.Errorf("sent %x: %v", p.Body, err)
		}
		lines = append(lines, fmt.Sprintf("ack %d to %v", a.SeqNo, p.To.Addr))
	}
	verbs := map[EventKind]string{Joined: "NotifyJoin", Updated: "NotifyUpdate", Departed: "NotifyLeave", Conflict: "NotifyConflict"}
	for _, e := range out.Events {
		if verb := verbs[e.Kind]; verb != "" && len(e.Member.Name) < 100 {
			lines = append(lines, verb+" "+e.Member.Name)
		}
	}
	slices.Sort(lines)
	return strings.Join(lines, "\n")
}

// broadcastText formats an alive, suspect or dead message.
func broadcastText(t *testing.T, msg []byte) string {
	if wire.Type(msg[0]) != wire.TypeAlive {
		return messageText(t, msg)
	}
	var a wire.Alive
	if err := a.Decode(msg[1:]); err != nil {
		t.Fatal(err)
	}
	return fmt.Sprintf("alive %s@%d at %s %d meta %s vsn %s", a.Node, a.Incarnation, bytesText(a.Addr), a.Port, bytesText(a.Meta), bytesText(a.Vsn))
}

// feed decodes a message and passes it to the machine, like the caller of this
// package does.
func feed(t *testing.T, m *Machine, b []byte) {
	t.Helper()
	var err error
	switch body := b[1:]; wire.Type(b[0]) {
	case wire.TypeAlive:
		var x wire.Alive
		err = x.Decode(body)
		m.Alive(noon, &x)
	case wire.TypeSuspect:
		var x wire.Suspect
		err = x.Decode(body)
		m.Suspect(noon, &x)
	case wire.TypeDead:
		var x wire.Dead
		err = x.Decode(body)
		m.Dead(noon, &x)
	case wire.TypePing:
		var x wire.Ping
		err = x.Decode(body)
		m.Ping(noon, Arrival{Addr: addrOf(9)}, &x, nil) // addrOf(9) is the sender in the recording
	case wire.TypeAck:
		var x wire.Ack
		err = x.Decode(body)
		m.Ack(noon, &x)
	case wire.TypeNack:
		var x wire.Nack
		err = x.Decode(body)
		m.Nack(noon, &x)
	case wire.TypePushPull:
		var h wire.PushPullHeader
		body, err = h.DecodeNext(body)
		rows := make([]wire.Row, h.Nodes)
		for i := range rows {
			if err == nil {
				body, err = rows[i].DecodeNext(body)
			}
		}
		if rows, _, err := m.Check(rows, addrOf(2)); err == nil {
			m.Merge(noon, rows)
		}
	default:
		t.Fatalf("message %x", b)
	}
	if err != nil {
		t.Fatal(err)
	}
}
