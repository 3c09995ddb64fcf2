// Package address gives each IP address one form.
//
// An IPv4 address can also be written in 16 bytes, as ::ffff:10.0.0.7
// (RFC 4291, section 2.5.5.2), and package netip treats the two forms as
// different addresses. Every address that enters a node from a message, a
// socket, a resolver or the application passes through this package, which
// shortens it to 4 bytes. All other code compares addresses with ==, and uses
// them as keys of maps.
package address

import (
	"net"
	"net/netip"
	"strings"
)

// CanonicalIP returns ip with an IPv4 address in 4 bytes.
func CanonicalIP(ip netip.Addr) netip.Addr { return ip.Unmap() }

// Canonical returns a with an IPv4 address in 4 bytes.
func Canonical(a netip.AddrPort) netip.AddrPort {
	return netip.AddrPortFrom(CanonicalIP(a.Addr()), a.Port())
}

// FromBytes returns the address in the fields of a message or a Node. It is
// invalid unless ip has 4 or 16 bytes.
func FromBytes(ip []byte, port uint16) netip.AddrPort {
	addr, _ := netip.AddrFromSlice(ip)
	return netip.AddrPortFrom(CanonicalIP(addr), port)
}

// IsMapped reports whether ip is an IPv4 address in 16 bytes.
func IsMapped(ip []byte) bool {
	addr, _ := netip.AddrFromSlice(ip)
	return addr.Is4In6()
}

// Of returns the address of one end of a socket. It is invalid if addr is nil,
// or not "ip:port".
func Of(addr net.Addr) netip.AddrPort {
	switch a := addr.(type) {
	case nil:
		return netip.AddrPort{}
	case *net.UDPAddr:
		return Canonical(a.AddrPort())
	case *net.TCPAddr:
		return Canonical(a.AddrPort())
	}
	parsed, _ := Parse(addr.String())
	return parsed
}

// Parse is like netip.ParseAddrPort, with a canonical result.
func Parse(text string) (netip.AddrPort, error) {
	a, err := netip.ParseAddrPort(text)
	return Canonical(a), err
}

// ParseIP is like netip.ParseAddr, with a canonical result.
func ParseIP(text string) (netip.Addr, error) {
	ip, err := netip.ParseAddr(text)
	return CanonicalIP(ip), err
}

// IsLocalhost reports whether a host name is "localhost". Host names ignore case,
// and a fully qualified one ends in a dot (RFC 1034, section 3.1).
func IsLocalhost(host string) bool {
	return strings.EqualFold(strings.TrimSuffix(host, "."), "localhost")
}
