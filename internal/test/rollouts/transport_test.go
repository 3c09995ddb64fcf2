package rollouts

import (
	"context"
	"net"
	"net/netip"
	"os"
	"strconv"
	"syscall"
	"time"

	"github.com/memberlist/memberlist"
	"github.com/memberlist/memberlist/memberlisttest"
)

// transport translates between the in-memory network, whose inner addresses differ
// in their ports, and outer addresses, which differ in their IP. A node advertises
// its IPv4 address, and does not listen on loopback.
type transport struct {
	*memberlisttest.Transport
	hosts   *hosts
	own     string // the inner address
	packets chan *memberlist.Packet
}

// gossipPort is the port of all outer addresses: the default one.
const gossipPort = 7946

func outerAddr(inner string) netip.AddrPort {
	port := netip.MustParseAddrPort(inner).Port()
	return netip.AddrPortFrom(netip.AddrFrom4([4]byte{10, byte(port >> 8), byte(port), 1}), gossipPort)
}

// ipv6Of returns the IPv6 address of a host, which ends with its IPv4 address.
func ipv6Of(ip netip.Addr) netip.Addr { return netip.MustParseAddr("2001:db8::" + ip.String()) }

// natOf returns a second IPv4 address that leads to a host.
func natOf(ip netip.Addr) netip.Addr { return ip.Next() }

// route returns the inner address for an outer one, or the error of a dial.
func (t transport) route(outer string) (inner string, err error) {
	to := netip.MustParseAddrPort(outer)
	switch ip := to.Addr(); {
	case ip.IsLoopback() && to.Port() != gossipPort: // the remote address of a stream
		return outer, nil
	case ip.IsLoopback():
		return "", syscall.ECONNREFUSED
	case ip.Is6() && t.hosts.ipv6 == unrouted:
		return "", syscall.ENETUNREACH
	case ip.Is6() && t.hosts.ipv6 == dropped:
		return "", os.ErrDeadlineExceeded
	}
	ip := to.Addr().As16()
	return "127.0.0.1:" + strconv.Itoa(int(ip[13])<<8|int(ip[14])), nil
}

func (t transport) forwardPackets(ctx context.Context) {
	for {
		select {
		case p := <-t.Transport.PacketCh():
			p.From = net.UDPAddrFromAddrPort(outerAddr(p.From.String()))
			select {
			case t.packets <- p:
			case <-ctx.Done():
			}
		case <-ctx.Done():
			return
		}
	}
}

func (t transport) PacketCh() <-chan *memberlist.Packet { return t.packets }

func (t transport) FinalAdvertiseAddr(string, int) (net.IP, int, error) {
	return outerAddr(t.own).Addr().AsSlice(), gossipPort, nil
}

func (t transport) WriteTo(b []byte, to string) (time.Time, error) {
	inner, err := t.route(to)
	switch err {
	case nil:
		return t.Transport.WriteTo(b, inner)
	case syscall.ENETUNREACH:
		return time.Time{}, &net.OpError{Op: "write", Net: "udp", Err: err}
	}
	return time.Now(), nil // the packet is lost
}

func (t transport) WriteToAddress(b []byte, to memberlist.Address) (time.Time, error) {
	return t.WriteTo(b, to.Addr)
}

func (t transport) DialTimeout(to string, timeout time.Duration) (net.Conn, error) {
	inner, err := t.route(to)
	switch {
	case t.hosts.sidecarRefuses(t.own), t.hosts.sidecarRefuses(inner):
		err = syscall.ECONNREFUSED
	case err == nil:
		conn, err := t.Transport.DialTimeout(inner, timeout)
		if err == nil {
			t.hosts.meter.connections.Add(1)
		}
		return conn, err
	case err == os.ErrDeadlineExceeded:
		time.Sleep(timeout)
	}
	return nil, &net.OpError{Op: "dial", Net: "tcp", Err: err}
}

func (t transport) DialAddressTimeout(to memberlist.Address, timeout time.Duration) (net.Conn, error) {
	return t.DialTimeout(to.Addr, timeout)
}
