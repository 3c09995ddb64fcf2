package sockets

import (
	"log/slog"
	"net/netip"
	"syscall"
	"testing"

	"github.com/memberlist/memberlist/internal/util/telemetry"
)

// listen returns sockets on a free port. They discard all packets, and are
// closed at the end of the test.
func listen(t *testing.T, addr string) *Sockets {
	t.Helper()
	s, err := Listen([]string{addr}, 0, slog.New(slog.DiscardHandler), telemetry.New(nil))
	if err != nil {
		t.Fatal(err)
	}
	s.Start(func() func(*Datagram) { return func(*Datagram) {} })
	t.Cleanup(s.Close)
	return s
}

// TestBestAddress checks which of its own addresses a node advertises if it is
// bound to all of them (0.0.0.0 or ::).
func TestBestAddress(t *testing.T) {
	const any4, any6 = "0.0.0.0", "::"
	for _, test := range []struct {
		name  string
		bound string
		own   []string // ">" marks the source address of packets to other networks
		want  string
	}{
		{"private before public before loopback", any4, []string{"127.0.0.1", ">8.8.8.8", "10.0.0.1"}, "10.0.0.1"},
		{"public without a private one", any4, []string{"127.0.0.1", "8.8.8.8"}, "8.8.8.8"},
		{"loopback without others", any4, []string{"127.0.0.1", "169.254.1.1", "fe80::1"}, "127.0.0.1"},
		{"private with a route to other networks", any4, []string{"172.17.0.1", ">10.0.0.5"}, "10.0.0.5"},
		{"the first of equal ones", any4, []string{"10.0.0.5", "10.0.0.6"}, "10.0.0.5"},
		{"an overlay network is private", any4, []string{">8.8.8.8", "100.64.1.1"}, "100.64.1.1"},
		{"a test network is private", any4, []string{">8.8.8.8", "192.0.2.2"}, "192.0.2.2"},
		{"IPv4 before IPv6 for 0.0.0.0, even if public", any4, []string{"fd00::1", "8.8.8.8"}, "8.8.8.8"},
		{"IPv6 for 0.0.0.0 before loopback", any4, []string{"127.0.0.1", "2600::1"}, "2600::1"},
		{"IPv6 before IPv4 for ::", any6, []string{">10.0.0.1", "fd00::1"}, "fd00::1"},
		{"private before public for ::", any6, []string{"10.0.0.1", ">2600::1"}, "10.0.0.1"},
		{"IPv6 loopback for ::", any6, []string{"127.0.0.1", "::1"}, "::1"},
		{"no usable address", any6, []string{"fe80::1", "224.0.0.1"}, "invalid IP"},
	} {
		var own []localAddr
		for _, text := range test.own {
			outgoing := text[0] == '>'
			if outgoing {
				text = text[1:]
			}
			own = append(own, localAddr{netip.MustParseAddr(text), outgoing})
		}
		got, ok := bestAddr(own, netip.MustParseAddr(test.bound))
		if got.String() != test.want || ok != got.IsValid() {
			t.Errorf("%s: got %v, want %s", test.name, got, test.want)
		}
	}
}

// Hardened services and Android apps are not permitted to list network
// interfaces. The node must then advertise the source address of its packets.
func TestAddressWithoutInterfaceList(t *testing.T) {
	s := listen(t, "0.0.0.0")
	addrs := s.localAddrs(nil, syscall.EAFNOSUPPORT)
	want := s.SourceAddr(netip.MustParseAddr("192.0.2.1"))
	if !want.IsValid() {
		want = netip.MustParseAddr("127.0.0.1") // no route to other networks
	}
	if got := s.chooseFrom(addrs); got != want {
		t.Errorf("advertises %v, want %v", got, want)
	}
}

// An address to which no socket can be bound must not be chosen. For example,
// it may be tentative.
func TestUnusableAddress(t *testing.T) {
	s := listen(t, "0.0.0.0")
	foreign, loopback := netip.MustParseAddr("203.0.113.1"), netip.MustParseAddr("127.0.0.1")
	if got := s.chooseFrom([]localAddr{{foreign, true}, {loopback, false}}); got != loopback {
		t.Errorf("advertises %v, to which no socket can be bound", got)
	}
	if !s.IsForeign(foreign) || s.IsForeign(loopback) {
		t.Error("IsForeign returns a wrong result")
	}
}
