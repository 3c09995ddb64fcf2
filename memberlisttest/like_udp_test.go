package memberlisttest_test

import (
	"testing"
	"testing/synctest"

	"github.com/memberlist/memberlist"
	"github.com/memberlist/memberlist/internal/core/wire"
	"github.com/memberlist/memberlist/internal/testutil/testbed"
)

// A ping names the address for its ack. Over UDP without a key, a node does not
// believe that of an unknown sender.
func TestNodeIsAsCarefulAsOverUDP(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		network := testbed.Network(t)
		node, err := memberlist.Create(network.Config("node"))
		if err != nil {
			t.Fatal(err)
		}
		defer node.Shutdown()
		sender, other := network.Transport("sender"), network.Transport("other")
		ip, port, _ := other.FinalAdvertiseAddr("", 0)
		ping := wire.Ping{SeqNo: 1, Node: "node", SourceAddr: ip, SourcePort: uint16(port), SourceNode: "other"}
		if _, err := sender.WriteTo(ping.Append(nil), network.Addr("node")); err != nil {
			t.Fatal(err)
		}
		if synctest.Wait(); len(sender.PacketCh()) != 1 || len(other.PacketCh()) != 0 {
			t.Errorf("the sender got %d packets and the named address %d, want 1 and 0", len(sender.PacketCh()), len(other.PacketCh()))
		}
	})
}
