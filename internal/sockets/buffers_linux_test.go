package sockets

import (
	"bytes"
	"errors"
	"log/slog"
	"net/netip"
	"strings"
	"testing"

	"github.com/memberlist/memberlist/internal/telemetry"
	"github.com/memberlist/memberlist/internal/test/netnstest"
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

// TestNonlocalBind checks that an address of another host is recognized if the
// system lets sockets bind to any address.
func TestNonlocalBind(t *testing.T) {
	if !netnstest.Inside(t, `ip link set lo up; ip addr add 10.77.0.1/24 dev lo; ip addr add fd77::1/64 dev lo
		echo 1 >/proc/sys/net/ipv4/ip_nonlocal_bind; echo 1 >/proc/sys/net/ipv6/ip_nonlocal_bind`) {
		return
	}
	s := listen(t, "::")
	for text, want := range map[string]bool{
		"10.77.0.1": false, "::ffff:10.77.0.1": false, "127.0.0.2": false, "fd77::1": false, "::1": false,
		"10.77.0.2": true, "::ffff:10.77.0.2": true, "fd77::2": true,
	} {
		if addr := netip.MustParseAddr(text); s.IsForeign(addr) != want {
			t.Errorf("IsForeign(%s) returns %t", text, !want)
		}
	}
}

// TestLimitedReceiveBuffer requests a receive buffer that is larger than any
// system permits, and one that every system permits. Linux returns no error in
// either case.
func TestLimitedReceiveBuffer(t *testing.T) {
	var log bytes.Buffer
	s, err := Listen([]string{"127.0.0.1"}, 0, slog.New(slog.NewTextHandler(&log, nil)), telemetry.New(nil))
	if err != nil {
		t.Fatal(err)
	}
	defer s.Close()
	log.Reset()
	s.growReceiveBuffer(&s.udp[0], 1<<30)
	if got := log.String(); strings.Count(got, "\n") != 1 || !strings.Contains(got, "setting=net.core.rmem_max") {
		t.Errorf("the log for a buffer that is too large: %q", got)
	}
	log.Reset()
	if s.growReceiveBuffer(&s.udp[0], 8<<10); log.Len() > 0 {
		t.Errorf("the log for a small buffer: %q", log.String())
	}
}
