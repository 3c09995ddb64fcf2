package stream

// This file keeps writes from following Close. Shutdown closes streams while
// their goroutines still run, and a write to a closed stream panics if that is an
// HTTP/2 response, as in the transport of grafana/ckit.

import (
	"net"
	"sync/atomic"
	"time"
)

// maxCloseWait is how long Close waits for a write that ignores its deadline. Such
// a write has begun by then, and only Close can end it.
const maxCloseWait = 250 * time.Millisecond

// A guardedConn begins no write after Close.
type guardedConn struct {
	net.Conn
	isClosed atomic.Bool
	writing  chan struct{} // has an element during a write
}

// guard returns nc as a guardedConn, unless it is a socket. That refuses late
// writes by itself, and writes several buffers in one system call.
func guard(nc net.Conn) net.Conn {
	if socketOf(nc) != nil {
		return nc
	}
	return &guardedConn{Conn: nc, writing: make(chan struct{}, 1)}
}

// socketOf returns the socket of a TCP or TLS connection, or nil.
func socketOf(nc net.Conn) *net.TCPConn {
	if encrypted, ok := nc.(interface{ NetConn() net.Conn }); ok {
		nc = encrypted.NetConn()
	}
	socket, _ := nc.(*net.TCPConn)
	return socket
}

// Write implements net.Conn.
func (c *guardedConn) Write(b []byte) (int, error) {
	c.writing <- struct{}{}
	defer func() { <-c.writing }()
	if c.isClosed.Load() {
		return 0, net.ErrClosed
	}
	return c.Conn.Write(b)
}

// Close implements net.Conn.
func (c *guardedConn) Close() error {
	if c.isClosed.Swap(true) {
		return net.ErrClosed
	}
	select {
	case c.writing <- struct{}{}:
		<-c.writing
	default:
		c.endWrite()
	}
	return c.Conn.Close()
}

// endWrite interrupts the write in progress, and waits for its end.
func (c *guardedConn) endWrite() {
	_ = c.SetWriteDeadline(longAgo) // maxCloseWait covers a failure
	select {
	case c.writing <- struct{}{}:
		<-c.writing
	case <-time.After(maxCloseWait):
	}
}
