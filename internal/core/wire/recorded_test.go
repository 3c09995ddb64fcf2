package wire

import (
	"bytes"
	"encoding/hex"
	"encoding/json"
	"os"
	"reflect"
	"testing"
)

// recordedExtensions are the messages in testdata whose fields are not in the
// vectors of hashicorp/memberlist. The last release sends the same bytes. The
// kinds of push/pulls have tests of their own.
var recordedExtensions = map[string]message{
	"ping that offers a watch":   &Ping{SeqNo: 1, Node: "a", SourceAddr: []byte{10, 0, 0, 2}, SourcePort: 7946, SourceNode: "b", Watch: true},
	"stream ping of a watch":     &Ping{SeqNo: 2, Node: "a", Watch: true},
	"ack that accepts a watch":   &Ack{SeqNo: 1, Watch: true},
	"ack with coordinate":        &Ack{SeqNo: 3, Coordinate: []byte{1, 2, 3, 4, 5, 6, 7, 8, 9, 10, 11, 12, 13}},
	"dead message after a crash": &Dead{Incarnation: 4, Node: "a", From: "b", Crashed: true},
	"alive message with zone":    &Alive{Incarnation: 5, Node: "a", Addr: []byte{10, 0, 0, 1}, Port: 7946, Meta: []byte("m"), Vsn: usualVersions, Via: []byte{10, 0, 0, 2, 31, 10}, Zone: "z"},

	"suspect message after an exit": &Suspect{Incarnation: 6, Node: "a", From: "b", Ended: true},
	"dead message for a lost host":  &Dead{Incarnation: 7, Node: "a", From: "b", Silent: true},
	"goodbye in a packet":           &Ping{SeqNo: GoodbyeSeq, Node: "a", SourceAddr: []byte{10, 0, 0, 2}, SourcePort: 7946, SourceNode: "b", Watch: true},
}

// readRecorded returns the messages in testdata by name, in hexadecimal.
func readRecorded(t *testing.T) (recorded map[string]string) {
	content, err := os.ReadFile("testdata/messages-ee44d52f.json")
	if err != nil {
		t.Fatal(err)
	}
	if err := json.Unmarshal(content, &recorded); err != nil {
		t.Fatal(err)
	}
	return recorded
}

func TestRecordedExtensions(t *testing.T) {
	recorded := readRecorded(t)
	for name, want := range recordedExtensions {
		encoded := want.Append(nil)
		if got := hex.EncodeToString(encoded); got != recorded[name] {
			t.Errorf("%s is encoded as %s, want %s", name, got, recorded[name])
		}
		got := reflect.New(reflect.TypeOf(want).Elem()).Interface().(message)
		if !decodesAll(got, encoded[1:]) || !reflect.DeepEqual(got, want) {
			t.Errorf("%s is decoded as %+v, want %+v", name, got, want)
		}
	}
}

// recordedPushPull decodes a recorded push/pull, and checks that it is encoded
// as it was recorded.
func recordedPushPull(t *testing.T, name string) *State {
	recorded, err := hex.DecodeString(readRecorded(t)[name])
	if err != nil {
		t.Fatal(err)
	}
	s := NewStreamReader(bytes.NewReader(recorded), func(int) error { return nil })
	if typ, _, err := s.Next(StreamFrame{}); typ != TypePushPull || err != nil {
		t.Fatalf("the type is %v, %v", typ, err)
	}
	got, err := s.PushPull()
	if err != nil {
		t.Fatal(err)
	}
	if encoded := got.Append(nil); !bytes.Equal(encoded, recorded) {
		t.Errorf("it is encoded as %x, want %x", encoded, recorded)
	}
	return got
}

// A handover is a push/pull request with both
// FeatureMembersOnly and the application's state.
func TestRecordedHandover(t *testing.T) {
	got := recordedPushPull(t, "handover")
	if got.Join || got.Features != FeatureSnappy|FeatureAck|FeatureMembersOnly || len(got.Rows) != 2 || string(got.User) != "the state of n0" {
		t.Errorf("it is decoded as %+v", got)
	}
}

// A pull is an empty push/pull request with FeaturePull.
func TestRecordedPull(t *testing.T) {
	got := recordedPushPull(t, "pull")
	if got.Join || got.Features != FeatureSnappy|FeatureAck|FeaturePull || len(got.Rows) != 0 || len(got.User) != 0 {
		t.Errorf("it is decoded as %+v", got)
	}
}

// A question asks whether a node has the application's state. Its answer says so,
// and a join does too.
func TestRecordedQuestion(t *testing.T) {
	const short = FeatureSnappy | FeatureAck | FeatureMembersOnly
	for name, want := range map[string]PushPullHeader{
		"question":           {Features: short | FeatureNoState},
		"answer: lacks":      {Nodes: 1, Features: short | FeatureNoState},
		"answer: expects":    {Nodes: 1, Features: short | FeatureNoState | FeatureExpectsState},
		"answer: holds":      {Nodes: 1, Features: short},
		"answer: founded":    {Nodes: 1, Features: short, Founded: 2001},
		"join of a new node": {Nodes: 1, Join: true, Features: FeatureSnappy | FeatureAck | FeatureNoState | FeatureExpectsState},
	} {
		s := recordedPushPull(t, name)
		got := PushPullHeader{Nodes: len(s.Rows), UserStateLen: len(s.User), Join: s.Join, Features: s.Features, Founded: s.Founded}
		if got != want {
			t.Errorf("%s is decoded as %+v, want %+v", name, got, want)
		}
	}
}
