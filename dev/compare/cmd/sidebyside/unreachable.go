package main

import (
	"errors"
	"fmt"
	"io"
	"net"
	"syscall"
	"time"

	"github.com/memberlist/memberlist/dev/compare/harness"
)

// unreachableHost simulates that the host of a node has lost its network
// connection: datagrams are lost, and connection attempts get no response.
// Ending the process would not be enough, because the kernel refuses
// connections to an unused port.
type unreachableHost struct {
	open []io.Closer // sockets and connections that use the address of the node
}

// replace stops a node and then listens on its address without answering.
func (h *unreachableHost) replace(n harness.Node) error {
	addr := n.Addr()
	if err := n.Shutdown(); err != nil {
		return err
	}
	listener, err := net.Listen("tcp", addr)
	if err != nil {
		return err
	}
	h.open = append(h.open, listener)
	socket, err := net.ListenPacket("udp", addr)
	if err != nil {
		return err
	}
	h.open = append(h.open, socket)
	return h.fillBacklog(listener.(*net.TCPListener))
}

// fillBacklog reduces the backlog of the listener to the minimum, and fills it
// with connections. The kernel then ignores further connection attempts.
func (h *unreachableHost) fillBacklog(listener *net.TCPListener) error {
	raw, err := listener.SyscallConn()
	if err != nil {
		return err
	}
	var listenErr error
	err = raw.Control(func(fd uintptr) { listenErr = syscall.Listen(int(fd), 0) })
	if err := errors.Join(err, listenErr); err != nil {
		return err
	}
	for range 10 {
		conn, err := net.DialTimeout("tcp", listener.Addr().String(), 100*time.Millisecond)
		if timedOut(err) {
			return nil
		}
		if err != nil {
			return err
		}
		h.open = append(h.open, conn)
	}
	return fmt.Errorf("%s still accepts connections", listener.Addr())
}

// timedOut reports whether err is a timeout.
func timedOut(err error) bool {
	var netErr net.Error
	return errors.As(err, &netErr) && netErr.Timeout()
}

// release closes the sockets and connections.
func (h *unreachableHost) release() {
	for _, c := range h.open {
		_ = c.Close()
	}
}
