package restarts

// These tests have members that stop shortly after each other.

import (
	"fmt"
	"sync"
	"testing"
	"time"

	"github.com/memberlist/memberlist/internal/testutil/longtest"
)

func TestIdleStopWithinSecondIsJoint(t *testing.T) {
	longtest.Require(t)
	for _, gap := range []time.Duration{20 * time.Millisecond, 450 * time.Millisecond} {
		for name, p := range map[string]program{"plain": plain, "without Drain": {noDrain: true}, "late maps": {lateMaps: true}} {
			t.Run(fmt.Sprint(name, "/", gap), func(t *testing.T) {
				inWorld(t, func(w *world) {
					w.begin(p, abc...)
					time.Sleep(5 * time.Second)
					var stops sync.WaitGroup
					for _, name := range abc {
						stops.Go(func() {
							if err := w.stop(name); err != nil {
								w.t.Error(err)
							}
						})
						time.Sleep(gap)
					}
					stops.Wait()
					w.start(p, "a")
					w.wantServes("a")
				})
			})
		}
	}
}

// Only an idle member with a Dir waits for the others, and its shards have moved by then.
func TestCloseWaitsOnlyWhileIdle(t *testing.T) {
	for name, c := range map[string]struct {
		program
		isBusy bool
		limit  time.Duration
	}{
		"idle":               {plain, false, 1500 * time.Millisecond},
		"after a slow drain": {program{linger: time.Second}, false, 1500 * time.Millisecond},
		"busy":               {plain, true, 500 * time.Millisecond},
		"without a Dir":      {program{noDir: true}, false, 500 * time.Millisecond},
		"without maps":       {program{noMap: true}, false, 500 * time.Millisecond},
	} {
		t.Run(name, func(t *testing.T) {
			inWorld(t, func(w *world) {
				w.begin(c.program, abc...)
				var writes sync.WaitGroup
				defer writes.Wait()
				writes.Go(func() {
					for i := 0; c.isBusy && i < 20; i++ {
						time.Sleep(50 * time.Millisecond)
						if err := w.write("b"); err != nil {
							w.t.Error(err)
						}
					}
				})
				begun := time.Now()
				err := w.stop("a")
				w.t.Log("Drain and Close take", time.Since(begun))
				if err != nil || time.Since(begun) > c.limit {
					w.t.Errorf("Drain and Close return %v after %v", err, time.Since(begun))
				}
			})
		})
	}
}
