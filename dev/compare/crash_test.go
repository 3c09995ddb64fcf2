package compare

import (
	"fmt"
	"log"
	"net"
	"net/netip"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/memberlist/memberlist/dev/compare/adapter/ours"
	"github.com/memberlist/memberlist/dev/compare/adapter/reference"
	"github.com/memberlist/memberlist/dev/compare/harness"
	"github.com/memberlist/memberlist/internal/core/memnet"
	"github.com/memberlist/memberlist/internal/testutil/nodetest"
)

// An inMemoryLibrary creates a node of one library on an in-memory network.
type inMemoryLibrary = func(harness.Settings, func(harness.Receive) *memnet.Node) (harness.Node, error)

// attachNode starts the node with the given number: n0 at 10.0.0.1, and so on.
func attachNode(t *testing.T, network *memnet.Network, number int, create inMemoryLibrary, s harness.Settings) (node harness.Node, port *memnet.Node) {
	t.Helper()
	addr := netip.AddrPortFrom(netip.AddrFrom4([4]byte{10, 0, 0, byte(number + 1)}), 7946)
	s.Name, s.Bind, s.Port = fmt.Sprint("n", number), addr.Addr().String(), int(addr.Port())
	s.Protocol, s.PacketSize = 2, 1400
	node, err := create(s, func(receive harness.Receive) *memnet.Node {
		port = network.Attach(s.Name, net.UDPAddrFromAddrPort(addr), receive)
		return port
	})
	if err != nil {
		t.Fatal(err)
	}
	return node, port
}

// withMixedCluster calls f with three nodes of the reference and two of this
// library, after five idle minutes. port is that of the last node, n4. logged
// returns what the reference has logged since the joins. The reference logs each
// stream that it accepts, so an empty log also shows that it is not watched.
func withMixedCluster(t *testing.T, hostTimeout time.Duration, f func(t *testing.T, network *memnet.Network, nodes []harness.Node, port *memnet.Node, logged func() string)) {
	skipWithRaceDetector(t)
	synctest.Test(t, func(t *testing.T) {
		var network memnet.Network
		var logged nodetest.SafeBuffer
		var nodes []harness.Node
		var lastPort *memnet.Node
		for i := range 5 {
			s := harness.Settings{Timers: harness.LANTimers()}
			s.PushPullInterval, s.HostTimeout = 0, hostTimeout
			create := ours.NewInMemory
			if i < 3 {
				create, s.Logger = reference.NewInMemory, log.New(&logged, fmt.Sprintf("n%d ", i), 0)
			}
			n, port := attachNode(t, &network, i, create, s)
			defer time.Sleep(time.Minute) // until the timers of the reference have ended
			defer n.Shutdown()
			for _, other := range nodes {
				if _, err := n.Join(other.Addr()); err != nil {
					t.Fatal(err)
				}
			}
			nodes, lastPort = append(nodes, n), port
		}
		synctest.Wait()
		afterJoins := len(logged.String())
		time.Sleep(5 * time.Minute)
		f(t, &network, nodes, lastPort, func() string { return logged.String()[afterJoins:] })
	})
}

func wantFourMembersAfter(t *testing.T, d time.Duration, nodes []harness.Node) {
	time.Sleep(d)
	for _, n := range nodes[:4] {
		if got := n.NumMembers(); got != 4 {
			t.Errorf("%s lists %d members %v after the failure", n.Name(), got, d)
		}
	}
}

func TestReferenceLearnsOfACrashAndLogsNothing(t *testing.T) {
	withMixedCluster(t, 0, func(t *testing.T, _ *memnet.Network, nodes []harness.Node, port *memnet.Node, logged func() string) {
		port.Shutdown()
		port.CloseStreams()
		wantFourMembersAfter(t, 100*time.Millisecond, nodes)
		if lines := logged(); lines != "" {
			t.Errorf("the reference has logged:\n%s", lines)
		}
	})
}

// The reference is a witness and a helper of the check, and gets the goodbye of
// a Shutdown. It logs only its own probes of the lost member.
func TestReferenceLearnsOfASilentHostAndLogsNothingNew(t *testing.T) {
	withMixedCluster(t, time.Second, func(t *testing.T, network *memnet.Network, nodes []harness.Node, _ *memnet.Node, logged func() string) {
		network.Partition([][]string{{"n4"}})
		wantFourMembersAfter(t, 1310*time.Millisecond, nodes)
		nodes[3].Shutdown()
		time.Sleep(100 * time.Millisecond)
		for line := range strings.Lines(logged()) {
			if !strings.Contains(line, "n4") && !strings.Contains(line, "10.0.0.5") {
				t.Errorf("the reference has logged: %s", line)
			}
		}
	})
}
