package sim

import (
	"fmt"
	"testing"
	"time"

	"github.com/memberlist/memberlist/internal/core/swim"
	"github.com/memberlist/memberlist/internal/core/wire"
	"github.com/memberlist/memberlist/internal/testutil/longtest"
)

// replay simulates an attacker who has no key, but has recorded an encrypted
// ping of the given sender. The attacker sends this ping to each target 2,000
// times per second.
func (s *Sim) replay(sender *Node, targets []*Node) {
	addr := s.hosts[sender.host].addr
	ping := wire.Ping{SeqNo: 7, SourceAddr: addr.Addr().AsSlice(), SourcePort: addr.Port(), SourceNode: sender.Name}
	source := swim.Arrival{Addr: addr, Authenticated: true} // the recorded ping is encrypted with the right key
	s.Every(500*time.Microsecond, func() bool {
		for _, to := range targets {
			to.machine.Ping(s.time(), source, &ping, nil)
			to.act()
		}
		return true
	})
}

// TestReplayedPings replays a recorded ping of a node that has left. Each
// broadcast is sent only a limited number of times, and some are sent together
// with the reply to a ping. So the replies to the attacker must not contain
// broadcasts: as many must arrive at the members as without the attack.
func TestReplayedPings(t *testing.T) {
	longtest.Require(t)
	const messages = 20
	// run returns how many messages all nodes have received together, and how
	// many nodes have received an update of metadata.
	run := func(t *testing.T, size int, attacked bool) (received, updated int) {
		s := New(Options{Seed: 11, Settings: LAN(), Network: lan()})
		s.Bootstrap(size+1, time.Second)
		must(t, s.RunUntil(20*time.Second))
		gone := s.nodes[size]
		gone.Leave()
		must(t, s.RunUntil(25*time.Second))
		gone.Crash()
		must(t, s.RunUntil(70*time.Second))
		if attacked {
			s.replay(gone, s.nodes[:5])
		}
		for i := range messages {
			s.After(time.Duration(i)*50*time.Millisecond, func() { s.nodes[1].Broadcast(fmt.Appendf(nil, "message %d", i)) })
		}
		s.After(time.Second, func() { s.nodes[2].Update([]byte("new")) })
		must(t, s.RunUntil(s.Now()+4*time.Second))
		for _, n := range s.nodes[:size] {
			for i := range messages {
				if n.Received(fmt.Sprintf("message %d", i)) {
					received++
				}
			}
			if x, _ := n.machine.Lookup(s.nodes[2].Name); string(x.Meta) == "new" {
				updated++
			}
		}
		return received, updated
	}
	for _, size := range []int{5, 200} {
		t.Run(fmt.Sprint(size), func(t *testing.T) {
			received, updated := run(t, size, false)
			attackedReceived, attackedUpdated := run(t, size, true)
			t.Logf("of %d messages %d arrive, %d under replays; of %d updates %d and %d",
				size*messages, received, attackedReceived, size, updated, attackedUpdated)
			if attackedReceived < received || attackedUpdated < updated {
				t.Error("replayed pings must not use up the transmissions of broadcasts")
			}
		})
	}
}

// TestReplaysDoNotHideFailure replays a recorded ping of a member that has
// crashed. All nodes must detect the crash at most one second later than
// without this attack.
func TestReplaysDoNotHideFailure(t *testing.T) {
	longtest.Require(t)
	detectionTime := func(t *testing.T, size int, attacked bool) time.Duration {
		s := New(Options{Seed: 3, Settings: LAN(), Network: lan()})
		s.Bootstrap(size, time.Second)
		must(t, s.RunUntil(time.Minute))
		dead := s.nodes[size-1]
		dead.Crash()
		if attacked {
			s.replay(dead, s.nodes[:3])
		}
		took, err := s.Await(s.Settings().ConvergenceTime(size), 100*time.Millisecond)
		must(t, err)
		return took
	}
	for _, size := range []int{5, 200} {
		if normal, attacked := detectionTime(t, size, false), detectionTime(t, size, true); attacked > normal+time.Second {
			t.Errorf("among %d a crash is known after %v, and after %v under replays", size, normal, attacked)
		}
	}
}
