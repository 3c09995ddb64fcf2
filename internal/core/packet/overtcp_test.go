package packet

import (
	"net"
	"os"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/memberlist/memberlist/internal/core/swim"
)

func TestOverTCPRequiresAllPackets(t *testing.T) {
	tcp, udp := new(net.TCPAddr), new(net.UDPAddr)
	for name, c := range map[string]struct {
		detect  bool
		sources []net.Addr
		want    bool
	}{
		"no packet":  {true, nil, false},
		"TCP":        {true, []net.Addr{tcp, tcp}, true},
		"disabled":   {false, []net.Addr{tcp}, false},
		"both":       {true, []net.Addr{tcp, udp, tcp}, false},
		"no address": {true, []net.Addr{nil}, false},
	} {
		synctest.Test(t, func(t *testing.T) {
			n := newUDPNode(t, func(s *nodeSettings) { s.DetectTCP = c.detect })
			for _, from := range c.sources {
				n.NewReceiver().Receive(&Datagram{Addr: from})
			}
			if got := n.OverTCP(); got != c.want {
				t.Errorf("%s: OverTCP is %v", name, got)
			}
		})
	}
}

func TestFailedWriteOverTCPDropsPacketsOfNonMember(t *testing.T) {
	for _, c := range []struct {
		arrivals int32
		isMember bool
		want     int32
	}{{allOverTCP, false, 1}, {allOverTCP, true, 10}, {notAllOverTCP, false, 10}} {
		synctest.Test(t, func(t *testing.T) {
			var writes atomic.Int32
			e := newTestEndpoint(t, Options{Writer: writeFunc(func([]byte, swim.Peer) error {
				writes.Add(1)
				time.Sleep(time.Second)
				return os.ErrDeadlineExceeded
			})})
			e.arrivals.Store(c.arrivals)
			e.sendQueue.isMember = func(swim.Peer) bool { return c.isMember }
			for range 10 {
				e.Send(packetTo(peer(1), "ping"))
			}
			time.Sleep(time.Minute)
			if got := writes.Load(); got != c.want {
				t.Errorf("%+v: %d writes", c, got)
			}
			wantDropped(t, e, map[string]uint64{"packet: write failed": 10})
		})
	}
}
