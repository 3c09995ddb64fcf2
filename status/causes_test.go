package status_test

import (
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/memberlist/memberlist/internal/testutil/testbed"
	"github.com/memberlist/memberlist/memberlisttest"
	"github.com/memberlist/memberlist/status"
)

// A member fails, and later its host refuses connections. That changes the cause
// if the process had seemed paused, but not if the host has booted again.
func TestCauseAfterHostRefuses(t *testing.T) {
	for _, tc := range []struct {
		fail          func(*memberlisttest.Network)
		before, after string
	}{
		{func(n *memberlisttest.Network) { n.Pause("b") }, "process_paused", "process_ended"},
		{func(n *memberlisttest.Network) { n.Partition([]string{"b"}) }, "host_down", "host_down"},
	} {
		synctest.Test(t, func(t *testing.T) {
			network := testbed.New(t)
			h := status.Handler(network.Create(network.Config("a")))
			b := network.Create(network.Config("b"))
			network.Join(b, "a")
			network.Join(network.Create(network.Config("c")), "a")
			// watch reads the data as an open page does.
			watch := func(d time.Duration, code string) {
				t.Helper()
				var text string
				for end := time.Now().Add(d); time.Now().Before(end); time.Sleep(time.Second) {
					text = get(h, "/json", "").Body.String()
				}
				if !strings.Contains(text, `"code":"`+code+`"`) {
					t.Errorf("after %v, the cause is not %s: %.700s", d, code, text)
				}
			}
			time.Sleep(5 * time.Second)
			tc.fail(network.Network)
			watch(2*time.Minute, tc.before) // the listen backlog of the paused process becomes full
			network.Crash("b")
			b.Shutdown()
			network.Heal()
			watch(20*time.Second, tc.after)
		})
	}
}
