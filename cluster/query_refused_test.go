package cluster

import (
	"context"
	"errors"
	"strings"
	"testing"
	"time"

	"github.com/memberlist/memberlist/memberlisttest"
)

// requestSizes are the sizes of a request in a packet and of one over a stream.
var requestSizes = map[string]int{"short": 10, "long": 10_000}

// After Shutdown, the member is still listed for some seconds.
func TestCallToEndedProcessFailsWithinASecond(t *testing.T) {
	t.Parallel()
	for name, size := range requestSizes {
		t.Run(name, func(t *testing.T) {
			run(t, 3, func(t *testing.T, c *testCluster) {
				time.Sleep(5 * time.Second)
				c.nodes[2].Memberlist().Shutdown()
				begun := time.Now()
				_, err := Query[string, string]{Name: "echo"}.Call(t.Context(), c.nodes[0], "n2", strings.Repeat("x", size))
				if took := time.Since(begun); !errors.Is(err, ErrMemberGone) || took > time.Second {
					t.Errorf("Call returned %v after %v, want ErrMemberGone within a second", err, took)
				}
			})
		})
	}
}

func TestCallOutlastsRefusedConnectionsWhilePacketsPass(t *testing.T) {
	t.Parallel()
	for name, size := range requestSizes {
		t.Run(name, func(t *testing.T) {
			run(t, 2, func(t *testing.T, c *testCluster) {
				slow := Query[string, string]{Name: "slow"}
				_ = slow.Handle(c.nodes[1], func(context.Context, string, string) (string, error) {
					time.Sleep(3 * time.Second)
					return "done", nil
				})
				time.Sleep(time.Minute) // until no connection is kept
				c.net.SetAll(memberlisttest.Conditions{Refuse: 1, Latency: 150 * time.Millisecond})
				time.AfterFunc(2*time.Second, func() { c.net.SetAll(memberlisttest.Conditions{}) })
				if got, err := slow.Call(t.Context(), c.nodes[0], "n1", strings.Repeat("x", size)); got != "done" {
					t.Errorf("Call returned %q, %v", got, err)
				}
			})
		})
	}
}

// A firewall on or near this host refuses a connection at once, however far away
// the member is.
func TestDistantMemberIsNotGoneAfterImmediateRefusal(t *testing.T) {
	t.Parallel()
	run(t, 2, func(t *testing.T, c *testCluster) {
		c.net.SetAll(memberlisttest.Conditions{Latency: 200 * time.Millisecond})
		time.Sleep(time.Minute) // until probes have measured the round trip
		if got := c.nodes[0].host.Load().Core.RoundTrip("n1"); got < 300*time.Millisecond {
			t.Errorf("the link expects an answer within %v, so the member would count as gone", got)
		}
	})
}
