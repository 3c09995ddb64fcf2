package sockets

import (
	"net"
	"net/netip"
)

// A link-local IPv6 address is unique only on its link. To send to it, the
// system also needs the zone, which is the name of the local interface (RFC
// 4007, section 11). Members announce their addresses without a zone, because
// it has no meaning on other hosts. So Sockets removes the zone from received
// addresses, and adds it again when it sends.

// WithZone adds a zone to a link-local IPv6 address that has none. It is the
// zone of the bind address, of the latest link-local address with a zone, or of
// the first interface with a link-local address.
func (s *Sockets) WithZone(addr netip.Addr) netip.Addr {
	if !needsZone(addr) {
		return addr
	}
	if zone := addr.Zone(); zone != "" {
		s.learnZone(zone)
		return addr
	}
	if zone := s.bindAddr.Zone(); zone != "" {
		return addr.WithZone(zone)
	}
	if s.zone.Load() == nil {
		s.learnZone(firstZone())
	}
	if zone := s.zone.Load(); zone != nil {
		return addr.WithZone(*zone)
	}
	return addr
}

// needsZone reports whether packets to an address need a zone.
func needsZone(addr netip.Addr) bool {
	return addr.Is6() && addr.IsLinkLocalUnicast()
}

// withoutZone removes the zone of the address of a sender, and remembers it.
func (s *Sockets) withoutZone(from netip.Addr) netip.Addr {
	if zone := from.Zone(); zone != "" {
		s.learnZone(zone)
		return from.WithZone("")
	}
	return from
}

// learnZone sets the zone for addresses without one.
func (s *Sockets) learnZone(zone string) {
	if known := s.zone.Load(); zone != "" && (known == nil || *known != zone) {
		s.zone.Store(&zone)
	}
}

// firstZone returns the name of the first interface that has a link-local IPv6
// address, or "" if there is none.
func firstZone() string {
	interfaces, _ := net.Interfaces() // without permission to list them, there is no zone
	for _, i := range interfaces {
		addrs, _ := i.Addrs()
		for _, a := range addrs {
			if prefix, err := netip.ParsePrefix(a.String()); err == nil && needsZone(prefix.Addr()) {
				return i.Name
			}
		}
	}
	return ""
}
