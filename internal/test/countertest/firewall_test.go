//go:build unix

package countertest

import (
	"io"
	"log"
	"net"
	"os"
	"slices"
	"sync/atomic"
	"time"

	"github.com/memberlist/memberlist"
)

// firewall is a transport on the loopback interface that drops what its member
// sends to some addresses. If both sides do that, they are partitioned.
type firewall struct {
	memberlist.Transport
	blocked atomic.Pointer[[]string]
}

func newFirewall() (*firewall, error) {
	t, err := memberlist.NewNetTransport(&memberlist.NetTransportConfig{BindAddrs: []string{"127.0.0.1"}, Logger: log.New(io.Discard, "", 0)})
	f := &firewall{Transport: t}
	f.block(nil)
	return f, err
}

// block replaces the addresses to which nothing passes.
func (f *firewall) block(addrs []string) { f.blocked.Store(&addrs) }

func (f *firewall) blocks(addr string) bool { return slices.Contains(*f.blocked.Load(), addr) }

func (f *firewall) WriteTo(b []byte, addr string) (time.Time, error) {
	if f.blocks(addr) {
		return time.Now(), nil
	}
	return f.Transport.WriteTo(b, addr)
}

func (f *firewall) DialTimeout(addr string, timeout time.Duration) (net.Conn, error) {
	if f.blocks(addr) {
		return nil, &net.OpError{Op: "dial", Net: "tcp", Err: os.ErrDeadlineExceeded}
	}
	conn, err := f.Transport.DialTimeout(addr, timeout)
	if err != nil {
		return nil, err
	}
	return filteredConn{conn, f, addr}, nil
}

// filteredConn is a connection that a firewall has opened.
type filteredConn struct {
	net.Conn
	firewall *firewall
	addr     string
}

func (c filteredConn) Write(b []byte) (int, error) {
	if c.firewall.blocks(c.addr) {
		return 0, os.ErrDeadlineExceeded
	}
	return c.Conn.Write(b)
}
