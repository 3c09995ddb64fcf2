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
	"github.com/memberlist/memberlist/internal/testutil/longtest"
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

// oneWriter sends one packet at a time. A packet to the lost host occupies it until
// a timeout, and all others wait.
type oneWriter struct {
	memberlist.Transport
	*lostHost
	hasQueue bool // otherwise the caller waits, too
	turn     chan struct{}
}

// lostHost counts the packets to an address, once that is set.
type lostHost struct {
	addr    atomic.Value
	packets atomic.Int64
}

func (w oneWriter) WriteTo(b []byte, addr string) (time.Time, error) {
	if w.hasQueue {
		go w.write(slices.Clone(b), addr)
		return time.Now(), nil
	}
	return w.write(b, addr)
}

func (w oneWriter) write(b []byte, addr string) (time.Time, error) {
	w.turn <- struct{}{}
	defer func() { <-w.turn }()
	if w.addr.Load() == addr {
		w.packets.Add(1)
		time.Sleep(5 * time.Second)
		return time.Now(), os.ErrDeadlineExceeded
	}
	return w.Transport.WriteTo(b, addr)
}

// The members are so far apart that a new connection hardly fits into ProbeTimeout.
// That is no reason to send packets to a host that may be lost.
func TestLostHostBlocksTCPTransportBriefly(t *testing.T) {
	longtest.Require(t)
	for name, test := range map[string]struct {
		hasQueue bool
		most     int // packets, in the mean
	}{"one queue": {true, 13}, "one lock": {false, 8}} {
		t.Run(name, func(t *testing.T) {
			runs, packets := 0, 0
			longtest.ForEachSeed(t, longtest.Runs(5, 20), func(t *testing.T, _ uint64) {
				runs++
				packets += packetsToLostHost(t, test.hasQueue)
			})
			if packets > runs*test.most {
				t.Errorf("a lost host gets %d packets in the mean, want at most %d: each blocks all gossip of its sender for 5 s", packets/runs, test.most)
			}
		})
	}
}

func packetsToLostHost(t *testing.T, hasQueue bool) int {
	const roundTrip = 150 * time.Millisecond
	var lost lostHost
	withSets(t, "", func(t *testing.T, c *setCluster) {
		c.SetAll(memberlisttest.Conditions{Latency: roundTrip / 2})
		c.options = append(c.options, func(_ *keySet, conf *memberlist.Config) {
			overTCP := tcpPackets{conf.Transport, t.Context().Done(), roundTrip, new(atomic.Bool)}
			conf.Transport = oneWriter{overTCP, &lost, hasQueue, make(chan struct{}, 1)}
		})
		c.form("a b c d e")
		lost.addr.Store(c.Addr("e"))
		c.lose("e")
		time.Sleep(time.Minute)
	})
	return int(lost.packets.Load())
}
