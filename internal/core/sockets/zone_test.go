package sockets

import (
	"net"
	"net/netip"
	"testing"
)

func TestWithZone(t *testing.T) {
	at := netip.MustParseAddr
	var s Sockets
	s.learnZone("eth1")
	for addr, want := range map[string]string{
		"fe80::1":      "fe80::1%eth1",
		"fe80::1%eth2": "fe80::1%eth2",
		"10.0.0.1":     "10.0.0.1",
		"2001:db8::1":  "2001:db8::1",
		"169.254.1.1":  "169.254.1.1",
		"169.254.1.2":  "169.254.1.2",
	} {
		s.learnZone("eth1")
		if got := s.WithZone(at(addr)); got != at(want) {
			t.Errorf("%s: got %v, want %s", addr, got, want)
		}
	}
	s.withoutZone(at("fe80::7%eth3"))
	if got := s.WithZone(at("fe80::1")); got != at("fe80::1%eth3") {
		t.Errorf("after a packet from another zone: got %v", got)
	}
	s.bindAddr = at("fe80::2%eth4")
	if got := s.WithZone(at("fe80::1")); got != at("fe80::1%eth4") {
		t.Errorf("with a bind address in a zone: got %v", got)
	}
}

// A packet reaches a link-local address that has no zone, and the address of
// its sender has no zone either. The test uses an address of this host.
func TestPacketToLinkLocal(t *testing.T) {
	own := ownLinkLocal(t)
	s := listen(t, "::")
	received := make(chan netip.AddrPort, 1)
	s.SetHandler(func() func(*Datagram) { return func(d *Datagram) { received <- d.From } })
	to := netip.AddrPortFrom(own, uint16(s.Port()))
	if err := s.Write([]byte("x"), to); err != nil {
		t.Fatal(err)
	}
	if from := <-received; from != to {
		t.Errorf("the sender is %v, want %v", from, to)
	}
}

// ownLinkLocal returns a link-local IPv6 address of this host, without its
// zone.
func ownLinkLocal(t *testing.T) netip.Addr {
	zone := firstZone()
	if zone == "" {
		t.Skip("this host has no link-local address")
	}
	i, err := net.InterfaceByName(zone)
	if err != nil {
		t.Fatal(err)
	}
	addrs, err := i.Addrs()
	if err != nil {
		t.Fatal(err)
	}
	for _, a := range addrs {
		if prefix, err := netip.ParsePrefix(a.String()); err == nil && needsZone(prefix.Addr()) {
			return prefix.Addr()
		}
	}
	t.Fatalf("%s has no link-local address", zone)
	return netip.Addr{}
}
