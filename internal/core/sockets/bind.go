package sockets

import (
	"context"
	"fmt"
	"math/rand/v2"
	"net"
	"net/netip"
	"slices"
	"strings"
	"syscall"
	"time"

	"github.com/memberlist/memberlist/internal/util/address"
	"github.com/memberlist/memberlist/internal/util/errno"
)

const (
	// bindAttempts is how often the system is asked for a free port. Its choice
	// is free for TCP, but may be in use for UDP or on another address. If none
	// of these ports can be used, all ports are tried in turn. Even with half
	// of the ports in use, all attempts fail only once in 2^32 times.
	bindAttempts = 32

	// firstUserPort is the first port that needs no privileges (ip(7)).
	firstUserPort = 1024

	// bindLookupTimeout is the timeout for the DNS lookup of a bind address. It
	// is the default of resolv.conf for one query.
	bindLookupTimeout = 5 * time.Second
)

// udpSocket is a UDP socket with the address that it is bound to.
type udpSocket struct {
	conn    *net.UDPConn
	packets packetConn // reads and writes conn
	at      netip.Addr // the local address; unspecified: all addresses
	out     *sendBuffer
}

// listenUDP opens a UDP socket with a large send buffer.
func listenUDP(addr netip.Addr, port uint16) (udpSocket, error) {
	conn, err := net.ListenUDP("udp", net.UDPAddrFromAddrPort(netip.AddrPortFrom(addr, port)))
	if err != nil {
		return udpSocket{}, err
	}
	_ = conn.SetWriteBuffer(sendBufferSize) // after an error, the default size is used
	at := address.Of(conn.LocalAddr()).Addr()
	return udpSocket{conn: conn, packets: newPacketConn(conn), at: at, out: newSendBuffer(conn)}, nil
}

// fit rates the suitability of a socket for packets to an address. Higher is
// better.
func (s *udpSocket) fit(to netip.Addr) int {
	switch {
	case s.at.Is6() && s.at.IsUnspecified(): // all addresses of both families
		return 2
	case s.at.Is4() != to.Is4(): // the socket cannot send to this family
		return 0
	case s.at.IsUnspecified(): // all IPv4 addresses
		return 2
	case s.at.IsLoopback() != to.IsLoopback():
		return 1
	default:
		return 3
	}
}

// bound contains a UDP and a TCP socket for each bind address.
type bound struct {
	udp []udpSocket
	tcp []*net.TCPListener
}

func (s *bound) close() {
	for i := range s.udp {
		_ = s.udp[i].conn.Close()
	}
	for _, l := range s.tcp {
		_ = l.Close()
	}
}

// maxHostLen is the maximum length of a host name (RFC 1035, section 2.3.4).
const maxHostLen = 255

// BindHost returns the IP address or host name to listen on, without spaces and
// without the brackets around an IPv6 address. It does not resolve host names,
// but returns an error if the text cannot be one.
func BindHost(text string) (string, error) {
	if len(text) > maxHostLen {
		return "", fmt.Errorf("the host name has %d bytes, the limit is %d", len(text), maxHostLen)
	}
	host := strings.TrimSpace(text)
	if inner, ok := strings.CutPrefix(host, "["); ok && strings.HasSuffix(inner, "]") {
		host = strings.TrimSuffix(inner, "]")
		if addr, err := netip.ParseAddr(host); err != nil || !addr.Is6() {
			return "", fmt.Errorf("%q is not an IPv6 address in brackets", text)
		}
	}
	if _, err := netip.ParseAddr(host); err == nil || host == "" {
		return host, nil
	}
	if address.IsLocalhost(host) {
		return "localhost", nil // hosts files have it without a final dot
	}
	labels := strings.TrimSuffix(host, ".") // host keeps the dot, which turns the search list off
	lastLabel := labels[strings.LastIndexByte(labels, '.')+1:]
	switch _, _, err := net.SplitHostPort(host); {
	case err == nil:
		return "", fmt.Errorf("%q has a port, which belongs in another field", text)
	case strings.ContainsAny(host, ":/[] ") || strings.Trim(lastLabel, "0123456789") == "": // such as "10.0.0"
		return "", fmt.Errorf("%q is neither an IP address nor a host name", text)
	}
	return host, nil
}

// parseBindAddr returns the address to listen on. For a host name this is its
// first address, preferably an IPv4 address. A name without an address is an
// error, so that a misspelled address never makes the node listen on all
// addresses.
func parseBindAddr(text string) (netip.Addr, error) {
	text, err := BindHost(text)
	switch {
	case err != nil:
		return netip.Addr{}, fmt.Errorf("bind address: %w", err)
	case text == "":
		return netip.IPv4Unspecified(), nil
	case text == "localhost": // always loopback (RFC 6761, section 6.3); containers may have no /etc/hosts
		return netip.AddrFrom4([4]byte{127, 0, 0, 1}), nil
	}
	if addr, err := address.ParseIP(text); err == nil {
		return addr, nil
	}
	ctx, cancel := context.WithTimeout(context.Background(), bindLookupTimeout)
	defer cancel()
	found, err := net.DefaultResolver.LookupNetIP(ctx, "ip", text)
	if err != nil || len(found) == 0 {
		return netip.Addr{}, fmt.Errorf("bind address %q is not an IP address, and has none: %w", text, err)
	}
	if i := slices.IndexFunc(found, func(a netip.Addr) bool { return address.CanonicalIP(a).Is4() }); i >= 0 {
		return address.CanonicalIP(found[i]), nil
	}
	return found[0], nil
}

// bind opens all sockets on one port. With port 0 it chooses a port that is
// free for all of them.
func bind(addrs []netip.Addr, port int) (bound, error) {
	if port < 0 || port > 65535 {
		return bound{}, fmt.Errorf("port %d is not between 0 and 65535", port)
	}
	if port > 0 {
		return bindPort(addrs, uint16(port))
	}
	return bindFree(func(port uint16) (bound, error) { return bindPort(addrs, port) })
}

// bindFree finds a port that is free for all sockets, and binds them to it.
// bindAll binds all sockets to the given port. With port 0, the system chooses
// a port that is free for the first socket, but may be in use for the others.
func bindFree(bindAll func(port uint16) (bound, error)) (all bound, err error) {
	for range bindAttempts {
		if all, err = bindAll(0); err == nil || !isInUse(err) {
			return all, err
		}
	}
	const ports = 1<<16 - firstUserPort
	start := rand.N(ports)
	for i := range ports {
		port := firstUserPort + (start+i)%ports
		if all, err = bindAll(uint16(port)); err == nil || !isInUse(err) {
			return all, err
		}
	}
	return all, fmt.Errorf("no port is free for both TCP and UDP: %w", err)
}

// isInUse reports whether a port could not be bound because it is in use or
// reserved.
func isInUse(err error) bool {
	const reservedOnWindows = syscall.Errno(10013) // WSAEACCES; elsewhere EACCES means a privileged port
	return errno.Is(err, syscall.EADDRINUSE, reservedOnWindows)
}

// bindPort opens all sockets on one port. If one of them fails, it closes the
// others. With port 0, the system chooses a port that is free for the first
// socket.
func bindPort(addrs []netip.Addr, port uint16) (all bound, err error) {
	defer func() {
		if err != nil {
			all.close()
			all = bound{}
		}
	}()
	for _, addr := range addrs {
		l, err := net.ListenTCP("tcp", net.TCPAddrFromAddrPort(netip.AddrPortFrom(addr, port)))
		if err != nil {
			return all, err
		}
		all.tcp = append(all.tcp, l)
		port = uint16(l.Addr().(*net.TCPAddr).Port)

		u, err := listenUDP(addr, port)
		if err != nil {
			return all, err
		}
		all.udp = append(all.udp, u)
	}
	return all, nil
}
