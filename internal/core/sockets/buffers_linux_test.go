package sockets

import (
	"bytes"
	"errors"
	"log/slog"
	"net/netip"
	"strings"
	"testing"

	"github.com/memberlist/memberlist/internal/test/netnstest"
	"github.com/memberlist/memberlist/internal/util/telemetry"
)

// TestFailedHostsDoNotFillBuffer sends many packets to twelve addresses of the
// local network that no host has. Their packets must not fill the send buffer,
// and packets to other hosts must still be accepted.
func TestFailedHostsDoNotFillBuffer(t *testing.T) {
	if !netnstest.Inside(t, `ip link set lo up; ip link add v0 type veth peer name v1
		ip addr add 10.77.0.1/24 dev v0; ip addr add fd77::1/64 dev v0 nodad; ip link set v0 up; ip link set v1 up`) {
		return
	}
	s := listen(t, "::")
	out, packet, refused := s.udp[0].out, make([]byte, 1300), make(map[netip.Addr]bool)
	failed := netip.MustParseAddr("10.77.0.50")
	for i := range 12 {
		if i == 6 {
			failed = netip.MustParseAddr("fd77::50")
		}
		for range 300 {
			err := s.Write(packet, netip.AddrPortFrom(failed, 7946))
			if errors.Is(err, errUnresolved) {
				refused[failed] = true
			} else if err != nil {
				t.Fatal(err)
			}
			if n := bytesToSend(out.socket); n > out.size/2 {
				t.Fatalf("%d of %d bytes of the send buffer are used by packets to failed hosts", n, out.size)
			}
		}
		if err := s.Write(packet, netip.MustParseAddrPort("127.0.0.1:7946")); err != nil {
			t.Fatalf("a packet to another host: %v", err)
		}
		failed = failed.Next()
	}
	if len(refused) < 10 {
		t.Errorf("packets were refused only for %v", refused)
	}
}

// TestFailedGatewaysDoNotFillBuffer is like TestFailedHostsDoNotFillBuffer for
// hosts behind gateways that have failed.
func TestFailedGatewaysDoNotFillBuffer(t *testing.T) {
	if !netnstest.Inside(t, `ip link set lo up; ip link add v0 type veth peer name v1
		ip addr add 10.77.0.1/24 dev v0; ip addr add fd77::1/64 dev v0 nodad; ip link set v0 up; ip link set v1 up
		ip route add 10.78.1.0/24 via 10.77.0.11; ip route add 10.78.2.0/24 via inet6 fd77::12
		ip route add fd78:3::/64 via fe80::13 dev v0
		ip route add 10.78.4.0/24 via 10.77.0.14; ip neigh add 10.77.0.14 lladdr 02:00:00:00:00:14 dev v0`) {
		return
	}
	s, packet := listen(t, "::"), make([]byte, 1300)
	for _, failed := range []string{"10.78.1.1:7946", "10.78.2.1:7946", "[fd78:3::1]:7946"} {
		for range 300 {
			if err := s.Write(packet, netip.MustParseAddrPort(failed)); err != nil && !errors.Is(err, errUnresolved) {
				t.Fatal(err)
			}
			if out := s.udp[0].out; bytesToSend(out.socket) > out.size/2 {
				t.Fatalf("packets to %s use over half of the send buffer", failed)
			}
		}
		if err := s.Write(packet, netip.MustParseAddrPort("10.78.4.1:7946")); err != nil {
			t.Fatalf("a packet through another gateway: %v", err)
		}
	}
}

// TestInterfaceThatIsDown has private addresses, which are preferred, only on an
// interface that is disabled and on one without a carrier. The first of them
// also has the public address of an interface that is up.
func TestInterfaceThatIsDown(t *testing.T) {
	if !netnstest.Inside(t, `ip link set lo up; ip link add v0 type veth peer name v1
		ip addr add 10.77.0.1/24 dev v0; ip addr add 10.77.1.1/24 dev v1; ip link set v1 up
		ip addr add 44.0.0.1/32 dev v0; ip addr add 44.0.0.1/32 dev lo`) {
		return
	}
	s := listen(t, "0.0.0.0")
	if got := s.ChooseAddr(); got.String() != "44.0.0.1" {
		t.Errorf("advertises %v", got)
	}
	if !s.IsDown(netip.MustParseAddr("10.77.0.1")) || s.IsDown(netip.MustParseAddr("127.0.0.1")) {
		t.Error("IsDown returns a wrong result")
	}
}

// An address works as long as one of its interfaces is up.
func TestAddressOnTwoInterfaces(t *testing.T) {
	if !netnstest.Inside(t, `ip link set lo up; ip link add v0 type veth peer name v1
		ip addr add 10.77.0.1/24 dev v0; ip addr add 10.77.0.1/32 dev v1
		ip addr add 10.77.1.1/24 dev v0; ip addr add 10.77.1.1/32 dev v1; ip addr add 10.77.1.1/32 dev lo
		ip addr add 10.77.2.1/24 dev v0; ip addr add 10.77.2.1/32 dev lo`) {
		return
	}
	s := listen(t, "0.0.0.0")
	for text, want := range map[string]bool{"10.77.0.1": true, "10.77.1.1": false, "10.77.2.1": false, "10.77.3.1": false} {
		if s.IsDown(netip.MustParseAddr(text)) != want {
			t.Errorf("IsDown(%s) returns %t", text, !want)
		}
	}
}

// TestNonlocalBind checks that an address of another host is recognized if the
// system lets sockets bind to any address.
func TestNonlocalBind(t *testing.T) {
	if !netnstest.Inside(t, `ip link set lo up; ip addr add 10.77.0.1/24 dev lo; ip addr add fd77::1/64 dev lo
		echo 1 >/proc/sys/net/ipv4/ip_nonlocal_bind; echo 1 >/proc/sys/net/ipv6/ip_nonlocal_bind`) {
		return
	}
	s := listen(t, "::")
	for text, want := range map[string]bool{
		"10.77.0.1": false, "127.0.0.2": false, "fd77::1": false, "::1": false,
		"10.77.0.2": true, "fd77::2": true,
	} {
		if addr := netip.MustParseAddr(text); s.IsForeign(addr) != want {
			t.Errorf("IsForeign(%s) returns %t", text, !want)
		}
	}
}

// TestLimitedReceiveBuffer requests a receive buffer that is larger than any
// system permits, and one that every system permits. Linux returns no error in
// either case. The limit of an ordinary host must cause no warning.
func TestLimitedReceiveBuffer(t *testing.T) {
	var log bytes.Buffer
	handler := slog.NewTextHandler(&log, &slog.HandlerOptions{Level: slog.LevelDebug})
	s, err := Listen([]string{"127.0.0.1"}, 0, slog.New(handler), telemetry.New(nil))
	if err != nil {
		t.Fatal(err)
	}
	defer s.Close()
	log.Reset()
	s.growReceiveBuffer(&s.udp[0], 1<<30)
	got := log.String()
	if strings.Count(got, "\n") != 1 || !strings.Contains(got, "level=DEBUG") || !strings.Contains(got, "setting=net.core.rmem_max") {
		t.Errorf("the log for a buffer that is too large: %q", got)
	}
	log.Reset()
	if s.growReceiveBuffer(&s.udp[0], 8<<10); log.Len() > 0 {
		t.Errorf("the log for a small buffer: %q", log.String())
	}
}
