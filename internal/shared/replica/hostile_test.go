package replica

import (
	"encoding/binary"
	"fmt"
	"strings"
	"testing"
	"time"
)

// sampleMessages returns messages of all kinds, without Prefix: the broadcasts
// of a store, and the messages that two stores send while they compare their
// data.
func sampleMessages(t testing.TB) (msgs [][]byte) {
	g := newGroup(t, 2, Map)
	for i := range 40 {
		g.stores[0].Put(g.time(0), g.spaces[0], fmt.Sprint(i), strings.Repeat("x", i*50), time.Hour)
	}
	g.stores[1].Put(g.time(1), g.spaces[1], "k", "v", 0)
	for _, b := range g.stores[0].Take().Broadcasts {
		msgs = append(msgs, b.Msg[len(Prefix):])
	}
	g.stores[0].Sync(g.time(0), "m1") // m1 is the name of member 1
	for range 8 {
		for i, s := range g.stores {
			for _, m := range s.Take().Messages {
				msgs = append(msgs, m.Msg[len(Prefix):])
				g.send(i, 1-i, m.Msg)
			}
		}
	}
	return msgs
}

// The fuzz targets start with the messages that sampleMessages returns. There
// must be messages of each kind.
func TestSampleMessagesHaveAllKinds(t *testing.T) {
	seen := make(map[byte]bool)
	for _, m := range sampleMessages(t) {
		seen[m[0]] = true
	}
	if len(seen) != kindNotice { // the highest kind
		t.Errorf("the fuzz targets start with kinds %v, want 1 to %d", seen, kindNotice)
	}
}

func FuzzEntries(f *testing.F)   { fuzzKind(f, kindEntries) }
func FuzzRequested(f *testing.F) { fuzzKind(f, kindRequested) }
func FuzzDigests(f *testing.F)   { fuzzKind(f, kindDigests) }
func FuzzBuckets(f *testing.F)   { fuzzKind(f, kindBuckets) }
func FuzzHashes(f *testing.F)    { fuzzKind(f, kindHashes) }
func FuzzWant(f *testing.F)      { fuzzKind(f, kindWant) }
func FuzzNotice(f *testing.F)    { fuzzKind(f, kindNotice) }

// fuzzKind passes arbitrary messages of one kind to a store. Afterwards, the
// store's size, count and digest must match its entries. The size of the store
// must not exceed its limit. The response must have at most twice the size of
// the message, plus 200 bytes.
func fuzzKind(f *testing.F, kind byte) {
	for _, m := range sampleMessages(f) {
		if m[0] == kind {
			f.Add(m[1:])
		}
	}
	f.Fuzz(func(t *testing.T, body []byte) {
		g := newGroup(t, 1, Map)
		s, sp := g.stores[0], g.spaces[0]
		s.MaxBytes = 1 << 20
		s.Put(g.time(0), sp, "k", "v", 0)
		s.Take()
		_ = s.Receive(g.time(0), append([]byte{kind}, body...))
		sent := 0
		for _, m := range s.Take().Messages {
			sent += len(m.Msg)
		}
		if sent > 2*len(body)+200 {
			t.Errorf("a message of %d bytes causes a response of %d bytes", len(body), sent)
		}
		g.now += time.Hour // entries with a lifetime may expire
		s.Tick(g.time(0))
		var size, count int
		var digest uint64
		for e := range sp.each {
			size += e.size()
			if !e.expired {
				count++
				digest += e.computeHash()
			}
		}
		if size != s.Size() || count != sp.count || digest != sp.digest || size > 2*s.MaxBytes {
			t.Errorf("the store counts %d bytes, %d entries, digest %x; its entries have %d, %d, %x", s.Size(), sp.count, sp.digest, size, count, digest)
		}
	})
}

// The store in this test has 30 values of 1 MiB. One message requests the same
// value 170 times. Another message says that its sender has no entries. The
// size of the response to each message must be limited.
func TestAnswersAreBounded(t *testing.T) {
	g := newGroup(t, 1, Map)
	s, sp := g.stores[0], g.spaces[0]
	large := strings.Repeat("x", MaxValue)
	for i := range 30 {
		s.Put(g.time(0), sp, fmt.Sprint(i), large, 0)
	}
	s.Take()
	repeated := binary.LittleEndian.AppendUint32(appendString([]byte{kindWant}, "m1"), sp.id)
	for range 170 { // the number of key hashes that fit into a packet
		repeated = binary.LittleEndian.AppendUint64(repeated, Hash("1"))
	}
	lacksAll := binary.LittleEndian.AppendUint32(append(appendString([]byte{kindHashes}, "m1"), 0), sp.id)
	lacksAll = append(lacksAll, 0, 1, 0, 0, 0) // k = 0 (there is one bucket), n = 1 (it differs), and its number 0; no hashes
	for what, test := range map[string]struct {
		msg         []byte
		least, most int // total size of the response in bytes
	}{
		"a repeated request":       {repeated, maxAnswer, maxAnswer + MaxValue + MaxValue/100},
		"hashes of an empty store": {lacksAll, 30, 30 * 100}, // a notice of at most 100 bytes for each value
	} {
		if err := s.Receive(g.time(0), test.msg); err != nil {
			t.Fatal(err)
		}
		sent := 0
		for _, m := range s.Take().Messages {
			sent += len(m.Msg)
		}
		if sent < test.least || sent > test.most {
			t.Errorf("%s causes %d bytes, want %d to %d", what, sent, test.least, test.most)
		}
	}
}

// A member sends 10,000 digests at the same time. They differ from the digest
// of the store, so the store would have to visit all its entries for each
// response. To limit the load, it must answer only some of the messages.
func TestManyComparisonsAreBounded(t *testing.T) {
	g := newGroup(t, 1, Map)
	s, sp := g.stores[0], g.spaces[0]
	for i := range 20_000 {
		s.Put(g.time(0), sp, fmt.Sprint(i), "", 0)
	}
	s.Take()
	msg := binary.LittleEndian.AppendUint32(append(appendString([]byte{kindDigests}, "m1"), 0), sp.id)
	msg = binary.LittleEndian.AppendUint64(msg, 1) // a digest that differs from that of the store
	const received = 10_000
	for range received {
		if err := s.Receive(g.time(0), msg); err != nil {
			t.Fatal(err)
		}
	}
	if n := len(s.Take().Messages); n == 0 || n*sp.count > maxWork+sp.count { // maxWork may be exceeded once
		t.Errorf("%d of %d comparisons of 20,000 entries were answered within a second", n, received)
	}
	g.now += time.Second
	if _ = s.Receive(g.time(0), msg); len(s.Take().Messages) != 1 {
		t.Error("a second later no comparison is answered")
	}
}

// A misbehaving member sends entries with very high versions. The other members
// must still be able to overwrite the same key, and to write other keys.
func TestForgedVersions(t *testing.T) {
	g := newGroup(t, 3, Map)
	limit := g.time(0).Wall + maxAhead // higher versions are refused
	for _, version := range []uint64{limit - 1e9, limit + 1e9, maxVersion - 1, maxVersion, 1<<64 - 1} {
		e := &entry{key: "k", value: "forged", writer: "z", version: version}
		msg := appendEntry([]byte{kindEntries}, g.spaces[0].id, e, 0)
		for i := range g.stores {
			_ = g.stores[i].Receive(g.time(i), msg)
		}
		g.deliver()
	}
	if v, _ := g.spaces[0].Get("k"); v.Data != "forged" {
		t.Error("a version within the limit was refused")
	}
	for _, key := range []string{"k", "other"} {
		for i, want := range []string{"first", "second", "third"} {
			if err := g.stores[i].Put(g.time(i), g.spaces[i], key, want, 0); err != nil {
				t.Fatal(err)
			}
			g.deliver()
			for j, sp := range g.spaces {
				if v, _ := sp.Get(key); v.Data != want {
					t.Errorf("member %d has %s = %q, want %q", j, key, v.Data, want)
				}
			}
		}
	}
}
