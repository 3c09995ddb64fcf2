package stream

import (
	"crypto/tls"
	"net"
	"syscall"
	"testing"
	"time"
)

// A firewall that rejects a keepalive would end the stream, as a crash does.
func TestIdleStreamSendsNoKeepalives(t *testing.T) {
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer listener.Close()
	tcp, err := net.DialTCP("tcp", nil, listener.Addr().(*net.TCPAddr))
	if err != nil {
		t.Fatal(err)
	}
	defer tcp.Close()
	raw, err := tcp.SyscallConn()
	if err != nil {
		t.Fatal(err)
	}
	for name, nc := range map[string]net.Conn{"TCP": tcp, "TLS": tls.Client(tcp, nil)} {
		if err := tcp.SetKeepAlive(true); err != nil {
			t.Fatal(err)
		}
		s := NewServer(Options{})
		newDialed(s, nc).becomeIdle(time.Time{})
		on := -1
		_ = raw.Control(func(fd uintptr) { on, err = syscall.GetsockoptInt(int(fd), syscall.SOL_SOCKET, syscall.SO_KEEPALIVE) })
		if on != 0 {
			t.Errorf("%s: SO_KEEPALIVE is %d, %v", name, on, err)
		}
	}
}
