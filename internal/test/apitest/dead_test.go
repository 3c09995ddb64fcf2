package apitest

// This file tests the broadcasts to and from a member that was declared dead, but runs.

import (
	"io"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/memberlist/memberlist"
	. "github.com/memberlist/memberlist/internal/testutil/nodetest"
	"github.com/memberlist/memberlist/memberlisttest"
)

// startThreeGossipers starts the members a, b and c.
func (s *virtualCluster) startThreeGossipers(log io.Writer) (all []*gossiper) {
	for _, name := range []string{"a", "b", "c"} {
		g := &gossiper{forwards: true, copies: make(map[uint32]int)}
		g.node = s.start(name, lan, func(c *memberlist.Config) { c.Delegate, c.Logger, c.LogOutput = g, nil, log })
		all = append(all, g)
	}
	s.waitForMembers("a b c", "a", "b", "c")
	time.Sleep(10 * time.Second)
	return all
}

func TestStalledMemberGetsBroadcastsAfterItsDeath(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newVirtualCluster(t)
		all := s.startThreeGossipers(t.Output())
		s.Pause("c")
		s.waitForMembers("a b", "a", "b")
		writeAtRate(all[:2], 50, 10, 100)
		time.Sleep(time.Second)
		s.Resume("c")
		time.Sleep(time.Second)
		wantReceived(t, all, 50)
	})
}

// It would replay them on its return. Its own write is lost too, and Leave says so.
func TestMuteMemberCollectsNoBroadcasts(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s, log := newVirtualCluster(t), new(SafeBuffer)
		all := s.startThreeGossipers(log)
		mute := all[2]
		s.Link("c", "a").Set(memberlisttest.Conditions{Cut: true})
		s.Link("c", "b").Set(memberlisttest.Conditions{Cut: true})
		s.waitForMembers("c", "c")
		writeAtRate(all[:2], 50, 10, 100)
		time.Sleep(time.Second)
		wantReceived(t, all, 50)
		mute.write(50, 100)
		time.Sleep(time.Second)
		if queued := mute.queue.NumQueued(); queued > 0 {
			t.Errorf("%d broadcasts are queued", queued)
		}
		if err := mute.node.Leave(time.Second); !strings.Contains(log.String(), "may be lost") {
			t.Errorf("Leave has returned %v without a warning", err)
		}
	})
}

func TestUnpluggedMemberKeepsItsBroadcasts(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newVirtualCluster(t)
		all := s.startThreeGossipers(t.Output())
		s.Partition([]string{"c"})
		s.waitForMembers("c", "c")
		writeAtRate(all[2:], 50, 10, 100)
		s.Heal()
		time.Sleep(10 * time.Second)
		wantReceived(t, all, 50)
	})
}
