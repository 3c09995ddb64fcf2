package packet

import (
	"fmt"
	"testing"
	"time"
)

func TestSentBroadcastsAreRecentAndLimited(t *testing.T) {
	var sent sentBroadcasts
	start := time.Now()
	sent.add([]byte("old"), start)
	sent.add([]byte("old"), start.Add(2*time.Second)) // a repetition does not make it recent
	sent.add([]byte("new"), start.Add(2*time.Second))
	if got := sent.since(start.Add(time.Second)).Len(); got != 1 {
		t.Errorf("%d recent messages, want 1", got)
	}
	for _, size := range []int{10, 1000} {
		for i := range 2 * maxRepeated {
			sent.add(fmt.Appendf(nil, "%*d", size, i), start.Add(time.Minute))
		}
		if got, want := sent.since(start).Len(), min(maxRepeated, maxRepeatedBytes/size); got != want {
			t.Errorf("%d messages of %d bytes are kept, want %d", got, size, want)
		}
	}
}

func TestRepetitionsDisplaceNoBroadcast(t *testing.T) {
	var sent sentBroadcasts
	start := time.Now()
	sent.add([]byte("first"), start)
	for range 3 {
		sent.add(make([]byte, maxRepeatedBytes/2), start)
	}
	if got := sent.since(start.Add(-1)).Len(); got != 2 {
		t.Errorf("%d messages are kept, want 2", got)
	}
}
