package shards

import (
	"bytes"
	"encoding/hex"
	"math/rand/v2"
	"reflect"
	"testing"
	"time"
)

// Members of different versions must understand each other.
func TestFormat(t *testing.T) {
	msg := Message{Report, "a", 1, 200, 2, 3, 4, time.Second, true, true, false, SetOf(0, 199), SetOf(0, 1, 2, 3, 4, 5, 6, 7, 9), true, 0, false, Extension{}}
	const want = "0207" + "0100000000000000" + "0200000000000000" + "0300000000000000" + "0400000000000000" +
		"c801" + "e807" + "0161" + "040000c601" + "0901ff02000000000000"
	if got := hex.EncodeToString(msg.Append(nil)); got != want {
		t.Errorf("encoded as\n%s, want\n%s", got, want)
	}
	msg.MapsDigest, msg.Stale = 5, true
	wantState := "020f" + want[4:] + "0500000000000000"
	decoded, err := Decode(msg.Append(nil))
	if got := hex.EncodeToString(msg.Append(nil)); got != wantState || err != nil || !reflect.DeepEqual(decoded, msg) {
		t.Errorf("encoded as\n%s, want\n%s; decoded as %+v, %v", got, wantState, decoded, err)
	}
	msg.Extension = Extension{SetOf(1), 6, SetOf(2), []Crash{{SetOf(3), 2, -time.Second, "c", 9, 10 * ms}}, Side{7, 8}, "b"}
	wantExtension := wantState + "020001" + "020002" + "0162" + "060708" + "01" + "020003" + "02" + "e807" + "0163" + "0900000000000000" + "0a"
	decoded, err = Decode(msg.Append(nil))
	if got := hex.EncodeToString(msg.Append(nil)); got != wantExtension || err != nil || !reflect.DeepEqual(decoded, msg) {
		t.Errorf("encoded as\n%s, want\n%s; decoded as %+v, %v", got, wantExtension, decoded, err)
	}
}

func TestMessagesAreDecoded(t *testing.T) {
	for seed := range 10 * seeds() {
		r := rand.New(rand.NewPCG(seed, 0))
		count := 1 + r.IntN(4096)
		msg := Message{Kind: Report, From: "node", Process: r.Uint64(), Count: count, Settled: r.IntN(2) == 0,
			Shards: SetOf(r.Perm(count)[:r.IntN(count+1)]...), Bids: SetOf(r.Perm(count)[:r.IntN(min(count, 30))]...)}
		encoded := msg.Append(nil)
		if got, err := Decode(encoded); err != nil || !reflect.DeepEqual(got, msg) || len(encoded) > 700 {
			t.Fatalf("seed %d: %+v has %d bytes, and is decoded as %+v, %v", seed, msg, len(encoded), got, err)
		}
		if _, err := Decode(encoded[:r.IntN(len(encoded))]); err == nil {
			t.Fatalf("seed %d: a part of %+v is accepted", seed, msg)
		}
	}
}

// FuzzReceive passes any message to a member that runs shards.
func FuzzReceive(f *testing.F) {
	for kind := range Introduce + 2 {
		extension := Extension{SetOf(1), 1 << 61, SetOf(15), []Crash{{SetOf(3), 2, -time.Second, "c", 9, 10 * ms}}, Side{1, 2}, "n1"}
		f.Add((&Message{Kind: kind, Count: 16, Shards: SetOf(1, 15), Extension: extension}).Append(nil))
		f.Add((&Message{Kind: kind, Count: 16, Ref: 1 << 61, Shards: SetOf(1, 15), Bids: SetOf(2)}).Append(nil))
	}
	f.Fuzz(func(t *testing.T, b []byte) {
		msg, err := Decode(b)
		if err != nil {
			return
		}
		if again, err := Decode(msg.Append(nil)); err != nil || !bytes.Equal(again.Append(nil), msg.Append(nil)) {
			t.Fatalf("%+v is decoded as %+v, %v", msg, again, err)
		}
		w := newWorld(1, 16)
		w.startAll(2)
		msg.From, msg.Process = "n1", w.byName["n1"].Process
		w.send(Envelope{"n0", msg})
		w.sleep(5 * time.Second)
		if len(msg.Crashes) > 0 {
			w.sleep(maxCrashWait * 3 / 2)
		}
		if err := w.check(); err != nil || w.overlaps > 0 {
			t.Errorf("after %+v: %d shards ran twice: %v", msg, w.overlaps, err)
		}
	})
}
