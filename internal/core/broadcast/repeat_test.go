package broadcast

import (
	"fmt"
	"testing"
	"time"

	"github.com/memberlist/memberlist/internal/core/swim"
)

func TestKeptBroadcastsAreRecentAndLimited(t *testing.T) {
	var sent recentBroadcasts
	start := time.Now()
	sent.add([][]byte{[]byte("old")}, start)
	sent.add([][]byte{[]byte("old")}, start.Add(2*time.Second)) // a repetition does not make it recent
	sent.add([][]byte{[]byte("new")}, start.Add(2*time.Second))
	if got := len(sent.since(start.Add(time.Second))); got != 1 {
		t.Errorf("%d recent messages, want 1", got)
	}
	for _, size := range []int{10, 1000} {
		for i := range 2 * maxRepeated {
			sent.add([][]byte{fmt.Appendf(nil, "%*d", size, i)}, start.Add(time.Minute))
		}
		if got, want := len(sent.since(start)), min(maxRepeated, maxRepeatedBytes/size); got != want {
			t.Errorf("%d messages of %d bytes are kept, want %d", got, size, want)
		}
	}
}

func TestRepetitionsDisplaceNoBroadcast(t *testing.T) {
	var sent recentBroadcasts
	start := time.Now()
	sent.add([][]byte{[]byte("first")}, start)
	for range 3 {
		sent.add([][]byte{make([]byte, maxRepeatedBytes/2)}, start)
	}
	if got := len(sent.since(start.Add(-1))); got != 2 {
		t.Errorf("%d messages are kept, want 2", got)
	}
}

func TestOnlyANodeWithAZoneRepeats(t *testing.T) {
	for hasZone, want := range map[bool][]string{true: {"2:a"}, false: nil} {
		n := newTestNode(t, 1, script("a"), func(o *Options) { o.HasZone = hasZone })
		n.wantSend("1:a")
		n.repeat(swim.Repeat{To: member(2), MaxAge: time.Minute})
		n.wantSent(want...)
		n.slow = "2"
		n.repeat(swim.Repeat{To: member(2), MaxAge: time.Minute})
		n.wantSent()
	}
}
