package apitest

import (
	"net"
	"net/netip"
	"os"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/memberlist/memberlist"
	"github.com/memberlist/memberlist/internal/testutil/nodetest"
	"github.com/memberlist/memberlist/internal/testutil/testbed"
	"github.com/memberlist/memberlist/memberlisttest"
)

// tcpPackets is a custom transport whose packets come from TCP addresses.
type tcpPackets struct {
	memberlist.Transport
	done      <-chan struct{}
	handshake time.Duration // of each stream
	blocked   *atomic.Bool  // packets do not leave
}

func (t tcpPackets) PacketCh() <-chan *memberlist.Packet {
	in, out := t.Transport.PacketCh(), make(chan *memberlist.Packet, 1024)
	go func() {
		for {
			select {
			case p := <-in:
				p.From = net.TCPAddrFromAddrPort(netip.MustParseAddrPort(p.From.String()))
				out <- p
			case <-t.done:
				return
			}
		}
	}()
	return out
}

func (t tcpPackets) WriteTo(b []byte, addr string) (time.Time, error) {
	if t.blocked.Load() {
		return time.Now(), nil
	}
	return t.Transport.WriteTo(b, addr)
}

func (t tcpPackets) DialTimeout(addr string, timeout time.Duration) (net.Conn, error) {
	select {
	case <-time.After(t.handshake):
	case <-t.done:
	}
	if timeout <= t.handshake {
		return nil, os.ErrDeadlineExceeded
	}
	return t.Transport.DialTimeout(addr, timeout-t.handshake)
}

// tcpPair is the nodes "a" and "b" on tcpPackets, with DisableTcpPings.
type tcpPair struct {
	*memberlisttest.Network
	b       *memberlist.Memberlist
	log     nodetest.LogRecorder
	blocked atomic.Bool
}

func newTCPPair(t *testing.T, handshake time.Duration, tune func(*memberlist.Config)) *tcpPair {
	p := &tcpPair{Network: testbed.Network(t)}
	for _, name := range []string{"a", "b"} {
		c := memberlist.DefaultLANConfig()
		c.Name, c.DisableTcpPings = name, true
		c.Transport = tcpPackets{p.Transport(name), t.Context().Done(), handshake, &p.blocked}
		p.log.Install(c)
		tune(c)
		m, err := memberlist.Create(c)
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { _ = m.Shutdown() })
		p.b = m
	}
	if _, err := p.b.Join([]string{p.Addr("a")}); err != nil {
		t.Fatal(err)
	}
	time.Sleep(time.Minute)
	return p
}

func TestBlockedPacketsOverTCPFailNobody(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := newTCPPair(t, 0, func(*memberlist.Config) {})
		p.blocked.Store(true)
		time.Sleep(time.Minute)
		if n := len(p.log.Matching("member suspected")); n > 0 {
			t.Errorf("%d suspicions", n)
		}
		namesCause := func(p memberlist.Problem) bool { return strings.Contains(p.Text, "custom transport") }
		if problems := p.b.Problems(); !slices.ContainsFunc(problems, namesCause) {
			t.Errorf("no problem names the transport: %v", problems)
		}
	})
}

func TestPartitionOverTCPHeals(t *testing.T) {
	for name, tune := range map[string]func(*memberlist.Config){
		"by slow streams": func(*memberlist.Config) {},
		"by packets":      func(c *memberlist.Config) { c.DisableTcpPingsForNode = func(string) bool { return true } },
	} {
		synctest.Test(t, func(t *testing.T) {
			p := newTCPPair(t, 4*time.Second, tune)
			p.Partition([]string{"a"}, []string{"b"})
			time.Sleep(3 * time.Minute)
			during := p.b.NumMembers()
			p.Heal()
			time.Sleep(20 * time.Second)
			if after := p.b.NumMembers(); during != 1 || after != 2 {
				t.Errorf("%s: %d members during the partition and %d after it", name, during, after)
			}
		})
	}
}
