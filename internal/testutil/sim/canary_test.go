package sim

import (
	"fmt"
	"testing"
	"time"

	"github.com/memberlist/memberlist/internal/core/wire"
	"github.com/memberlist/memberlist/internal/testutil/longtest"
)

// TestJoinsDespiteCanary restarts one member, the canary, with a new delegate
// protocol version that the others do not support. The others must refuse it,
// but other new nodes must still be able to join.
func TestJoinsDespiteCanary(t *testing.T) {
	versions := func(delegate uint8) wire.Versions { // protocol versions 1 to 5, and one delegate version
		return wire.Versions{PMin: 1, PMax: 5, PCur: 2, DMin: delegate, DMax: delegate, DCur: delegate}
	}
	for _, size := range []int{5, longtest.Pick(50, 200)} {
		t.Run(fmt.Sprint(size), func(t *testing.T) {
			set := LAN()
			set.Versions = versions(1)
			s := New(Options{Seed: 5, Settings: set, Network: lan()})
			s.Bootstrap(size, time.Second)
			must(t, s.RunUntil(20*time.Second))
			join := func(n, seed *Node) (joined bool) {
				n.Join(seed, func(ok bool) { joined = ok })
				must(t, s.RunUntil(s.Now()+3*time.Second))
				return joined
			}
			s.nodes[3].Kill()
			s.opt.Settings.Versions = versions(2)
			canary := s.Restart(s.nodes[3], nil)
			s.opt.Settings.Versions = versions(1)
			if join(canary, s.nodes[0]) {
				t.Error("the canary must not join")
			}
			// Node 1 receives an alive message of the canary, which
			// contains the new versions, and gossips it to the others.
			canary.Update([]byte("canary"))
			at := s.hosts[canary.host].addr
			s.nodes[1].machine.Alive(s.time(), &wire.Alive{
				Incarnation: 2, Node: canary.Name, Addr: at.Addr().AsSlice(), Port: at.Port(), Meta: []byte("canary"), Vsn: versions(2).Append(nil),
			})
			s.nodes[1].act()
			must(t, s.RunUntil(s.Now()+5*time.Second))
			if x, _ := s.nodes[2].machine.Lookup(canary.Name); x.Versions != versions(2) {
				t.Fatalf("the versions of the canary are not known: %+v", x.Versions)
			}
			for i := range 10 {
				n := s.Start(fmt.Sprintf("new-%d", i), nil)
				if !join(n, s.nodes[i%3]) {
					t.Errorf("join %d is refused", i)
				}
				// There are size+i+1 nodes. The new node may lack the canary
				// and one more.
				if known := n.machine.NumAlive(); known < size+i-1 {
					t.Errorf("new node %d knows %d members, want %d", i, known, size+i-1)
				}
			}
		})
	}
}
