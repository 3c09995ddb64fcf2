package outboxtest

import (
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/memberlist/memberlist"
	"github.com/memberlist/memberlist/internal/testutil/testbed"
)

// growAndCrash starts three members with a state, and lets m00 fail.
func (c *cluster) growAndCrash(isHostLost bool) {
	c.setup = func(_ int, conf *memberlist.Config, s *store) {
		conf.PushPullInterval = onlyRepairs
		s.load(1, small)
	}
	c.grow(3)
	if isHostLost {
		c.Partition([]string{"m00"})
	}
	c.Crash("m00")
	_ = c.stores[0].node.Shutdown()
	time.Sleep(10 * time.Second)
}

// createElsewhere starts member i on a new host, without a state.
func (c *cluster) createElsewhere(i int) (s *store, host string) {
	host = c.stores[i].name + "-new"
	c.setup = func(_ int, conf *memberlist.Config, _ *store) {
		conf.Transport, conf.PushPullInterval = c.Transport(host), onlyRepairs
	}
	return c.create(i), host
}

// replace starts member i on a new host, and calls join. Two other members write until
// it is ready.
func (c *cluster) replace(i int, join func(s *store, host string)) (writes []write) {
	s, host := c.createElsewhere(i)
	join(s, host)
	for s.node.CheckReady() != nil {
		for _, writer := range c.without(s)[:2] {
			writes = slices.Concat(writes, c.put(writer, 1, small))
		}
		time.Sleep(20 * time.Millisecond)
	}
	return writes
}

// The members admit a process with a crashed member's name and another address only after
// a ProbeInterval. If it lacks their writes from that time, so do the nodes that load its state.
func TestDeployAfterCrashLosesNoWrite(t *testing.T) {
	for name, test := range map[string]struct {
		preset               testbed.Preset
		isHostLost, isJoined bool
	}{
		"crash":                          {},
		"lost host":                      {isHostLost: true},
		"WAN":                            {preset: testbed.WANPreset},
		"local":                          {preset: testbed.LocalPreset},
		"a member joins the replacement": {isJoined: true},
	} {
		t.Run(name, func(t *testing.T) {
			play(t, func(c *cluster) {
				c.preset = test.preset
				c.growAndCrash(test.isHostLost)
				writes := c.replace(0, func(s *store, host string) {
					if test.isJoined {
						c.join(c.stores[1], host)
					} else {
						c.join(s, "m01")
					}
				})
				for i := 1; i < len(c.stores); i++ {
					c.leave(c.stores[i])
					writes = slices.Concat(writes, c.replace(i, func(s *store, _ string) { c.join(s, "m00-new") }))
				}
				c.wantWithin(3*time.Second, asOfNow(writes), c.stores)
			})
		})
	}
}

// The replacement must not postpone its pull until the members admit it.
func TestMembersLeaveBeforeAdmission(t *testing.T) {
	play(t, func(c *cluster) {
		c.preset = testbed.WANPreset // the admission takes 5 s
		c.growAndCrash(false)
		s, _ := c.createElsewhere(0)
		c.join(s, "m01")
		writes := c.put(c.stores[2], 1, small)
		time.Sleep(100 * time.Millisecond)
		var leaves sync.WaitGroup
		for _, member := range c.without(s) {
			leaves.Go(func() { c.leave(member) })
		}
		leaves.Wait()
		c.wantWithin(3*time.Second, writes, []*store{s})
	})
}
