package wire

import (
	"bytes"
	"encoding/binary"
	"encoding/json"
	"errors"
	"fmt"
	"reflect"
	"strconv"
	"strings"
	"testing"

	"github.com/memberlist/memberlist/internal/testutil/vectors"
)

// vector is an entry of testdata/vectors.
type vector struct{ vectors.Vector }

// loadVectors returns the vectors in a file of testdata/vectors.
func loadVectors(t testing.TB, file string) (all []vector) {
	t.Helper()
	list, err := vectors.Read("../../../testdata/vectors/" + file + ".json")
	if err != nil {
		t.Fatal(err)
	}
	for _, v := range list {
		all = append(all, vector{v})
	}
	return all
}

// vectorMessage is the decoded form of a message. The fields that are used
// depend on the type of the message.
type vectorMessage struct {
	Msg    string // name of the type
	Type   Type
	Fields map[string]any
	Layers []json.RawMessage

	// User messages, and push/pull messages on a stream.
	Body      any              // of a user message
	Header    map[string]any   // on a stream
	Nodes     []map[string]any // rows of a push/pull message
	NodesNote string           `json:"nodes_note"` // set if Nodes is incomplete
	UserState any              `json:"user_state"`

	// Compound messages.
	Lengths []int
	Parts   []vectorMessage
}

// decoded returns the vector's decoded form. It returns false if the vector has
// none, or if its outermost layer is not a message but, for example,
// encryption.
func (v *vector) decoded(t testing.TB) (m vectorMessage, ok bool) {
	t.Helper()
	if v.Decoded == nil {
		return m, false
	}
	if err := json.Unmarshal(v.Decoded, &m); err != nil {
		t.Fatalf("%s: %v", v.Name, err)
	}
	return m, m.Msg != ""
}

// vectorBytes returns the bytes of a JSON value in the decoded form of a
// vector. The value is "hex:…", a repeated byte string, text or null.
func vectorBytes(t testing.TB, v any) []byte {
	t.Helper()
	switch v := v.(type) {
	case nil:
		return nil
	case string:
		if s, ok := bytes.CutPrefix([]byte(v), []byte("hex:")); ok {
			return vectors.Unhex(string(s))
		}
		var count int
		var repeated string
		if n, _ := fmt.Sscanf(v, "%d x %s", &count, &repeated); n == 2 {
			return bytes.Repeat(vectors.Unhex(repeated), count)
		}
		return []byte(v)
	case map[string]any:
		return bytes.Repeat(vectors.Unhex(v["repeat_hex"].(string)), int(v["count"].(float64)))
	default:
		t.Fatalf("cannot read %v as bytes", v)
		return nil
	}
}

// skipTooWide skips the test of a vector on 32-bit systems if the vector
// contains numbers that overflow an int. Decoding has other results there.
func skipTooWide(t *testing.T, name string) {
	t.Helper()
	if strconv.IntSize == 32 && strings.HasSuffix(name, "_int64") {
		t.Skip("an int has 32 bits")
	}
}

// newMessage returns an empty message of a type, or nil if messages of this
// type have no msgpack body.
func newMessage(typ Type) message {
	switch typ {
	case TypePing:
		return new(Ping)
	case TypeIndirectPing:
		return new(IndirectPing)
	case TypeAck:
		return new(Ack)
	case TypeNack:
		return new(Nack)
	case TypeSuspect:
		return new(Suspect)
	case TypeAlive:
		return new(Alive)
	case TypeDead:
		return new(Dead)
	case TypePushPull:
		return new(PushPullHeader)
	case TypeUser:
		return new(UserHeader)
	case TypeCompressed:
		return new(Compressed)
	case TypeError:
		return new(ErrorReply)
	default:
		return nil
	}
}

// wantFields compares a message with the fields of a vector. All other fields
// must be zero.
func wantFields(t *testing.T, m message, want map[string]any) {
	t.Helper()
	v := reflect.ValueOf(m).Elem()
	for name := range want {
		if !v.FieldByName(name).IsValid() {
			t.Errorf("field %s does not exist", name)
		}
	}
	for i := range v.NumField() {
		name, got := v.Type().Field(i).Name, v.Field(i)
		w, ok := want[name]
		if !ok {
			if !got.IsZero() {
				t.Errorf("field %s: %v, want the zero value", name, got)
			}
			continue
		}
		switch got.Kind() {
		case reflect.Slice:
			wb := vectorBytes(t, w)
			if !bytes.Equal(got.Bytes(), wb) || got.IsNil() != (wb == nil) {
				t.Errorf("field %s: %x (nil: %t), want %x (nil: %t)", name, got.Bytes(), got.IsNil(), wb, wb == nil)
			}
		case reflect.String:
			if got.String() != string(vectorBytes(t, w)) {
				t.Errorf("field %s: %q, want %v", name, got, w)
			}
		case reflect.Bool:
			if got.Bool() != w.(bool) {
				t.Errorf("field %s: %t", name, got.Bool())
			}
		case reflect.Int:
			if float64(got.Int()) != w.(float64) {
				t.Errorf("field %s: %d, want %v", name, got.Int(), w)
			}
		default:
			if float64(got.Uint()) != w.(float64) {
				t.Errorf("field %s: %d, want %v", name, got.Uint(), w)
			}
		}
	}
}

// wantMessage decodes b and compares the message with the decoded form of a
// vector. It then encodes the message again and returns the result. kind is
// "packet" or "stream".
func wantMessage(t *testing.T, kind string, b []byte, want *vectorMessage) (encoded []byte) {
	t.Helper()
	if Type(b[0]) != want.Type {
		t.Fatalf("type %s, want %s", Type(b[0]), want.Type)
	}
	switch {
	case want.Type == TypeCompound:
		return wantParts(t, b, want)
	case want.Type == TypeUser && kind == "packet": // no header
		if !bytes.Equal(b[1:], vectorBytes(t, want.Body)) {
			t.Errorf("body %x, want %v", b[1:], want.Body)
		}
		return b
	}
	m := newMessage(want.Type)
	rest, err := m.DecodeNext(b[1:])
	if err != nil {
		t.Fatal(err)
	}
	encoded = m.Append(nil)
	if want.Header == nil {
		wantFields(t, m, want.Fields)
		return append(encoded, rest...)
	}
	wantFields(t, m, want.Header)
	wantRest := want.Body // the bytes after the header and the rows
	if want.Type == TypePushPull {
		wantRest = want.UserState
		for _, fields := range want.Nodes {
			var r Row
			if rest, err = r.DecodeNext(rest); err != nil {
				t.Fatal(err)
			}
			wantFields(t, &r, fields)
			encoded = r.Append(encoded)
		}
	}
	if !bytes.Equal(rest, vectorBytes(t, wantRest)) {
		t.Errorf("after the header: %d bytes %.40x, want %v", len(rest), rest, wantRest)
	}
	return append(encoded, rest...)
}

// wantParts is wantMessage for a compound message.
func wantParts(t *testing.T, b []byte, want *vectorMessage) (encoded []byte) {
	t.Helper()
	n := int(b[1]) // number of parts
	at := 2 + 2*n  // the first part begins after the type, n and n lengths of two bytes
	encoded = append(encoded, b[:at]...)
	for i := range want.Parts {
		size := int(binary.BigEndian.Uint16(b[2+2*i:]))
		encoded = append(encoded, wantMessage(t, "packet", b[at:at+size], &want.Parts[i])...)
		at += size
	}
	return encoded
}

// TestMessageVectors decodes the messages in the vectors and encodes them
// again. The result must be the original bytes.
func TestMessageVectors(t *testing.T) {
	checked := 0
	for _, file := range []string{
		"messages_packet", "messages_stream", "msgpack_encode", "pushpull",
		"compound", "legacy", "sockets", "crc_compress", "encryption", "label",
	} {
		for _, v := range loadVectors(t, file) {
			want, ok := v.decoded(t)
			b, complete := v.Bytes()
			if !ok || !complete || want.NodesNote != "" || want.Type == TypeCompound && want.Parts == nil {
				continue // the bytes or the decoded form are incomplete
			}
			checked++
			t.Run(file+"/"+v.Name, func(t *testing.T) {
				encoded := wantMessage(t, v.Kind, b, &want)
				// go-msgpack before v2 encodes the integers in headers in
				// another format.
				oldInts := v.Config.Codec != "" && !strings.HasPrefix(v.Config.Codec, "go-msgpack/v2") && want.Header != nil
				if !oldInts && !bytes.Equal(encoded, b) {
					t.Errorf("encoded\n%x, want\n%x", encoded, b)
				}
			})
		}
	}
	if checked < 190 { // fails if vectors are skipped by mistake
		t.Errorf("only %d vectors were checked", checked)
	}
}

// observed is how a node with hashicorp/memberlist has reacted to the bytes of
// a vector.
type observed struct {
	Log       []string
	DecodedAs map[string]any `json:"decoded_as"`
	NodeTable map[string]any `json:"node_table"`
	Ack       any
}

// refused reports whether the node could not decode a message.
// hashicorp/memberlist reports this only in its log.
func (o *observed) refused() bool {
	for _, line := range o.Log {
		if strings.Contains(line, "Failed to decode") {
			return true
		}
	}
	return false
}

// TestRefusedBodiesMatchReference decodes crafted packets. Decoding must fail
// for exactly those packets that hashicorp/memberlist could not decode.
func TestRefusedBodiesMatchReference(t *testing.T) {
	checked := 0
	for _, file := range []string{"msgpack_decode", "malformed_packet", "reactions", "crashes", "sockets", "legacy"} {
		for _, v := range loadVectors(t, file) {
			b, complete := v.Bytes()
			if v.Kind != "packet" || v.Config.Key != "" || v.Decoded != nil || !complete || len(b) == 0 {
				continue // vectors with a decoded form are in TestMessageVectors
			}
			if typ := Type(b[0]); typ > TypeDead && typ != TypeNack { // only pings, acks and membership messages
				continue
			}
			var o observed
			if len(v.Observed) > 0 && v.Observed[0] == '{' {
				if err := json.Unmarshal(v.Observed, &o); err != nil {
					t.Fatal(v.Name, err)
				}
			}
			if v.Name == "alive_truncated_everywhere" {
				continue // tested by TestMessagePrefixIsShort
			}
			checked++
			t.Run(file+"/"+v.Name, func(t *testing.T) {
				m := newMessage(Type(b[0]))
				_, err := m.DecodeNext(b[1:])
				if refused := o.refused(); refused != (err != nil) {
					t.Fatalf("error %v; refused by hashicorp/memberlist: %t", err, refused)
				}
				if err != nil {
					wantError(t, err)
				} else {
					wantObserved(t, m, &o)
				}
			})
		}
	}
	if checked < 200 { // fails if vectors are skipped by mistake
		t.Errorf("only %d vectors were checked", checked)
	}
}

// wantError checks that err is an *Error of the message layer.
func wantError(t *testing.T, err error) {
	t.Helper()
	var e *Error
	if !errors.As(err, &e) || e.Layer != LayerMessage || e.Reason == "" {
		t.Errorf("%#v is not an *Error of the message layer", err)
	}
	if errors.Is(err, ErrShort) != (e.Need > 0) {
		t.Errorf("%v: Need is %d", err, e.Need)
	}
}

// wantObserved compares a decoded message with the reaction of
// hashicorp/memberlist: the fields of an alive message, and the sequence number
// with which a ping was acknowledged.
func wantObserved(t *testing.T, m message, o *observed) {
	t.Helper()
	if o.DecodedAs != nil && o.DecodedAs["Port"] != nil {
		if a := m.(*Alive); a.Port == 0 {
			a.Port = 7946 // hashicorp/memberlist replaces port 0 by its own port
		}
		wantFields(t, m, o.DecodedAs)
	}
	if ack, ok := o.Ack.(map[string]any); ok && ack["SeqNo"] != nil {
		if p, ok := m.(*Ping); ok && float64(p.SeqNo) != ack["SeqNo"].(float64) {
			t.Errorf("SeqNo %d, hashicorp/memberlist acknowledged %v", p.SeqNo, ack["SeqNo"])
		}
	}
}

// TestStreamHeaderVectors decodes the first header of crafted streams.
func TestStreamHeaderVectors(t *testing.T) {
	refused := map[string]bool{ // the vectors whose first header is invalid
		"stream_pushpull_nodes_float": true,
		"stream_compress_algo_256":    true,
		"pushpull_header_garbage":     true,
		"pushpull_type_only":          true,
		"compress_type_only":          true,
		"compress_garbage":            true,
		"compress_truncated_in_buf":   true,
		"ping_truncated":              true,
	}
	for _, file := range []string{"msgpack_decode", "malformed_stream", "legacy"} {
		for _, v := range loadVectors(t, file) {
			b, complete := v.Bytes()
			if v.Kind != "stream" || v.Config.Key != "" || !complete || len(b) == 0 || v.Decoded != nil {
				continue
			}
			typ := Type(b[0])
			m := newMessage(typ)
			name := strings.TrimSuffix(v.Name, "_open") // "_open": the same bytes, but the sender does not close the stream
			if m == nil || typ != TypePing && (typ < TypePushPull || typ > TypeCompressed) {
				continue // only pings, push/pull, user and compressed messages
			}
			t.Run(file+"/"+v.Name, func(t *testing.T) {
				skipTooWide(t, name)
				rest, err := m.DecodeNext(b[1:])
				if refused[name] != (err != nil) {
					t.Fatalf("error %v", err)
				}
				if err != nil {
					wantError(t, err)
				}
				if strings.HasPrefix(name, "pushpull_row_garbage") {
					if _, err := new(Row).DecodeNext(rest); err == nil {
						t.Error("an invalid row was accepted")
					}
				}
			})
		}
	}
}

// TestMessagePrefixIsShort truncates valid messages after each byte. The error
// must wrap ErrShort. Error.Need must not exceed the number of missing bytes.
func TestMessagePrefixIsShort(t *testing.T) {
	for _, v := range loadVectors(t, "msgpack_decode") {
		b, _ := v.Bytes()
		m := newMessage(Type(b[0]))
		rest, err := m.DecodeNext(b[1:])
		if err != nil {
			continue
		}
		body := b[1 : len(b)-len(rest)]
		for n := range body {
			_, err := m.DecodeNext(body[:n:n])
			var e *Error
			if !errors.Is(err, ErrShort) || !errors.As(err, &e) {
				t.Fatalf("%s: %d of %d bytes: %v", v.Name, n, len(body), err)
			}
			if e.Need < 1 || e.Need > len(body)-n {
				t.Fatalf("%s: %d of %d bytes: Need is %d", v.Name, n, len(body), e.Need)
			}
		}
	}
}
