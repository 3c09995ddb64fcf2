//go:build amd64 || arm64

package sockets

// This file reads and writes packets without telling the scheduler of the system calls.
// They never block, but each call of package net wakes the runtime's monitor thread,
// which costs a mostly idle process more CPU time than the packet. Some other
// architectures have these calls only behind socketcall(2).

import (
	"encoding/binary"
	"net"
	"net/netip"
	"os"
	"strconv"
	"syscall"
	"unsafe"
)

// rawConn reads and writes the packets of a socket. Only one goroutine may read.
type rawConn struct {
	conn *net.UDPConn
	raw  syscall.RawConn
	is6  bool // the family of the socket, which may carry IPv4 too

	// These are the arguments and results of recv, which so needs no allocation.
	tryRead func(fd uintptr) bool
	buf     []byte
	n       int
	from    sockaddr
	errno   syscall.Errno

	zoneIndex uint32 // of the latest sender with a zone
	zone      string
}

// newPacketConn returns the cheapest way to use a socket.
func newPacketConn(conn *net.UDPConn) packetConn {
	raw, err := conn.SyscallConn()
	family := socketOption(conn, syscall.SO_DOMAIN)
	if err != nil || family == 0 {
		return conn
	}
	c := &rawConn{conn: conn, raw: raw, is6: family == syscall.AF_INET6}
	c.tryRead = c.recv
	return c
}

// ReadFromUDPAddrPort implements packetReader. b must not be empty.
func (c *rawConn) ReadFromUDPAddrPort(b []byte) (n int, from netip.AddrPort, err error) {
	c.buf = b
	if err := c.raw.Read(c.tryRead); err != nil {
		return 0, from, err
	}
	if c.errno != 0 {
		return 0, from, os.NewSyscallError("recvfrom", c.errno)
	}
	from, index := c.from.decode()
	if index != 0 {
		from = netip.AddrPortFrom(from.Addr().WithZone(c.zoneName(index)), from.Port())
	}
	return c.n, from, nil
}

// recv reads a packet, and returns false if there is none.
func (c *rawConn) recv(fd uintptr) bool {
	size := uint32(len(c.from))
	n, _, errno := syscall.RawSyscall6(syscall.SYS_RECVFROM, fd, uintptr(unsafe.Pointer(&c.buf[0])), uintptr(len(c.buf)),
		syscall.MSG_DONTWAIT, uintptr(unsafe.Pointer(&c.from)), uintptr(unsafe.Pointer(&size)))
	c.n, c.errno = int(n), errno
	return errno != syscall.EAGAIN
}

// zoneName returns the name of an interface, or its index if it has none.
func (c *rawConn) zoneName(index uint32) string {
	if index != c.zoneIndex {
		c.zoneIndex, c.zone = index, strconv.FormatUint(uint64(index), 10)
		if i, err := net.InterfaceByIndex(int(index)); err == nil {
			c.zone = i.Name
		}
	}
	return c.zone
}

// WriteToUDPAddrPort implements packetConn. It leaves zones, a full buffer and all
// errors to package net.
func (c *rawConn) WriteToUDPAddrPort(b []byte, to netip.AddrPort) (int, error) {
	if to.IsValid() && to.Addr().Zone() == "" && (c.is6 || to.Addr().Is4()) && c.send(b, to) {
		return len(b), nil
	}
	return c.conn.WriteToUDPAddrPort(b, to)
}

// send reports whether it has written the packet.
func (c *rawConn) send(b []byte, to netip.AddrPort) (isSent bool) {
	_ = c.raw.Control(func(fd uintptr) {
		var addr sockaddr
		size := addr.encode(to, c.is6)
		_, _, errno := syscall.RawSyscall6(syscall.SYS_SENDTO, fd, uintptr(unsafe.Pointer(unsafe.SliceData(b))), uintptr(len(b)),
			syscall.MSG_DONTWAIT, uintptr(unsafe.Pointer(&addr)), size)
		isSent = errno == 0
	})
	return isSent
}

// sockaddr is a sockaddr_in of ip(7), or a sockaddr_in6 of ipv6(7).
type sockaddr [syscall.SizeofSockaddrInet6]byte

// encode sets a zero sockaddr to an address without a zone, and returns its size.
func (a *sockaddr) encode(to netip.AddrPort, is6 bool) (size uintptr) {
	binary.BigEndian.PutUint16(a[2:], to.Port())
	if is6 {
		binary.NativeEndian.PutUint16(a[0:], syscall.AF_INET6)
		*(*[16]byte)(a[8:]) = to.Addr().As16()
		return syscall.SizeofSockaddrInet6
	}
	binary.NativeEndian.PutUint16(a[0:], syscall.AF_INET)
	*(*[4]byte)(a[4:]) = to.Addr().As4()
	return syscall.SizeofSockaddrInet4
}

// decode returns the address, and the index of its zone or 0.
func (a *sockaddr) decode() (_ netip.AddrPort, zoneIndex uint32) {
	port := binary.BigEndian.Uint16(a[2:])
	if binary.NativeEndian.Uint16(a[0:]) == syscall.AF_INET {
		return netip.AddrPortFrom(netip.AddrFrom4([4]byte(a[4:])), port), 0
	}
	return netip.AddrPortFrom(netip.AddrFrom16([16]byte(a[8:])), port), binary.NativeEndian.Uint32(a[24:])
}
