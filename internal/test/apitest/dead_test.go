package apitest

// This file tests the broadcasts to and from a member that was declared dead, but runs.

import (
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/memberlist/memberlist"
	"github.com/memberlist/memberlist/memberlisttest"
)

// startGossipers starts members that forward. The first must be a.
func (s *virtualCluster) startGossipers(names ...string) (all []*gossiper) {
	for _, name := range names {
		g := &gossiper{forwards: true, copies: make(map[uint32]int)}
		g.node = s.start(name, lan, func(c *memberlist.Config) { c.Delegate = g })
		all = append(all, g)
	}
	s.waitForMembers(strings.Join(names, " "), names...)
	time.Sleep(10 * time.Second)
	return all
}

func TestStalledMemberGetsBroadcastsAfterItsDeath(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newVirtualCluster(t)
		all := s.startGossipers("a", "b", "c", "d")
		s.Pause("a")
		s.waitForMembers("b c d", "b", "c", "d")
		writeAtRate(all[1:], 50, 10, 100)
		time.Sleep(time.Second)
		s.Resume("a")
		time.Sleep(time.Second)
		wantReceived(t, all, 50)
	})
}

// A member that cannot send loses all others in the end, and then keeps its queue.
func TestMuteMemberKeepsOnlyItsOwnBroadcasts(t *testing.T) {
	for _, members := range []string{"a b c", "a b c d", "a b c d e f g h"} {
		synctest.Test(t, func(t *testing.T) {
			const writes = 1200
			s, names := newVirtualCluster(t), strings.Fields(members)
			all := s.startGossipers(names...)
			for _, name := range names[1:] {
				s.Link("a", name).Set(memberlisttest.Conditions{Cut: true})
			}
			writeAtRate(all[1:], writes, 30, 100)
			if queued := all[0].queue.NumQueued(); queued > 0 {
				t.Errorf("among %s, it would replay %d broadcasts", members, queued)
			}
			all[0].write(writes, 100)
			time.Sleep(time.Second)
			s.SetAll(memberlisttest.Conditions{})
			time.Sleep(10 * time.Second)
			wantReceived(t, all[1:], writes+1)
		})
	}
}
