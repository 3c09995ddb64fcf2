package link

import (
	"testing"
	"testing/synctest"
	"time"
)

func TestHedgeBudget(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const burst, length = 100, 1 << 10
		var h hedge
		check := func(when string, stalled time.Duration, want int) {
			packets := 0
			for range burst {
				if h.take(length, stalled) {
					packets++
				}
			}
			if packets != want {
				t.Errorf("%s: %d of %d messages take a packet, want %d", when, packets, burst, want)
			}
		}
		check("at first", 0, hedgeBudget/length)
		time.Sleep(time.Second)
		check("a second later", time.Second, hedgeBudget/length)
		check("while streams hang", ackValidity, burst)
		h.noteFailure()
		check("after a failure", 0, burst)
		h.noteAck()
		time.Sleep(time.Second)
		check("after an acknowledgement", 0, 0)
	})
}
