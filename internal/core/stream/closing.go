package stream

// This file closes streams, whose Close differs from a socket's in three ways:
//   - It may block, because it writes, as with TLS and hashicorp/yamux.
//   - It may not end a read in progress, as with hashicorp/yamux.
//   - A later write panics if the stream is an HTTP/2 response, as in the transport
//     of grafana/ckit. Shutdown closes streams while their goroutines still run.

import (
	"context"
	"net"
	"sync/atomic"
	"time"
)

// maxCloseWait is how long Close waits for a write that ignores its deadline. Such
// a write has begun by then, and only Close can end it.
const maxCloseWait = 250 * time.Millisecond

// maxAlertWait is how long the closing alert of TLS may wait for room in the send
// buffer. Package tls would wait for five seconds, whatever the deadline.
const maxAlertWait = 50 * time.Millisecond

// mayBlockInClose reports whether nc is anything but a plain socket.
func mayBlockInClose(nc net.Conn) bool {
	_, isSocket := nc.(*net.TCPConn)
	return !isSocket
}

// awaitClose calls closeConn on another goroutine, and waits until it returns or
// ctx is done.
func awaitClose(ctx context.Context, closeConn func()) {
	closed := make(chan struct{})
	go func() {
		defer close(closed)
		closeConn()
	}()
	select {
	case <-closed:
	case <-ctx.Done():
	}
}

// tlsConn matches a tls.Conn, without linking package tls into each program.
type tlsConn interface {
	Handshake() error
	NetConn() net.Conn
}

// closeStream closes nc. With TLS, that takes at most maxAlertWait.
func closeStream(nc net.Conn) error {
	if encrypted, ok := nc.(tlsConn); ok {
		defer time.AfterFunc(maxAlertWait, func() { encrypted.NetConn().Close() }).Stop()
	}
	return nc.Close()
}

// A guardedConn is closed like a socket: Close ends a read or write in progress,
// and none begins afterwards.
type guardedConn struct {
	net.Conn
	isClosed  atomic.Bool
	isReading atomic.Bool
	writing   chan struct{} // has an element during a write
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

// Read implements net.Conn.
func (c *guardedConn) Read(b []byte) (int, error) {
	c.isReading.Store(true) // first, so that Close cannot miss this read
	defer c.isReading.Store(false)
	if c.isClosed.Load() {
		return 0, net.ErrClosed
	}
	n, err := c.Conn.Read(b)
	if err != nil && c.isClosed.Load() {
		err = net.ErrClosed // and not the timeout that Close has caused
	}
	return n, err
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
	if c.isReading.Load() {
		_ = c.SetReadDeadline(longAgo) // after a failure, Close may still end the read
	}
	select {
	case c.writing <- struct{}{}:
		<-c.writing
	default:
		c.endWrite()
	}
	return closeStream(c.Conn)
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
