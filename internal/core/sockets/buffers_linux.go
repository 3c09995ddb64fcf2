package sockets

import (
	"math"
	"net"
	"syscall"
	"unsafe"
)

// receiveBufferSetting is the setting that limits SO_RCVBUF (socket(7)).
const receiveBufferSetting = "net.core.rmem_max"

// actualReceiveBuffer returns the size of the receive buffer of a socket. Linux
// reduces larger sizes to net.core.rmem_max without an error, and reports twice
// the size (socket(7)).
func actualReceiveBuffer(conn *net.UDPConn) int {
	if size := socketOption(conn, syscall.SO_RCVBUF); size > 0 {
		return size / 2
	}
	return math.MaxInt
}

// socketOption returns the value of an option of level SOL_SOCKET, or 0 after
// an error.
func socketOption(conn *net.UDPConn, option int) (value int) {
	if raw, err := conn.SyscallConn(); err == nil {
		_ = raw.Control(func(fd uintptr) { value, _ = syscall.GetsockoptInt(int(fd), syscall.SOL_SOCKET, option) })
	}
	return value
}

// newSendBuffer returns the send buffer of a socket.
func newSendBuffer(conn *net.UDPConn) *sendBuffer {
	raw, err := conn.SyscallConn()
	if err != nil {
		return new(sendBuffer)
	}
	return &sendBuffer{socket: raw, size: socketOption(conn, syscall.SO_SNDBUF)}
}

// bytesToSend returns the number of bytes in the send buffer of a socket, or 0
// if the socket is closed. SIOCOUTQ, which is the same as TIOCOUTQ, is described
// in udp(7).
func bytesToSend(socket syscall.RawConn) int {
	var n int32
	_ = socket.Control(func(fd uintptr) {
		_, _, _ = syscall.RawSyscall(syscall.SYS_IOCTL, fd, syscall.TIOCOUTQ, uintptr(unsafe.Pointer(&n)))
	})
	return int(n)
}
