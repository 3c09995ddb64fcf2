package nodetest

import (
	"io"
	"log"
	"math/rand/v2"
	"net"
	"strings"
	"testing"
	"time"

	"github.com/memberlist/memberlist"
	"go.uber.org/goleak"
)

// ListenLocal starts a transport on loopback, or on the given addresses. At the
// end of the test it is shut down, and must leave no goroutine.
func ListenLocal(t testing.TB, binds ...string) *memberlist.NetTransport {
	t.Helper()
	if len(binds) == 0 {
		binds = []string{"127.0.0.1"}
	}
	SkipWithoutIPv6(t, binds)
	before := goleak.IgnoreCurrent()
	tr, err := memberlist.NewNetTransport(&memberlist.NetTransportConfig{BindAddrs: binds, Logger: log.New(io.Discard, "", 0)})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		if err := tr.Shutdown(); err != nil {
			t.Error(err)
		}
		goleak.VerifyNone(t, before)
	})
	return tr
}

// SkipWithoutIPv6 skips the test if an address is an IPv6 address and the host
// has no IPv6.
func SkipWithoutIPv6(t testing.TB, binds []string) {
	t.Helper()
	for _, bind := range binds {
		if !strings.Contains(bind, ":") {
			continue
		}
		l, err := net.Listen("tcp6", "[::1]:0")
		if err != nil {
			t.Skipf("this host has no IPv6: %v", err)
		}
		l.Close()
	}
}

// SkipIfUnreachable skips the test if the host has an address, but cannot connect
// to it. Several VPN clients block that for the tunnel's address. The check uses
// only package net, so it hides no fault of the library.
func SkipIfUnreachable(t testing.TB, own net.IP) {
	t.Helper()
	l, err := net.ListenTCP("tcp", &net.TCPAddr{IP: own})
	if err != nil {
		return // a wrong address is for the test to find
	}
	defer l.Close()
	conn, err := net.DialTimeout("tcp", l.Addr().String(), 2*time.Second)
	if err != nil {
		t.Skipf("this host cannot reach its own address: %v", err)
	}
	conn.Close()
}

// FreePort returns a free port of loopback, below the range from which the
// system chooses ports. It takes no seed: tests that run at the same time must
// get different ports.
func FreePort(t testing.TB) uint16 {
	t.Helper()
	for range 100 {
		port := uint16(20_000 + rand.IntN(12_000))
		tr, err := memberlist.NewNetTransport(&memberlist.NetTransportConfig{BindAddrs: []string{"127.0.0.1"}, BindPort: int(port)})
		if err == nil {
			tr.Shutdown()
			return port
		}
	}
	t.Fatal("no port is free")
	return 0
}

// StartOnSockets starts a node with a NetTransport on a free port.
func StartOnSockets(t *testing.T, name, bind string) *memberlist.Memberlist {
	t.Helper()
	conf := memberlist.DefaultLocalConfig()
	conf.Name, conf.BindAddr, conf.BindPort, conf.LogOutput = name, bind, 0, io.Discard
	conf.ProbeInterval, conf.ProbeTimeout, conf.TCPTimeout = time.Minute, time.Minute, time.Minute // so that the test does not fail on a busy host
	m, err := memberlist.Create(conf)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { m.Shutdown() })
	return m
}
