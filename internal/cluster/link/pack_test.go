package link

import (
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/memberlist/memberlist/internal/core/wire"
)

func TestSendAllFillsPackets(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		var want, got []string
		var msgs [][]byte
		for _, size := range []int{40, 41, 42, 90, 1, 2, 3} {
			want = append(want, strings.Repeat("x", size))
			msgs = append(msgs, data(strings.Repeat("x", size)))
		}
		w.SendAll("a", msgs)
		for _, p := range w.packets {
			err := Unpack([]byte(p[len(wire.SharedDataPrefix):]), func(msg []byte) { got = append(got, string(msg)) })
			if err != nil || len(p) > maxPacket {
				t.Errorf("a packet has %d bytes: %v", len(p), err)
			}
		}
		if !slices.Equal(got, want) || len(w.packets) != 4 {
			t.Errorf("%d packets have %q", len(w.packets), got)
		}
	})
}

// A stream may bundle what it carries, and no receiver unpacks twice.
func TestSendAllPacksNothingForStreamOrRelay(t *testing.T) {
	msgs := [][]byte{data("one"), data("two")}
	inWorld(t, func(t *testing.T, w *world) {
		w.set(1, host{noPackets: true})
		w.Doubt("a")
		w.after(2 * time.Second)
		w.SendAll("a", msgs)
		if got := w.after(time.Second); !slices.Equal(slices.Sorted(slices.Values(got)), []string{"one", "two"}) {
			t.Errorf("the streams have %q", got)
		}
	})
	inWorld(t, func(t *testing.T, w *world) {
		w.AddRelays([]string{"a", "b"})
		w.breakLink(t, cutOff)
		w.SendAll("a", msgs)
		if !w.hasSent("\x01aone") || !w.hasSent("\x01atwo") {
			t.Errorf("the packets are %q", w.packets)
		}
	})
}
