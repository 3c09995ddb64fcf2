package memberlist

import (
	"context"
	"net"
	"net/netip"
	"time"

	"github.com/memberlist/memberlist/internal/util/address"
)

// withTimeout returns a context with a timeout. 0 and negative values mean no
// timeout.
func withTimeout(timeout time.Duration) (context.Context, context.CancelFunc) {
	if timeout <= 0 {
		return context.WithCancel(context.Background())
	}
	return context.WithTimeout(context.Background(), timeout)
}

// addrPortOf returns addr as a netip.AddrPort. The result is invalid if
// addr.String() is not an IP address and port in canonical form. Then the
// caller must use the text of addr, because a custom transport may not
// recognize another form of its address.
func addrPortOf(addr net.Addr) netip.AddrPort {
	switch addr.(type) {
	case nil, *net.UDPAddr, *net.TCPAddr:
		return address.Of(addr)
	}
	return peerAt(Address{Addr: addr.String()}).Addr
}

// LogAddress returns an address in the format of log lines, for example
// "from=10.0.0.7:7946". For nil, it returns "from=<unknown address>".
func LogAddress(addr net.Addr) string {
	if addr == nil {
		return LogStringAddress("")
	}
	return LogStringAddress(addr.String())
}

// LogConn returns a connection's remote address in the format of [LogAddress].
func LogConn(conn net.Conn) string {
	if conn == nil {
		return LogStringAddress("")
	}
	return LogAddress(conn.RemoteAddr())
}

// LogStringAddress returns "from=" and addr, or "from=<unknown address>" if addr
// is empty.
func LogStringAddress(addr string) string {
	if addr == "" {
		addr = "<unknown address>"
	}
	return "from=" + addr
}
