package nodetest

import (
	"net"
	"net/netip"
	"os"
	"sync"
	"time"

	"github.com/memberlist/memberlist"
	"github.com/memberlist/memberlist/internal/core/emulation"
	"github.com/memberlist/memberlist/internal/core/swim"
)

// Roaming lets the nodes of a memberlisttest.Network change their IP addresses.
// That network tells its nodes apart by their ports.
type Roaming struct {
	lost sync.Map // the netip.AddrPort values at which nothing arrives any more
}

// Install wraps a node's transport. All nodes of the network need it.
func (r *Roaming) Install(c *memberlist.Config) {
	c.Transport = roamingTransport{c.Transport.(emulatedTransport), r}
}

// Move replaces a node's address, and lets the node announce that.
func (r *Roaming) Move(node *memberlist.Memberlist) {
	Engine(node).Step(func(m *swim.Machine, now time.Time) {
		old := m.Self().Addr
		r.lost.Store(old, true)
		m.Move(now, netip.AddrPortFrom(old.Addr().Next(), old.Port()))
	})
}

// route returns the in-memory network's address for an advertised one.
func (r *Roaming) route(to memberlist.Address) (inner memberlist.Address, ok bool) {
	addr := netip.MustParseAddrPort(to.Addr)
	_, isLost := r.lost.Load(addr)
	to.Addr = netip.AddrPortFrom(netip.MustParseAddr("127.0.0.1"), addr.Port()).String()
	return to, !isLost
}

type emulatedTransport interface {
	memberlist.NodeAwareTransport
	emulation.Transport
}

type roamingTransport struct {
	emulatedTransport
	hosts *Roaming
}

// FinalAdvertiseAddr avoids 127.0.0.1, which stays the source address of all packets.
func (t roamingTransport) FinalAdvertiseAddr(ip string, port int) (net.IP, int, error) {
	_, port, err := t.emulatedTransport.FinalAdvertiseAddr(ip, port)
	return net.IPv4(127, 0, 1, 1), port, err
}

func (t roamingTransport) WriteToAddress(b []byte, to memberlist.Address) (time.Time, error) {
	if inner, ok := t.hosts.route(to); ok {
		return t.emulatedTransport.WriteToAddress(b, inner)
	}
	return time.Now(), nil
}

func (t roamingTransport) DialAddressTimeout(to memberlist.Address, timeout time.Duration) (net.Conn, error) {
	if inner, ok := t.hosts.route(to); ok {
		return t.emulatedTransport.DialAddressTimeout(inner, timeout)
	}
	time.Sleep(timeout)
	return nil, os.ErrDeadlineExceeded
}
