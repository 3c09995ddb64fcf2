package sockets

import (
	"errors"
	"net"
	"net/netip"
	"os"
	"syscall"
	"testing"
)

// In this test all ports are in use, except the port free. If free is 0, there
// is no exception.
func TestBindFreeFindsTheOnlyPort(t *testing.T) {
	inUse := os.NewSyscallError("bind", syscall.EADDRINUSE)
	for _, free := range []uint16{1024, 40_000, 65_535, 0} {
		var got uint16
		_, err := bindFree(func(port uint16) (bound, error) {
			if port == 0 || port != free { // 0: the system chooses a port, which is in use
				return bound{}, inUse
			}
			got = port
			return bound{}, nil
		})
		if got != free || (err == nil) != (free != 0) {
			t.Errorf("bound port %d, %v; want %d, the only free port", got, err, free)
		}
	}
	// Another port does not help if the error has another cause.
	tries, wrong := 0, errors.New("not an address of this host")
	if _, err := bindFree(func(uint16) (bound, error) { tries++; return bound{}, wrong }); err != wrong || tries != 1 {
		t.Errorf("another error was returned as %v after %d attempts, want 1", err, tries)
	}
}

// If bindPort cannot open a socket on one of the addresses, it must close the
// sockets that it has opened on the others.
func TestFailedBindClosesSockets(t *testing.T) {
	loopback, foreign := netip.MustParseAddr("127.0.0.1"), netip.MustParseAddr("203.0.113.1")
	first, err := bindPort([]netip.Addr{loopback}, 0) // finds a free port
	if err != nil {
		t.Fatal(err)
	}
	port := uint16(first.tcp[0].Addr().(*net.TCPAddr).Port)
	first.close()
	if _, err := bindPort([]netip.Addr{loopback, foreign}, port); err == nil {
		t.Fatal("bound to an address of another host")
	}
	again, err := bindPort([]netip.Addr{loopback}, port)
	if err != nil {
		t.Fatalf("the first address is still in use: %v", err)
	}
	again.close()
}
