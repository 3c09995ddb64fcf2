package outboxtest

import (
	"testing"
	"time"
)

// A gateway can have the only copy of a write without ever calling Put: a client
// has handed it over with SendReliable, or the writer has crashed.
func TestGatewayWarnsOfLostForwardedWrite(t *testing.T) {
	for outage, wantLost := range map[time.Duration]bool{3 * time.Second: false, time.Minute: true} {
		t.Run(outage.String(), func(t *testing.T) {
			play(t, func(c *cluster) {
				c.growWithGateways(withOutbox)
				gateway := c.stores[0]
				c.Partition([]string{gateway.name})
				gateway.outbox.Forward("key", encode("key", small))
				time.Sleep(outage)
				c.Heal()
				time.Sleep(2 * time.Minute)
				c.leaveLosing(gateway, wantLost)
				_, has := c.stores[2].get("key")
				if isLost := !has; isLost != wantLost || gateway.hasWarned() != wantLost {
					t.Errorf("the write is lost: %t, want %t; the gateway logs:\n%s", isLost, wantLost, gateway.log.String())
				}
			})
		})
	}
}
