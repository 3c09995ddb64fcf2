package outboxtest

// This file checks that few transmissions and a short TCPTimeout leave an Outbox
// as quick and as patient as it is with the LAN preset.

import (
	"fmt"
	"testing"
	"time"

	"github.com/memberlist/memberlist"
	"github.com/memberlist/memberlist/internal/testutil/testbed"
)

// playWithLowSettings runs a test with the local preset, and with a program's own
// low settings. The cluster has the given size, and its first members are gateways.
func playWithLowSettings(t *testing.T, size, gateways int, test func(c *cluster)) {
	for name, preset := range map[string]testbed.Preset{"local preset": testbed.LocalPreset, "own settings": testbed.LANPreset} {
		t.Run(fmt.Sprintf("%s, %d members", name, size), func(t *testing.T) {
			play(t, func(c *cluster) {
				c.preset = preset
				c.setup = func(i int, conf *memberlist.Config, s *store) {
					conf.Stateless, s.isGateway = i < gateways, i < gateways
					if preset == testbed.LANPreset {
						conf.RetransmitMult, conf.TCPTimeout = 2, 2*time.Second
					}
				}
				c.grow(size)
				test(c)
			})
		})
	}
}

// The number of transmissions doubles from nine members to ten.
func TestFewTransmissionsStillUseRing(t *testing.T) {
	for _, size := range []int{5, 9, 10} {
		playWithLowSettings(t, size, 0, func(c *cluster) {
			for _, writer := range c.stores {
				c.wantWithin(20*time.Millisecond, c.put(writer, 1, small), c.stores)
				time.Sleep(time.Second)
			}
		})
	}
}

func TestShortTimeoutLosesNoGatewayWrite(t *testing.T) {
	playWithLowSettings(t, 5, 1, func(c *cluster) {
		writes := c.writeInOutage([]string{"m00"}, 10*time.Second)
		c.wantWithin(afterDeath, asOfNow(writes), c.stores[1:])
	})
}

func TestStoppedMemberIsNoBacklog(t *testing.T) {
	playWithLowSettings(t, 5, 0, func(c *cluster) {
		_ = c.stores[1].node.Shutdown()
		c.writeWithoutBacklog(c.stores[0])
		c.Partition([]string{"m02"}) // a silent host is declared dead later
		c.writeWithoutBacklog(c.stores[0])
	})
}

// writeWithoutBacklog writes until the node has checked its queues at least once.
func (c *cluster) writeWithoutBacklog(writer *store) {
	c.t.Helper()
	for range 40 {
		c.put(writer, 1, small)
		time.Sleep(time.Second)
		if problem := backlogOf(writer); problem != "" {
			c.t.Fatal(problem)
		}
	}
}

// Each retry would add to the work of a NotifyMsg that is already slow.
func TestSlowMemberGetsBundleOnce(t *testing.T) {
	playWithLowSettings(t, 2, 0, func(c *cluster) {
		writer, slow := c.stores[0], c.stores[1]
		release := slow.block()
		c.put(writer, 1, large)
		time.Sleep(9 * time.Second)
		release()
		time.Sleep(aboutASecond)
		if calls, buffered := slow.calls.Load(), writer.outbox.Buffered(); calls != 1 || buffered > 0 {
			c.t.Errorf("NotifyMsg was called %d times, and %d bytes wait; want 1 and 0", calls, buffered)
		}
	})
}
