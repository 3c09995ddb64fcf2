package wire

import (
	"reflect"
	"testing"

	"github.com/hashicorp/go-msgpack/v2/codec"
)

// dropExtensions clears the fields that hashicorp/memberlist does not know.
func dropExtensions(m message) {
	switch m := m.(type) {
	case *Alive:
		m.Via, m.Zone = nil, ""
	case *Row:
		m.Zone = ""
	case *Ack:
		m.Coordinate, m.Watch, m.AcksMessages = nil, false, false
	case *Ping:
		m.Watch, m.AcksMessages, m.OffersBundles = false, false, false
	case *Dead:
		m.Crashed, m.Silent = false, false
	case *Suspect:
		m.Ended = false
	}
}

// decodesAll decodes b into m, and reports whether b is exactly one message.
func decodesAll(m message, b []byte) bool {
	rest, err := m.DecodeNext(b)
	return err == nil && len(rest) == 0
}

// hashicorp/memberlist decodes messages with go-msgpack, and so do earlier
// versions of this library if a message has unknown fields.
func TestOthersSkipExtensions(t *testing.T) {
	addr := []byte{10, 0, 0, 2}
	for _, c := range []struct {
		m    message
		head int
	}{
		{&Alive{Incarnation: 1, Node: "a", Addr: addr, Port: 1, Vsn: usualVersions, Zone: "z"}, 1},
		{&Alive{Incarnation: 1, Node: "a", Addr: addr, Port: 1, Vsn: usualVersions, Via: []byte{1}, Zone: "z"}, 1},
		{&Row{Name: "a", Addr: addr, Port: 1, Incarnation: 1, Vsn: usualVersions, Zone: "z"}, 0},
		{&Ack{SeqNo: 1, Coordinate: []byte{1, 2}}, 1},
		{&Ack{SeqNo: 1, Coordinate: []byte{1, 2}, Payload: []byte{3}}, 1},
		{&Ack{SeqNo: 1, Watch: true}, 1},
		{&Ack{SeqNo: 1, Coordinate: []byte{1, 2}, Payload: []byte{3}, Watch: true}, 1},
		{&Ping{SeqNo: 1, Node: "a", Watch: true}, 1},
		{&Ping{SeqNo: 1, Node: "a", SourceAddr: addr, SourcePort: 1, SourceNode: "b", Watch: true}, 1},
		{&Ping{SeqNo: 1, SourceAddr: addr, SourcePort: 1, SourceNode: "b", AcksMessages: true}, 1},
		{&Ack{SeqNo: 1, AcksMessages: true}, 1},
		{&Ping{Node: "a", SourceNode: "b", OffersBundles: true}, 1},
		{&Dead{Incarnation: 1, Node: "a", From: "b", Crashed: true}, 1},
		{&Dead{Incarnation: 1, Node: "a", From: "b", Silent: true}, 1},
		{&Suspect{Incarnation: 1, Node: "a", From: "b", Ended: true}, 1},
	} {
		body, kind := c.m.Append(nil)[c.head:], reflect.TypeOf(c.m).Elem()
		ours, theirs := reflect.New(kind).Interface().(message), reflect.New(kind).Interface()
		if !decodesAll(ours, body) || !reflect.DeepEqual(ours, c.m) {
			t.Errorf("decoded %+v, want %+v", ours, c.m)
		}
		dropExtensions(c.m)
		if err := codec.NewDecoderBytes(body, referenceHandle).Decode(theirs); err != nil || !reflect.DeepEqual(theirs, c.m) {
			t.Errorf("go-msgpack decodes %+v, %v, want %+v", theirs, err, c.m)
		}
	}
}
