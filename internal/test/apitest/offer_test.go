package apitest

import (
	"testing"
	"time"

	"github.com/memberlist/memberlist/memberlisttest"
)

// A member gets no packets, and its proxy restarts. If it were watched, that would
// look like a crash.
func TestMemberWithoutUDPSurvivesReset(t *testing.T) {
	withWatchedCluster(t, 3, func(c *watchedCluster) {
		c.setLinks("proxied", memberlisttest.Conditions{NoUDP: true})
		c.start("proxied")
		c.join("proxied", "n0")
		time.Sleep(5 * time.Second)
		c.WantComplete(0)
		c.setLinks("proxied", memberlisttest.Conditions{NoUDP: true, Refuse: 1})
		c.reset("proxied")
		c.wantNoFailureFor(time.Second)
	})
}
