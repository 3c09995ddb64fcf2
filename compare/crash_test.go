package compare

import (
	"fmt"
	"log"
	"net"
	"net/netip"
	"testing"
	"testing/synctest"
	"time"

	"github.com/memberlist/memberlist/compare/adapter/ours"
	"github.com/memberlist/memberlist/compare/adapter/reference"
	"github.com/memberlist/memberlist/compare/harness"
	"github.com/memberlist/memberlist/internal/memnet"
	"github.com/memberlist/memberlist/internal/test/nodetest"
)

// The reference logs each stream that it accepts, so an empty log also shows
// that it is not watched.
func TestReferenceLearnsOfACrashAndLogsNothing(t *testing.T) {
	if raceDetector {
		t.Skip("the reference has data races")
	}
	synctest.Test(t, func(t *testing.T) {
		var network memnet.Network
		var logged nodetest.SafeBuffer
		var nodes []harness.Node
		var lastPort *memnet.Node
		for i := range 5 {
			addr := netip.AddrPortFrom(netip.AddrFrom4([4]byte{10, 0, 0, byte(i + 1)}), 7946)
			s := harness.Settings{Name: fmt.Sprint("n", i), Bind: addr.Addr().String(), Port: 7946, Protocol: 2, PacketSize: 1400, Timers: harness.LANTimers()}
			s.PushPullInterval = 0
			create := ours.NewInMemory
			if i < 3 {
				create, s.Logger = reference.NewInMemory, log.New(&logged, s.Name+" ", 0)
			}
			n, err := create(s, func(receive harness.Receive) *memnet.Node {
				lastPort = network.Attach(s.Name, net.UDPAddrFromAddrPort(addr), receive)
				return lastPort
			})
			if err != nil {
				t.Fatal(err)
			}
			defer time.Sleep(time.Minute) // until the timers of the reference have ended
			defer n.Shutdown()
			for _, other := range nodes {
				if _, err := n.Join(other.Addr()); err != nil {
					t.Fatal(err)
				}
			}
			nodes = append(nodes, n)
		}
		synctest.Wait()
		afterJoins := len(logged.String())
		time.Sleep(5 * time.Minute)
		lastPort.Shutdown()
		lastPort.CloseStreams()
		time.Sleep(100 * time.Millisecond)
		for _, n := range nodes[:4] {
			if got := n.NumMembers(); got != 4 {
				t.Errorf("%s lists %d members 100 ms after the crash", n.Name(), got)
			}
		}
		if lines := logged.String()[afterJoins:]; lines != "" {
			t.Errorf("the reference has logged:\n%s", lines)
		}
	})
}
