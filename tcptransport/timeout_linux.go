package tcptransport

import (
	"net"
	"syscall"
	"time"
)

// tcpUserTimeout is TCP_USER_TIMEOUT (RFC 5482), which package syscall does not
// define.
const tcpUserTimeout = 0x12

// setAckTimeout makes the system close a connection if the peer does not
// acknowledge data within timeout. By default, TCP keeps the connection to an
// unreachable host for about 15 minutes (tcp_retries2 in ip-sysctl), and
// retransmits data less and less often. When the address is reachable again,
// packets would be delayed or lost until the next retransmission.
func setAckTimeout(conn *net.TCPConn, timeout time.Duration) {
	raw, err := conn.SyscallConn()
	if err != nil {
		return
	}
	_ = raw.Control(func(fd uintptr) {
		_ = syscall.SetsockoptInt(int(fd), syscall.IPPROTO_TCP, tcpUserTimeout, int(timeout.Milliseconds()))
	})
}
