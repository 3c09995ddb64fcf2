package address

import (
	"net"
	"net/netip"
	"testing"
)

// textAddr is the address of a custom transport.
type textAddr string

func (a textAddr) Network() string { return "custom" }
func (a textAddr) String() string  { return string(a) }

// forms returns the results of all ways in which an address enters.
func forms(t *testing.T, ip []byte, port uint16) map[string]netip.AddrPort {
	addr, _ := netip.AddrFromSlice(ip)
	raw := netip.AddrPortFrom(addr, port)
	parsed, err := Parse(raw.String())
	if err != nil {
		t.Fatal(err)
	}
	parsedIP, err := ParseIP(addr.String())
	if err != nil {
		t.Fatal(err)
	}
	return map[string]netip.AddrPort{
		"Canonical": Canonical(raw),
		"FromBytes": FromBytes(ip, port),
		"Of UDP":    Of(&net.UDPAddr{IP: ip, Port: int(port)}),
		"Of TCP":    Of(&net.TCPAddr{IP: ip, Port: int(port)}),
		"Of a text": Of(textAddr(raw.String())),
		"Parse":     parsed,
		"ParseIP":   netip.AddrPortFrom(parsedIP, port),
	}
}

func FuzzOneForm(f *testing.F) {
	f.Add([]byte{10, 0, 0, 7}, uint16(7946))
	f.Add([]byte(net.IPv4(10, 0, 0, 7)), uint16(7946))
	f.Add([]byte(net.ParseIP("fd00::7")), uint16(0))
	f.Add([]byte{1, 2, 3}, uint16(1))
	f.Fuzz(func(t *testing.T, ip []byte, port uint16) {
		if len(ip) != net.IPv4len && len(ip) != net.IPv6len {
			if got := FromBytes(ip, port); got.IsValid() {
				t.Fatalf("%d bytes are the address %v", len(ip), got)
			}
			return
		}
		want := netip.AddrPortFrom(netip.MustParseAddr(net.IP(ip).String()), port)
		for name, got := range forms(t, ip, port) {
			if got != want {
				t.Errorf("%s: %v, want %v", name, got, want)
			}
		}
		if mapped := want.Addr().Is4() && len(ip) == net.IPv6len; IsMapped(ip) != mapped {
			t.Errorf("IsMapped(%v) is not %t", ip, mapped)
		}
	})
}

func TestOfWithoutIPAddress(t *testing.T) {
	for _, addr := range []net.Addr{nil, textAddr("pipe"), (*net.TCPAddr)(nil)} {
		if got := Of(addr); got.IsValid() {
			t.Errorf("Of(%v) = %v, want an invalid address", addr, got)
		}
	}
}
