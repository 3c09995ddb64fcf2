package wire

import (
	"bytes"
	"encoding/hex"
	"errors"
	"slices"
	"strings"
	"testing"
)

func bundleOf(msgs ...[]byte) (b Bundle) {
	for _, msg := range msgs {
		b = b.Add(msg)
	}
	return b
}

func onStream(b Bundle) []byte { return append(b.AppendHead(nil), b...) }

// readBundle reads a stream that begins with a bundle.
func readBundle(stream []byte, f StreamFrame) ([][]byte, error) {
	s := NewStreamReader(bytes.NewReader(stream), nil)
	if typ, _, err := s.Next(f); err != nil || typ != TypeBundle {
		return nil, errors.Join(err, errStreamType)
	}
	b, err := s.Bundle()
	return slices.Collect(b.All), err
}

// The last release encodes these messages in the same way.
func TestRecordedBundles(t *testing.T) {
	long := bytes.Repeat([]byte{7}, 200)
	msgs := [][]byte{[]byte("a"), {}, long}
	for name, c := range map[string]struct {
		encoded  []byte
		recorded string
	}{
		"offer":  {(&Ping{Node: "a", SourceNode: "b", OffersBundles: true}).Append(nil), "0084a142c3a44e6f6465a161a55365714e6f00aa536f757263654e6f6465a162"},
		"bundle": {onStream(bundleOf(msgs...)), "ca000000cd" + "0161" + "00" + "c801" + strings.Repeat("07", 200)},

		"ack of a forwarder": {BundleAck{Forwards: true}.Append(nil), "cb01"},
		"ack of another":     {BundleAck{}.Append(nil), "cb00"},
	} {
		if got := hex.EncodeToString(c.encoded); got != c.recorded {
			t.Errorf("%s is encoded as %s, want %s", name, got, c.recorded)
		}
		if _, again, err := readFirst(NewStreamReader(bytes.NewReader(c.encoded), nil), StreamFrame{}); err != nil || !bytes.Equal(again, c.encoded) {
			t.Errorf("%s is decoded as %x, %v", name, again, err)
		}
	}
	if got, err := readBundle(onStream(bundleOf(msgs...)), StreamFrame{}); err != nil || !slices.EqualFunc(got, msgs, bytes.Equal) {
		t.Errorf("the bundle has %q, %v", got, err)
	}
}

func TestBundleAckIgnoresUnknownFlags(t *testing.T) {
	for flags, want := range map[byte]bool{0xfe: false, 0xff: true} {
		if ack, err := NewStreamReader(bytes.NewReader([]byte{flags}), nil).BundleAck(); err != nil || ack.Forwards != want {
			t.Errorf("flags %#x: %+v, %v", flags, ack, err)
		}
	}
}

func TestBundleLimits(t *testing.T) {
	zeros := make([]byte, MaxStreamBytes+1)
	const lengths = 3 + 1 // of a message of 1 MiB, and of an empty one
	for name, c := range map[string]struct {
		stream []byte
		want   error
	}{
		"no message":            {onStream(nil), nil},
		"longest message":       {onStream(bundleOf(zeros[:MaxStreamBytes])), nil},
		"longer message":        {onStream(bundleOf(zeros))[:streamHead], errBundleLong},
		"longest of several":    {onStream(bundleOf(zeros[:MaxBundleBytes-lengths], nil)), nil},
		"longer of several":     {onStream(bundleOf(zeros[:MaxBundleBytes-lengths+1], nil)), errBundleLong},
		"message ends outside":  {onStream(Bundle{1, 'a', 2, 'b'}), errBundleCut},
		"length ends outside":   {onStream(Bundle{0x80}), errBundleCut},
		"length of over 64 bit": {onStream(append(bytes.Repeat([]byte{0xff}, 10), 1)), errBundleCut},
		"stream ends inside":    {onStream(Bundle{1, 'a'})[:streamHead+1], errStreamCut},
	} {
		if _, err := readBundle(c.stream, StreamFrame{}); !errors.Is(err, c.want) {
			t.Errorf("%s: %v, want %v", name, err, c.want)
		}
	}
}

func TestLongestBundleCanBeEncrypted(t *testing.T) {
	key, b := mustKey(t, make([]byte, 16)), bundleOf(make([]byte, MaxSealedBundled))
	for version := range uint8(maxSealVersion + 1) {
		frame := Frame{Key: key, SealVersion: version}
		sealed, _, err := frame.AppendStreamHead(nil, new(Nonce), b.AppendHead(nil), b)
		if err != nil {
			t.Fatalf("version %d: %v", version, err)
		}
		if msgs, err := readBundle(sealed, StreamFrame{Keys: []*Key{key}}); err != nil || len(msgs) != 1 || len(msgs[0]) != MaxSealedBundled {
			t.Errorf("version %d: %d messages, %v", version, len(msgs), err)
		}
	}
}

// FuzzBundle reads arbitrary bytes as the messages of a bundle.
func FuzzBundle(f *testing.F) {
	f.Add([]byte(bundleOf([]byte("a"), nil, make([]byte, 200))))
	f.Add([]byte{0x81, 0x00, 'a'})
	f.Add([]byte{0xff, 0xff, 0xff, 0xff, 0x0f})
	f.Fuzz(func(t *testing.T, b []byte) {
		msgs, err := readBundle(onStream(b), StreamFrame{})
		wantReasonIfError(t, err)
		if err != nil && len(msgs) > 0 {
			t.Fatalf("a refused bundle has %d messages", len(msgs))
		}
		for _, msg := range msgs {
			if cap(msg) != len(msg) {
				t.Fatal("appending to a message overwrites the next one")
			}
		}
		encoded := bundleOf(msgs...)
		again, err := readBundle(onStream(encoded), StreamFrame{})
		if err != nil || len(encoded) > len(b) || !slices.EqualFunc(again, msgs, bytes.Equal) {
			t.Fatalf("%q; after encoding and reading again: %q, %v", msgs, again, err)
		}
	})
}
