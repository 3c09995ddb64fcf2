package wire

import (
	"bytes"
	"compress/lzw"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"strings"
	"testing"
	"testing/iotest"

	"github.com/memberlist/memberlist/internal/testutil/vectors"
)

// frameFiles are files with vectors, which are recorded packets and streams of
// hashicorp/memberlist: see vector. These files contain labels, encryption,
// checksums, compression or compound messages.
var frameFiles = []string{
	"compound", "crc_compress", "encryption", "label", "malformed_packet", "malformed_stream",
	"messages_stream", "pushpull", "crashes", "legacy",
}

func (v *vector) keys(t testing.TB) (keys []*Key) {
	for _, raw := range []string{v.Config.Key, v.Config.ExtraKey} {
		if raw != "" {
			keys = append(keys, mustKey(t, vectors.Unhex(raw)))
		}
	}
	return keys
}

// verify reports whether the receiver refuses plaintext if it has keys, which
// is the default. In the vectors verify_outgoing_off, a node with keys has sent
// plaintext. To read them, the receiver must accept it.
func (v *vector) verify() bool {
	return (v.Config.Verify == nil || *v.Config.Verify) && !strings.HasPrefix(v.Name, "verify_outgoing_off_")
}

func mustKey(t testing.TB, raw []byte) *Key {
	t.Helper()
	k, err := NewKey(raw)
	if err != nil {
		t.Fatal(err)
	}
	return k
}

func (v *vector) opener() *Opener {
	return &Opener{Label: v.Config.Label, SkipLabel: v.Config.SkipLabel, Verify: v.verify()}
}

// hasLabel reports whether the stream may begin with a label header. Only the
// node that opened the connection sends one.
func (v *vector) hasLabel() bool {
	return v.Direction != "listener_to_dialer" && !strings.HasPrefix(v.Direction, "fed to dialer")
}

// next reads the label of a stream and returns the result of StreamReader.Next.
// It applies the same label rules as the root package.
func (v *vector) next(t testing.TB, s *StreamReader) (Type, bool, error) {
	label := v.Config.Label
	if v.hasLabel() {
		got, err := s.Label()
		switch {
		case err != nil:
			return 0, false, err
		case v.Config.SkipLabel && got != "":
			label = got
		case !v.Config.SkipLabel && got != label:
			return 0, false, &Error{Layer: LayerLabel, Reason: "label does not match"}
		}
	}
	return s.Next(StreamFrame{Keys: v.keys(t), Verify: v.verify(), Label: label})
}

// vectorLayer is one layer of a vector's decoded form.
type vectorLayer struct {
	Layer     string
	Label     string
	Version   uint8
	Nonce     string
	Plaintext string
	Inflated  any
}

// layers returns how the message of a vector is wrapped: the frame, the nonce
// of its encryption and whether the message is compressed. msg is the decoded
// form of the message inside, and plain is its encoding. ok is false if the
// vector has no decoded message.
func (v *vector) layers(t testing.TB) (f Frame, nonce *Nonce, compressed bool, plain []byte, msg vectorMessage, ok bool) {
	msg, ok = v.decoded(t)
	if ok {
		plain, ok = v.Bytes()
		return f, nil, false, plain, msg, ok
	}
	if v.Decoded == nil || len(msg.Layers) == 0 {
		return
	}
	for _, text := range msg.Layers {
		var l vectorLayer
		if err := json.Unmarshal(text, &l); err != nil {
			t.Fatal(err)
		}
		switch l.Layer {
		case "label":
			f.Label = l.Label
		case "encrypted":
			f.SealVersion = l.Version
			nonce = (*Nonce)(vectors.Unhex(l.Nonce))
			plain = vectors.Unhex(l.Plaintext)
		case "crc":
			f.Checksum = true
		case "compress":
			compressed = true
			if s, isText := l.Inflated.(string); isText {
				plain = vectors.Unhex(s)
			} else { // only one message is too long for the file
				plain = longMessage()
			}
		case "": // the message itself
			if err := json.Unmarshal(text, &msg); err != nil {
				t.Fatal(err)
			}
			ok = true
		}
	}
	if keys := v.keys(t); nonce != nil && len(keys) > 0 {
		f.Key = keys[0]
		f.Label = v.Config.Label // it is authenticated even if the packet has no label header
	}
	if plain == nil { // neither encrypted nor compressed
		plain, _ = v.Bytes()
		_, plain, _ = StripLabel(plain)
		if v.Kind == "packet" {
			plain, _ = stripChecksum(plain)
		}
	} else if f.Checksum && !compressed {
		plain, _ = stripChecksum(plain)
	}
	return f, nonce, compressed, plain, msg, ok
}

// longMessage returns a user message of 60,001 bytes, which is long enough to
// fill the LZW code table. A vector contains the same message, and its note
// describes how the bytes are generated.
func longMessage() []byte {
	b := []byte{byte(TypeUser)}
	x := uint32(1)
	for range 60000 {
		x = x*1664525 + 1013904223
		b = append(b, 0x61+byte(x>>30))
	}
	return b
}

// mustCompress compresses msg even if it becomes longer, as
// hashicorp/memberlist does on streams.
func mustCompress(t testing.TB, msg []byte) []byte { return compressWithZeros(t, msg, len(msg)) }

// compressWithZeros is mustCompress for a message with zeros at its end. size is
// its length with the zeros.
func compressWithZeros(t testing.TB, msg []byte, size int) []byte {
	t.Helper()
	var out bytes.Buffer
	w := lzw.NewWriter(&out, lzw.LSB, litWidth)
	if _, err := io.Copy(w, io.MultiReader(bytes.NewReader(msg), zeros(size-len(msg)))); err != nil {
		t.Fatal(err)
	}
	if err := w.Close(); err != nil {
		t.Fatal(err)
	}
	return (&Compressed{Buf: out.Bytes()}).Append(nil)
}

// TestCapturedPackets encodes the messages of packets that hashicorp/memberlist
// has sent or accepted. The result must be the same bytes. It then opens the
// packets.
func TestCapturedPackets(t *testing.T) {
	checked := 0
	for _, file := range frameFiles {
		for _, v := range loadVectors(t, file) {
			f, nonce, compressed, plain, msg, ok := v.layers(t)
			if !ok || v.Kind != "packet" || v.Verdict == "rejected" {
				continue
			}
			checked++
			t.Run(file+"/"+v.Name, func(t *testing.T) {
				if compressed && len(plain) >= minCompress {
					if m, ok := new(Compressor).tryCompress(plain); !ok || !bytes.Equal(m.Append(nil), mustCompress(t, plain)) {
						t.Error("the Compressor's output differs from compress/lzw")
					}
				}
				inner := plain
				if compressed {
					inner = mustCompress(t, plain)
				}
				packet, err := f.AppendPacket([]byte("before"), nonce, [][]byte{inner})
				if err != nil {
					t.Fatal(err)
				}
				packet = packet[len("before"):]
				if !strings.HasPrefix(v.Name, "v0_padding_") { // no encoder writes this padding
					v.wantPacket(t, packet)
				}
				if captured, complete := v.Bytes(); complete {
					packet = captured
				}
				opened, err := v.opener().Open(packet, v.keys(t))
				if err != nil || opened.Sealed != (nonce != nil) || opened.Dropped != 0 {
					t.Fatalf("sealed %t, dropped %d, error %v", opened.Sealed, opened.Dropped, err)
				}
				wantOpened(t, opened.Messages, plain, &msg)
			})
		}
	}
	if checked < 70 { // a change of this test must not skip vectors by mistake
		t.Errorf("only %d vectors were checked", checked)
	}
}

// wantPacket compares packet with the vector's bytes, or with their length and
// hash if the vector is abridged.
func (v *vector) wantPacket(t *testing.T, packet []byte) {
	t.Helper()
	want, complete := v.Bytes()
	if complete && !bytes.Equal(packet, want) {
		t.Errorf("encoded\n%x, want\n%x", packet, want)
	}
	if !complete && (len(packet) != v.Len || sha256Hex(packet) != v.SHA256) {
		t.Errorf("encoded %d bytes, want %d with SHA-256 %s", len(packet), v.Len, v.SHA256)
	}
}

// wantOpened checks the messages of an opened packet. The parameter plain is
// their expected encoding, and want is its decoded form.
func wantOpened(t *testing.T, messages []Message, plain []byte, want *vectorMessage) {
	t.Helper()
	bodies := [][]byte{}
	for _, m := range messages {
		bodies = append(bodies, append([]byte{byte(m.Type)}, m.Body...))
	}
	if want.Type != TypeCompound {
		if len(bodies) != 1 || !bytes.Equal(bodies[0], plain) {
			t.Fatalf("%d messages, want one of %d bytes", len(bodies), len(plain))
		}
		if len(plain) < 1<<10 { // the decoded form of longer messages is abridged
			wantMessage(t, "packet", bodies[0], want)
		}
		return
	}
	if want.Parts != nil {
		if len(bodies) != len(want.Parts) {
			t.Fatalf("%d messages, want %d", len(bodies), len(want.Parts))
		}
		for i := range bodies {
			wantMessage(t, "packet", bodies[i], &want.Parts[i])
		}
	}
	again, err := appendCompound(nil, bodies)
	if err != nil || !bytes.Equal(again, plain) {
		t.Errorf("appendCompound:\n%x, want\n%x", again, plain)
	}
	if len(bodies) < 2 {
		return // AppendPacket uses compound messages only for several messages
	}
	if again, err = new(Frame).AppendPacket(nil, nil, bodies); err != nil || !bytes.Equal(again, plain) {
		t.Errorf("AppendPacket:\n%x, want\n%x", again, plain)
	}
}

// TestCapturedStreams encodes the messages of recorded streams. The result must
// be the same bytes. It then reads the streams.
func TestCapturedStreams(t *testing.T) {
	checked := 0
	for _, file := range frameFiles {
		for _, v := range loadVectors(t, file) {
			f, nonce, compressed, plain, msg, ok := v.layers(t)
			if !ok || v.Kind != "stream" || msg.NodesNote != "" {
				continue
			}
			checked++
			t.Run(file+"/"+v.Name, func(t *testing.T) {
				want, _ := v.Bytes()
				inner := plain
				if compressed {
					inner = mustCompress(t, plain)
				}
				var stream []byte
				if v.hasLabel() {
					stream, _ = AppendLabel(nil, v.Config.Label)
				}
				stream, err := f.AppendStream(stream, nonce, inner)
				if err != nil || !bytes.Equal(stream, want) {
					t.Errorf("encoded (%v)\n%x, want\n%x", err, stream, want)
				}
				wantStream(t, &v, bytes.NewReader(want), plain, &msg)
				wantStream(t, &v, iotest.OneByteReader(bytes.NewReader(want)), plain, &msg)
			})
		}
	}
	if checked < 80 { // a change of this test must not skip vectors by mistake
		t.Errorf("only %d vectors were checked", checked)
	}
}

// wantStream reads r, a stream of the vector v, and checks its only message.
// The parameter plain is the expected encoding, and want is its decoded form.
func wantStream(t *testing.T, v *vector, r io.Reader, plain []byte, want *vectorMessage) {
	t.Helper()
	s := NewStreamReader(r, nil)
	typ, _, err := v.next(t, s)
	if err != nil {
		t.Fatal(err)
	}
	got, err := readMessage(s, typ)
	if err != nil {
		t.Fatal(err)
	}
	// go-msgpack before v2 encodes integers in another format.
	oldInts := v.Config.Codec != "" && !strings.HasPrefix(v.Config.Codec, "go-msgpack/v2")
	if !oldInts && !bytes.Equal(got, plain) {
		t.Errorf("read and encoded\n%x, want\n%x", got, plain)
	}
	wantMessage(t, "stream", got, want)
	if _, _, err := s.Next(StreamFrame{}); err != io.EOF {
		t.Errorf("after the message: %v", err)
	}
}

// readMessage reads a message and encodes it again. typ is the result of
// s.Next.
func readMessage(s *StreamReader, typ Type) ([]byte, error) {
	var m message
	var err error
	switch typ {
	case TypePing:
		x := new(Ping)
		m, err = x, s.Ping(x)
	case TypeAck:
		x := new(Ack)
		m, err = x, s.Ack(x)
	case TypeError:
		x := new(ErrorReply)
		m, err = x, s.ErrorReply(x)
	case TypeUser, TypeAckedUser:
		b, err := s.UserMessage()
		encoded := append((&UserHeader{UserMsgLen: len(b)}).Append(nil), b...)
		encoded[0] = byte(typ)
		return encoded, err
	case TypeBundle:
		b, err := s.Bundle()
		return onStream(b), err
	case TypeBundleAck:
		ack, err := s.BundleAck()
		return ack.Append(nil), err
	case TypePushPull:
		x, err := s.PushPull()
		if err != nil {
			return nil, err
		}
		return x.Append(nil), nil
	default:
		return nil, fmt.Errorf("Next accepted type %s", typ)
	}
	if err != nil {
		return nil, err
	}
	return m.Append(nil), nil
}

// hashicorp/memberlist sends compound messages with more than 255 parts, or
// with a part over 65,535 bytes. The field for the number or the length then
// overflows: 257 parts are announced as 1.
func TestOverflowedCompounds(t *testing.T) {
	want := map[string]string{
		"compound_piggyback_257_parts_wraps": "ping (message: malformed)",
		"compound_part_over_65535_wraps":     fmt.Sprintf("ack, user %q", strings.Repeat("b", 4464)),
	}
	for _, v := range loadVectors(t, "compound") {
		if want[v.Name] == "" {
			continue
		}
		b, _ := v.Bytes()
		if got := describePacket(v.opener().Open(b, nil)); got != want[v.Name] {
			t.Errorf("%s: %.100s", v.Name, got)
		}
		delete(want, v.Name)
	}
	if len(want) > 0 {
		t.Error("vectors not found:", want)
	}
}

func TestCompoundLimits(t *testing.T) {
	many := repeated(user(""), 256)
	long := user(string(make([]byte, 65535))) // 65,536 bytes with the type byte
	for name, msgs := range map[string][][]byte{"256 parts": many, "a part of 65,536 bytes": {user(""), long}} {
		b, err := new(Frame).AppendPacket([]byte("before"), nil, msgs)
		var e *Error
		if !errors.As(err, &e) || e.Layer != LayerCompound || string(b) != "before" {
			t.Errorf("%s: %q, %v", name, b, err)
		}
	}
	// At the limits, packets are valid.
	for name, msgs := range map[string][][]byte{"255 parts": many[:255], "a part of 65,535 bytes": {user(""), long[:65535]}} {
		b, err := new(Frame).AppendPacket(nil, nil, msgs)
		if err != nil {
			t.Fatal(name, err)
		}
		o, err := new(Opener).Open(b, nil)
		if err != nil || len(o.Messages) != len(msgs) || len(o.Messages[1].Body) != len(msgs[1])-1 {
			t.Errorf("%s: %d messages, %v", name, len(o.Messages), err)
		}
	}
}
