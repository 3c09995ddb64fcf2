package link

import (
	"sync/atomic"
	"testing"
	"time"
)

// race sends a message to "a" and "b", and counts the calls of Slow for "a".
func (w *world) race() (slow *atomic.Int32) {
	slow, race := new(atomic.Int32), NewRace(true)
	m := Message{To: "b", Data: data("x"), Need: Reliable, Ordered: true, Race: race, Late: func() {}}
	w.Send(m)
	m.To, m.Slow = "a", func() { slow.Add(1) }
	w.Send(m)
	return slow
}

func TestRaceFindsSlowMember(t *testing.T) {
	const long = 250 * time.Millisecond
	for name, test := range map[string]struct {
		a, b, neighbor time.Duration // their delays
		isNear         bool
		isSlow         bool
		bypasses       int32
	}{
		"slow":               {a: long, isNear: true, isSlow: true, bypasses: 1},
		"somewhat slower":    {a: long, b: long / 3, isNear: true},
		"own line is slow":   {a: long, b: long, isNear: true},
		"slow in other zone": {a: long, isSlow: true, bypasses: 1},
		"zone is slow":       {a: long, neighbor: long, isSlow: true},
	} {
		t.Run(name, func(t *testing.T) {
			inWorld(t, func(t *testing.T, w *world) {
				for _, m := range []Member{member("a", 1), member("neighbor", 3)} {
					m.Zone, m.Near = "z", test.isNear
					w.SetMember(m)
				}
				w.set(1, host{delay: test.a})
				w.set(2, host{delay: test.b})
				w.set(3, host{delay: test.neighbor})
				w.race()
				if w.after(long); w.IsSlow("a") != test.isSlow || (w.Backlog() == 0) != test.isSlow {
					t.Errorf("IsSlow returns %v, and the backlog is %d", w.IsSlow("a"), w.Backlog())
				}
				time.Sleep(time.Second)
				slow := w.race()
				atOnce := slow.Load()
				if w.after(time.Second); atOnce != test.bypasses || slow.Load() != test.bypasses {
					t.Errorf("Slow was called %d times at once and %d in all, want %d", atOnce, slow.Load(), test.bypasses)
				}
				w.set(1, host{})
				w.race()
				if w.after(time.Second); w.IsSlow("a") {
					t.Error("the member has recovered, but counts as slow")
				}
			})
		})
	}
}
