//go:build (amd64 || arm64) && !race

package sockets

// This file reads and writes TCP streams as raw_linux.go does packets. The race
// detector would not learn from these calls that a write precedes its read.

import (
	"io"
	"net"
	"os"
	"syscall"
	"unsafe"
)

// maxRaw is the most bytes in one raw system call, which holds up the garbage
// collector while it lasts.
const maxRaw = 256 << 10

// rawStream reads and writes a TCP connection.
type rawStream struct {
	conn *net.TCPConn
	raw  syscall.RawConn

	in, out           rawCall
	tryRead, tryWrite func(fd uintptr) bool
}

// A rawCall has the argument and the results of a system call, which so needs no
// allocation.
type rawCall struct {
	buf   []byte
	n     int
	errno syscall.Errno
}

// Stream returns the cheapest way to read and write a connection. Reads must not
// overlap each other, and neither must writes.
func Stream(conn net.Conn) io.ReadWriter {
	socket, ok := conn.(*net.TCPConn)
	if !ok {
		return conn
	}
	raw, err := socket.SyscallConn()
	if err != nil {
		return conn
	}
	s := &rawStream{conn: socket, raw: raw}
	s.tryRead = func(fd uintptr) bool { return s.in.do(syscall.SYS_RECVFROM, fd) }
	s.tryWrite = func(fd uintptr) bool {
		s.out.do(syscall.SYS_SENDTO, fd)
		return true // package net waits for room
	}
	return s
}

// do makes the system call, and returns false if that would block.
func (c *rawCall) do(trap, fd uintptr) bool {
	n, _, errno := syscall.RawSyscall6(trap, fd, uintptr(unsafe.Pointer(&c.buf[0])), uintptr(min(len(c.buf), maxRaw)),
		syscall.MSG_DONTWAIT|syscall.MSG_NOSIGNAL, 0, 0)
	c.n, c.errno = max(0, int(n)), errno
	return errno != syscall.EAGAIN
}

// hasFailed reports whether the call has returned an error of the connection.
func (c *rawCall) hasFailed() bool {
	return c.errno != 0 && c.errno != syscall.EAGAIN && c.errno != syscall.EINTR
}

// Read implements io.Reader. It leaves the end of the stream, timeouts and a closed
// connection to package net.
func (s *rawStream) Read(b []byte) (int, error) {
	if len(b) == 0 {
		return s.conn.Read(b)
	}
	s.in = rawCall{buf: b}
	_ = s.raw.Read(s.tryRead) // conn.Read meets the same error
	s.in.buf = nil
	switch {
	case s.in.hasFailed():
		return 0, s.opError("read", s.in.errno)
	case s.in.n > 0:
		return s.in.n, nil
	}
	return s.conn.Read(b)
}

// Write implements io.Writer. It leaves to package net what one call does not write.
func (s *rawStream) Write(b []byte) (int, error) {
	if len(b) == 0 {
		return s.conn.Write(b)
	}
	s.out = rawCall{buf: b}
	_ = s.raw.Write(s.tryWrite) // conn.Write meets the same error
	s.out.buf = nil
	switch {
	case s.out.hasFailed():
		return 0, s.opError("write", s.out.errno)
	case s.out.n == len(b):
		return len(b), nil
	}
	n, err := s.conn.Write(b[s.out.n:])
	return s.out.n + n, err
}

// opError returns the error that package net would. A socket reports it only once.
func (s *rawStream) opError(op string, errno syscall.Errno) error {
	local := s.conn.LocalAddr()
	return &net.OpError{Op: op, Net: local.Network(), Source: local, Addr: s.conn.RemoteAddr(), Err: os.NewSyscallError(op, errno)}
}
