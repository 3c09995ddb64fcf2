package replica

import (
	"math/rand/v2"
	"testing"
	"time"
)

// Two members join, and the later one fails at once. The other one must still be
// asked whether it shares data, but not for ever.
func TestStrangerIsGreeted(t *testing.T) {
	m := NewMember(Options{Self: "self", MaxBytes: 1 << 20, MaxBroadcast: 900, Rand: rand.New(rand.NewPCG(1, 2))})
	m.Start(Time{})
	m.Settle(Time{})
	m.Joined(Time{}, "stays")
	m.Joined(Time{}, "fails")
	m.Left(Time{}, "fails")
	var last time.Duration
	for now := time.Duration(0); now < 2*GoneTimeout; now += time.Second {
		m.Tick(Time{Now: now})
		for _, msg := range m.Take().Messages {
			if msg.To == "stays" {
				last = now
			}
		}
	}
	if last < GoneTimeout/2 || last > GoneTimeout {
		t.Errorf("the last message is sent after %v", last)
	}
}
