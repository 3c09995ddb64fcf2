package wire

import (
	"bytes"
	"crypto/sha256"
	"encoding/hex"
	"fmt"
	"math/rand/v2"
	"strings"
	"testing"

	"github.com/memberlist/memberlist/internal/testutil/longtest"
	"github.com/memberlist/memberlist/internal/testutil/vectors"
	"pgregory.net/rapid"
)

func sha256Hex(b []byte) string {
	sum := sha256.Sum256(b)
	return hex.EncodeToString(sum[:])
}

// user returns a user message as it is sent in a packet.
func user(body string) []byte { return append([]byte{byte(TypeUser)}, body...) }

// usualVersions contains the protocol versions that members announce.
var usualVersions = Versions{PMin: 1, PMax: 5, PCur: 2}.Append(nil)

// aliveMessages returns encoded alive messages for n members.
func aliveMessages(n int) (msgs [][]byte) {
	for i := range n {
		a := Alive{
			Incarnation: uint32(i + 1), Node: fmt.Sprintf("node-%04d", i), Addr: []byte{10, 0, byte(i >> 8), byte(i)},
			Port: 7946, Meta: []byte("role=web"), Vsn: usualVersions,
		}
		msgs = append(msgs, a.Append(nil))
	}
	return msgs
}

// randomBytes returns n random bytes, which are the same in each call.
func randomBytes(n int) []byte {
	r := rand.New(rand.NewPCG(1, 2))
	b := make([]byte, n)
	for i := range b {
		b[i] = byte(r.Uint32())
	}
	return b
}

func TestKeyIsNeverPrinted(t *testing.T) {
	raw := bytes.Repeat([]byte{0xab, 'K'}, 16)
	k := mustKey(t, raw)
	type holder struct {
		Key   Key
		inner Key
		ptr   *Key
	}
	// secrets are the first bytes of the key in the formats of the verbs. Two
	// bytes in hexadecimal could also be part of a printed address.
	secrets := []string{"abk", "ab4bab4b", "171 75", "ab 4b", "10101011 01001011", "0xab, 0x4b", "u+00ab", "253 113"}
	values := []any{k, *k, holder{*k, *k, k}, &holder{*k, *k, k}, []*Key{k}, []Key{*k}, map[string]*Key{"k": k}}
	for _, verb := range []string{"%v", "%+v", "%#v", "%s", "%q", "%x", "%X", "% x", "%d", "%08b", "%o", "%U", "%t", "%p"} {
		for _, v := range values {
			text := fmt.Sprintf(verb, v)
			if strings.Contains(text, string(raw[:2])) {
				t.Errorf("%s of %T contains the bytes of the key: %q", verb, v, text)
			}
			text = strings.ToLower(text) // replaces bytes that are no UTF-8
			for _, secret := range secrets {
				if strings.Contains(text, secret) {
					t.Errorf("%s of %T reveals the key: %s", verb, v, text)
				}
			}
		}
	}
	if k.String() != "AES-256 key" || (Key{}).String() != "no key" {
		t.Errorf("String returns %q and, without a key, %q", k, Key{})
	}
}

func TestKeyCopiesBytes(t *testing.T) {
	raw := []byte("0123456789abcdef")
	k := mustKey(t, raw)
	raw[0] = 'X'
	k.Bytes()[1] = 'X'
	if got := string(k.Bytes()); got != "0123456789abcdef" {
		t.Errorf("changes to other slices have changed the key to %q", got)
	}
	// The error must not contain the invalid key, which consists of zeros.
	for _, n := range []int{0, 15, 17, 31, 33} {
		if _, err := NewKey(make([]byte, n)); err == nil || strings.Contains(err.Error(), "000") {
			t.Errorf("a key of %d bytes: %v", n, err)
		}
	}
}

func TestLabelLength(t *testing.T) {
	for n, want := range map[int]error{0: nil, 1: nil, MaxLabel: nil, MaxLabel + 1: errLabelLong} {
		label := strings.Repeat("x", n)
		b, err := AppendLabel([]byte("before"), label)
		if err != want {
			t.Fatalf("%d bytes: %v, want %v", n, err, want)
		}
		if err != nil {
			continue
		}
		got, rest, err := StripLabel(append(b[len("before"):], "rest"...))
		if err != nil || string(got) != label || string(rest) != "rest" {
			t.Errorf("%d bytes: %q, %q, %v", n, got, rest, err)
		}
	}
}

// drawFrame returns a random frame and the receiver's keys. If the frame has a
// key, the receiver has the same key and sometimes another one.
func drawFrame(t *rapid.T) (f Frame, keys []*Key) {
	f = Frame{
		Label:       rapid.SampledFrom([]string{"", "b", strings.Repeat("L", MaxLabel)}).Draw(t, "label"),
		SealVersion: rapid.SampledFrom([]uint8{0, 1}).Draw(t, "seal version"),
		Checksum:    rapid.Bool().Draw(t, "checksum"),
	}
	if rapid.Bool().Draw(t, "compress") {
		f.Compress = &Compressor{Algorithm: rapid.SampledFrom([]Algorithm{LZW, Snappy}).Draw(t, "algorithm")}
	}
	other, _ := NewKey(bytes.Repeat([]byte{7}, 16))
	if n := rapid.SampledFrom([]int{0, 16, 24, 32}).Draw(t, "key"); n > 0 {
		f.Key, _ = NewKey(bytes.Repeat([]byte{9}, n))
		keys = rapid.SampledFrom([][]*Key{{f.Key}, {other, f.Key}, {f.Key, other}}).Draw(t, "receiver's keys")
	}
	return f, keys
}

// drawMessage returns a random message of a type that is allowed in packets.
func drawMessage(t *rapid.T) []byte {
	types := []Type{TypePing, TypeIndirectPing, TypeAck, TypeSuspect, TypeAlive, TypeDead, TypeUser, TypeNack}
	typ := rapid.SampledFrom(types).Draw(t, "type")
	body := rapid.OneOf( // short random bytes or a text that can be compressed
		rapid.SliceOfN(rapid.Byte(), 0, 40),
		rapid.Map(rapid.IntRange(0, 3000), func(n int) []byte { return bytes.Repeat([]byte("abc"), n) }),
	).Draw(t, "body")
	return append([]byte{byte(typ)}, body...)
}

func TestPacketRoundTrip(t *testing.T) {
	o := &Opener{Verify: true, MaxInflated: 1 << 20} // shared, to test that its buffers can be reused
	rapid.Check(t, func(t *rapid.T) {
		f, keys := drawFrame(t)
		o.Label = f.Label
		msgs := rapid.SliceOfN(rapid.Custom(drawMessage), 1, 20).Draw(t, "messages")
		maxSize := f.Overhead()
		if len(msgs) > 1 {
			maxSize += CompoundOverhead + PartOverhead*len(msgs)
		}
		for _, m := range msgs {
			maxSize += len(m)
		}
		nonce := &Nonce{1, 2, 3}
		packet, err := f.AppendPacket([]byte("before"), nonce, msgs)
		if err != nil || string(packet[:6]) != "before" {
			t.Fatal(err)
		}
		if packet = packet[6:]; len(packet) > maxSize {
			t.Fatalf("%d bytes, more than the calculated maximum of %d", len(packet), maxSize)
		}
		// Without compression and padding, the packet has exactly the maximum
		// size. Only encryption version 0 adds padding.
		if f.SealVersion == 1 && f.Compress == nil && len(packet) != maxSize {
			t.Fatalf("%d bytes, want the calculated size %d", len(packet), maxSize)
		}
		got, err := o.Open(packet, keys)
		if err != nil || got.Sealed != (f.Key != nil) || got.Dropped != 0 || len(got.Messages) != len(msgs) {
			t.Fatalf("%d messages, %v", len(got.Messages), err)
		}
		for i, m := range got.Messages {
			if again := append([]byte{byte(m.Type)}, m.Body...); !bytes.Equal(again, msgs[i]) {
				t.Fatalf("message %d: %x, want %x", i, again, msgs[i])
			}
		}
	})
}

func TestInvalidFrameAppendsNothing(t *testing.T) {
	k, nonce := mustKey(t, make([]byte, 16)), new(Nonce)
	valid := [][]byte{user("hello")}
	for name, c := range map[string]struct {
		f     Frame
		nonce *Nonce
		msgs  [][]byte
		want  error
	}{
		"no message":             {Frame{}, nil, nil, errNothingToSend},
		"a message without type": {Frame{}, nil, [][]byte{user("a"), {}}, errFrameMessage},
		"a key and no nonce":     {Frame{Key: k}, nil, valid, errSealNonce},
		"encryption version 2":   {Frame{Key: k, SealVersion: 2}, nonce, valid, errSealVersion},
		"a label of 256 bytes":   {Frame{Label: strings.Repeat("x", 256)}, nonce, valid, errLabelLong},
	} {
		if b, err := c.f.AppendPacket([]byte("before"), c.nonce, c.msgs); err != c.want || string(b) != "before" {
			t.Errorf("packet, %s: %q, %v", name, b, err)
		}
		if c.msgs == nil {
			continue // AppendStream always has a message
		}
		msg := c.msgs[len(c.msgs)-1]
		if b, err := c.f.AppendStream([]byte("before"), c.nonce, msg); err != c.want || string(b) != "before" {
			t.Errorf("stream, %s: %q, %v", name, b, err)
		}
	}
}

func TestOpenWithAnyKey(t *testing.T) {
	keys := []*Key{mustKey(t, make([]byte, 16)), mustKey(t, make([]byte, 24)), mustKey(t, make([]byte, 32))}
	for _, k := range keys {
		f := Frame{Label: "blue", Key: k, SealVersion: 1}
		packet, _ := f.AppendPacket(nil, new(Nonce), [][]byte{user("hello")})
		o := Opener{Label: "blue", Verify: true}
		if got := describePacket(o.Open(packet, keys)); got != `user "hello"` {
			t.Errorf("%v: %s", k, got)
		}
		if got := describePacket(o.Open(packet, nil)); got == `user "hello"` {
			t.Errorf("%v: decrypted without a key", k)
		}
	}
}

// With SkipLabel, the Opener accepts packets with any label or none. The
// encryption nevertheless authenticates a label: that of the packet, or
// Opener.Label if the packet has none.
func TestSkipLabelAuthentication(t *testing.T) {
	k := mustKey(t, make([]byte, 16))
	red := Frame{Label: "red", Key: k, SealVersion: 1}
	packet, _ := red.AppendPacket(nil, new(Nonce), [][]byte{user("hello")})
	o := Opener{Label: "blue", SkipLabel: true, Verify: true}
	if got := describePacket(o.Open(packet, []*Key{k})); got != `user "hello"` {
		t.Errorf("a packet with another label: %s", got)
	}
	_, unlabeled, _ := StripLabel(packet)
	if got := describePacket(o.Open(unlabeled, []*Key{k})); got != describeError(errSealKey) {
		t.Errorf("without its label header, at a node with another label: %s", got)
	}
	o.Label = "red"
	if got := describePacket(o.Open(unlabeled, []*Key{k})); got != `user "hello"` {
		t.Errorf("without its label header, at a node with the same label: %s", got)
	}
}

// Somebody without the key can put a label header before a recorded stream
// message, so that the header of the message becomes the label of a packet.
func TestStreamMessageIsNoPacket(t *testing.T) {
	k := mustKey(t, make([]byte, 16))
	f := Frame{Key: k, SealVersion: 1}
	recorded, _ := f.AppendStream(nil, new(Nonce), user("hello"))
	packet := append([]byte{byte(TypeLabel), streamHead}, recorded...)
	o := Opener{SkipLabel: true, Verify: true}
	if got := describePacket(o.Open(packet, []*Key{k})); got != describeError(errSealKey) {
		t.Errorf("got %s, want it refused", got)
	}
}

// nested wraps msg in n compound messages.
func nested(msg []byte, n int) []byte {
	for range n {
		msg, _ = appendCompound(nil, [][]byte{msg})
	}
	return msg
}

func TestPacketNestingLimits(t *testing.T) {
	// A packet may contain 4 nested compound or compressed messages. Its
	// compound messages may have a total of 256 parts.
	full := mustCompound(t, repeated(user(""), 255)...)
	// compressions returns a compound message of n compressed messages.
	compressions := func(n int) []byte {
		parts := make([][]byte, n)
		for i := range parts {
			parts[i] = mustCompress(t, user(""))
		}
		b, _ := appendCompound(nil, parts)
		return b
	}
	for name, c := range map[string]struct {
		packet []byte
		want   string
	}{
		"4 compound messages":            {nested(user("x"), 4), `user "x"`},
		"5 compound messages":            {nested(user("x"), 5), describeError(errNesting)},
		"5 levels after a message":       {mustCompound(t, user("a"), nested(user("x"), 4)), describeError(errNesting)},
		"3 in a compressed message":      {mustCompress(t, nested(user("x"), 3)), `user "x"`},
		"4 in a compressed message":      {mustCompress(t, nested(user("x"), 4)), describeError(errNesting)},
		"maximum number of parts":        {nested(full, 1), `user "" x255`},
		"one part too many":              {nested(full, 2), describeError(errTooManyParts)},
		"2 full compound messages":       {mustCompound(t, full, full), describeError(errTooManyParts)},
		"maximum number of compressions": {compressions(maxCompressions), fmt.Sprintf(`user "" x%d`, maxCompressions)},
		"one compression too many":       {compressions(maxCompressions + 1), describeError(errCompressions)},
	} {
		if got := describePacket(new(Opener).Open(c.packet, nil)); got != c.want {
			t.Errorf("%s: %s, want %s", name, got, c.want)
		}
	}
}

func mustCompound(t testing.TB, msgs ...[]byte) []byte {
	t.Helper()
	b, err := appendCompound(nil, msgs)
	if err != nil {
		t.Fatal(err)
	}
	return b
}

func TestPacketInflationLimit(t *testing.T) {
	for _, limit := range []int{0, 1, 64 << 10, 100 << 10} {
		o := Opener{MaxInflated: limit}
		maxSize := max(limit, 64<<10) // lower limits are treated as 64 KiB
		body := make([]byte, maxSize-1)
		got, err := o.Open(mustCompress(t, user(string(body))), nil)
		if err != nil || len(got.Messages[0].Body) != len(body) {
			t.Errorf("limit %d, %d bytes: %d messages, %v", limit, maxSize, len(got.Messages), err)
		}
		body = make([]byte, maxSize)
		if got := describePacket(o.Open(mustCompress(t, user(string(body))), nil)); got != describeError(errInflateTooMuch) {
			t.Errorf("limit %d, %d bytes: %s", limit, maxSize+1, got)
		}
	}
	msg := mustCompress(t, user(string(make([]byte, 40<<10))))
	if got := describePacket(new(Opener).Open(mustCompound(t, msg, msg), nil)); got != describeError(errInflateTooMuch) {
		t.Errorf("two compressed messages that together exceed the limit: %s", got)
	}
}

// TestDecompressionBombs opens packets that become much larger when they are
// decompressed. The test generates them, because the file with the vectors
// contains only their hashes.
func TestDecompressionBombs(t *testing.T) {
	const unknownType = 14
	bombs := map[string][]byte{
		"lzw_bomb_40mib": compressWithZeros(t, []byte{unknownType}, 40<<20),
	}
	if longtest.Enabled() { // only hashicorp/memberlist treats these differently
		bombs["lzw_bomb_over_limit"] = compressWithZeros(t, []byte{unknownType}, 40<<20+1)
		bombs["lzw_bomb_user"] = compressWithZeros(t, []byte{byte(TypeUser)}, 40<<20)
	}
	bombs["lzw_bomb_x2"] = mustCompound(t, bombs["lzw_bomb_40mib"], bombs["lzw_bomb_40mib"])
	emptyPing := []byte{byte(TypePing), 0x80}
	pings := mustCompound(t, repeated(emptyPing, 255)...)
	manyPings := mustCompress(t, mustCompound(t, repeated(pings, 255)...)) // 255 * 255 = 65,025
	bombs["amplify_compound_24_x_65025_pings"] = mustCompound(t, repeated(manyPings, 24)...)
	// A ping with only SourceAddr 10.9.9.9, which is another host, and
	// SourcePort 53.
	spoofedPing := vectors.Unhex("0082aa536f7572636541646472a40a090909aa536f75726365506f727435")
	pings = mustCompound(t, repeated(spoofedPing, 255)...)
	bombs["amplify_compress_65025_pings_to_third_party"] = mustCompress(t, mustCompound(t, repeated(pings, 255)...))
	// An indirect ping with only Nack, Port 9 and Target 10.9.9.9.
	indirectPing := vectors.Unhex("0183a44e61636bc3a4506f727409a6546172676574a40a090909")
	pings = mustCompound(t, repeated(indirectPing, 255)...)
	bombs["amplify_compress_16320_indirect_pings"] = mustCompress(t, mustCompound(t, repeated(pings, 64)...))
	for _, v := range loadVectors(t, "crashes") {
		bomb := bombs[v.Name]
		if bomb == nil {
			continue
		}
		delete(bombs, v.Name)
		if sha256Hex(bomb) != v.SHA256 {
			t.Errorf("%s: the generated bytes differ from the vector", v.Name)
		}
		before := allocated()
		got := describePacket(new(Opener).Open(bomb, nil))
		if n := allocated() - before; n > 1<<20 {
			t.Errorf("%s: opening the packet allocated %d bytes", v.Name, n)
		}
		if got != describeError(errInflateTooMuch) {
			t.Errorf("%s: %s", v.Name, got)
		}
	}
	for name := range bombs {
		t.Errorf("vector %s not found", name)
	}
}

// repeated returns a slice that contains b n times.
func repeated(b []byte, n int) (all [][]byte) {
	for range n {
		all = append(all, b)
	}
	return all
}

func TestLargeScratchIsReleased(t *testing.T) {
	o := Opener{MaxInflated: 10 << 20}
	big := mustCompress(t, append(user(""), make([]byte, 5<<20)...))
	if _, err := o.Open(big, nil); err != nil {
		t.Fatal(err)
	}
	if _, err := o.Open(user("x"), nil); err != nil || cap(o.scratch) > maxScratch {
		t.Errorf("the opener keeps a buffer of %d bytes, %v", cap(o.scratch), err)
	}
}

// After a message that does not become shorter, the Compressor skips similar
// messages: first 1, then 3, 7 and 15, up to maxSkip.
func TestCompressorSkipsAfterMisses(t *testing.T) {
	var c Compressor
	bad, good := randomBytes(1000), bytes.Repeat([]byte("abcd"), 250)
	bad[0], good[0] = byte(TypeUser), byte(TypeUser)
	tries := []int{}
	for i := range 60 {
		skipping := c.backoffs[TypeUser][10].remaining > 0 // the number 1,000 has 10 bits
		if _, ok := c.tryCompress(bad); ok {
			t.Fatal("random bytes became shorter")
		}
		if !skipping {
			tries = append(tries, i)
		}
	}
	if diff := difference([]int{0, 2, 6, 14, 30}, tries); diff != "" {
		t.Error("numbers of the messages that were tried:", diff)
	}
	if _, ok := c.tryCompress(good[:500]); !ok {
		t.Error("a message of another size was skipped")
	}
	if _, ok := c.tryCompress(append([]byte{byte(TypePushPull)}, good[1:]...)); !ok {
		t.Error("a message of another type was skipped")
	}
	for range maxSkip { // the maximum number of skipped messages
		c.tryCompress(good)
	}
	if _, ok := c.tryCompress(good); !ok {
		t.Error("compressible messages are skipped permanently")
	}
	if _, ok := c.tryCompress(good[:minCompress-1]); ok {
		t.Error("a message below the minimum size was compressed")
	}
}

func TestCompressionNeverEnlarges(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		seed := rapid.Uint64().Draw(t, "seed")
		letters := rapid.IntRange(1, 256).Draw(t, "letters") // number of different bytes
		msg := make([]byte, rapid.IntRange(1, 40000).Draw(t, "length"))
		r := rand.New(rand.NewPCG(seed, 0))
		for i := range msg {
			msg[i] = byte(r.IntN(letters))
		}
		msg[0] = byte(TypeUser)
		m, ok := new(Compressor).compress(msg)
		if !ok {
			return
		}
		b := m.Append(nil)
		if len(b) >= len(msg) {
			t.Fatalf("%d bytes became %d bytes", len(msg), len(b))
		}
		got, err := new(Opener).Open(b, nil)
		if err != nil || !bytes.Equal(got.Messages[0].Body, msg[1:]) {
			t.Fatal(err)
		}
	})
}

func TestPacketsDoNotAllocate(t *testing.T) {
	key := mustKey(t, make([]byte, 32))
	ping := (&Ping{SeqNo: 7, Node: "bravo", SourceAddr: []byte{10, 0, 0, 1}, SourcePort: 7946, SourceNode: "alpha"}).Append(nil)
	for name, f := range map[string]*Frame{
		"plain":      {Label: "blue", Checksum: true},
		"sealed":     {Label: "blue", Checksum: true, Key: key, SealVersion: 1},
		"padded":     {Key: key}, // encryption version 0 pads the plaintext
		"compressed": {Compress: new(Compressor)},
	} {
		for what, msgs := range map[string][][]byte{"a ping": {ping}, "a compound": aliveMessages(16)} {
			o, keys, nonce := &Opener{Label: f.Label, Verify: true}, []*Key{key}, new(Nonce)
			if f.Key == nil {
				keys = nil
			}
			buf := make([]byte, 0, 4096)
			n := testing.AllocsPerRun(100, func() {
				packet, err := f.AppendPacket(buf, nonce, msgs)
				if err != nil {
					t.Fatal(err)
				}
				if got, err := o.Open(packet, keys); err != nil || len(got.Messages) != len(msgs) {
					t.Fatal(err)
				}
			})
			if n != 0 {
				t.Errorf("%s, %s: %v allocations", name, what, n)
			}
		}
	}
}

// benchState returns the state of a cluster with n typical members.
func benchState(n int) *State {
	s := &State{Join: true, User: []byte("user state")}
	for i := range n {
		s.Rows = append(s.Rows, Row{
			Name: fmt.Sprintf("node-%05d.dc1", i), Addr: []byte{10, 0, byte(i >> 8), byte(i)}, Port: 7946,
			Meta: []byte("role=web"), Incarnation: uint32(i), State: i % 2, Vsn: usualVersions,
		})
	}
	return s
}

func BenchmarkPacket(b *testing.B) {
	key, err := NewKey(make([]byte, 32))
	if err != nil {
		b.Fatal(err)
	}
	ping := [][]byte{(&Ping{SeqNo: 7, Node: "bravo", SourceAddr: []byte{10, 0, 0, 1}, SourcePort: 7946, SourceNode: "alpha"}).Append(nil)}
	alives := aliveMessages(16)
	for _, c := range []struct {
		name string
		f    Frame
		msgs [][]byte
	}{
		{"ping plain", Frame{}, ping},
		{"ping AES-256", Frame{Key: key, SealVersion: 1}, ping},
		{"ping all", Frame{Label: "blue", Key: key, SealVersion: 1, Checksum: true}, ping},
		{"16 alives plain", Frame{}, alives},
		{"16 alives AES-256", Frame{Key: key, SealVersion: 1}, alives},
		{"16 alives compressed", Frame{Compress: new(Compressor)}, alives},
	} {
		nonce, keys := new(Nonce), []*Key(nil)
		if c.f.Key != nil {
			keys = append(keys, c.f.Key)
		}
		packet, err := c.f.AppendPacket(nil, nonce, c.msgs)
		if err != nil {
			b.Fatal(err)
		}
		b.Run("append/"+c.name, func(b *testing.B) {
			b.ReportAllocs()
			buf := make([]byte, 0, 4096)
			for b.Loop() {
				if _, err := c.f.AppendPacket(buf, nonce, c.msgs); err != nil {
					b.Fatal(err)
				}
			}
		})
		b.Run("open/"+c.name, func(b *testing.B) {
			b.ReportAllocs()
			o := Opener{Label: c.f.Label, Verify: true}
			for b.Loop() {
				if _, err := o.Open(packet, keys); err != nil {
					b.Fatal(err)
				}
			}
		})
	}
}

// BenchmarkState encodes and reads the push/pull message of a node that knows
// 10,000 members.
func BenchmarkState(b *testing.B) {
	const rows = 10_000
	state := benchState(rows)
	key, err := NewKey(make([]byte, 32))
	if err != nil {
		b.Fatal(err)
	}
	for _, c := range []struct {
		name string
		f    Frame
	}{
		{"plain", Frame{}},
		{"AES-256", Frame{Key: key, SealVersion: 1}},
		{"compressed", Frame{Compress: new(Compressor)}},
	} {
		frame := StreamFrame{}
		if c.f.Key != nil {
			frame.Keys = []*Key{c.f.Key}
		}
		encode := func() []byte {
			stream, err := c.f.AppendStream(nil, new(Nonce), state.Append(nil))
			if err != nil {
				b.Fatal(err)
			}
			return stream
		}
		b.Run("append/"+c.name, func(b *testing.B) {
			b.ReportAllocs()
			for b.Loop() {
				encode()
			}
		})
		stream := encode()
		b.Run("read/"+c.name, func(b *testing.B) {
			b.ReportAllocs()
			b.SetBytes(int64(len(stream)))
			for b.Loop() {
				s := NewStreamReader(bytes.NewReader(stream), nil)
				if _, _, err := s.Next(frame); err != nil {
					b.Fatal(err)
				}
				if got, err := s.PushPull(); err != nil || len(got.Rows) != rows {
					b.Fatal(err)
				}
			}
		})
	}
}

// A Compressor reuses its latest result. That must not show in its output.
func TestCompressorRemembersOnlyEqualMessages(t *testing.T) {
	a, b := bytes.Repeat([]byte("\x08abc"), 100), bytes.Repeat([]byte("\x08abd"), 100)
	long := bytes.Repeat(a, 100)
	var reused Compressor
	for i, step := range []struct {
		msg       []byte
		algorithm Algorithm
	}{{a, LZW}, {a, LZW}, {b, LZW}, {b, Snappy}, {b, Snappy}, {long, Snappy}, {b, Snappy}, {a, LZW}} {
		reused.Algorithm = step.algorithm
		got, _ := reused.tryCompress(step.msg)
		want, _ := (&Compressor{Algorithm: step.algorithm}).tryCompress(step.msg)
		if got.Algo != want.Algo || !bytes.Equal(got.Buf, want.Buf) {
			t.Errorf("message %d is compressed differently after the earlier ones", i)
		}
	}
}
