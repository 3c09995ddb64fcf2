package sockets

import (
	"fmt"
	"net/netip"
	"sync/atomic"
	"syscall"
	"time"
)

const (
	// receiveBuffer is the size of the receive buffer of a UDP socket, in
	// bytes. It is large, because many nodes that join at once send a burst of
	// packets. minReceiveBuffer is the smallest size that is tried.
	receiveBuffer    = 2 << 20
	minReceiveBuffer = 64 << 10

	// sendBufferSize is the size of the send buffer of a UDP socket, in bytes.
	// On macOS and FreeBSD it also limits the size of a packet. The default is
	// net.inet.udp.maxdgram (udp(4)), which is 9,216 bytes.
	sendBufferSize = 256 << 10

	// packetOverhead is the space in the send buffer that Linux uses for a
	// packet besides its content, in bytes.
	packetOverhead = 768
	// recheckInterval is the time between two checks of a send buffer that
	// contains too much. Each check costs system calls, so not every packet may
	// cause one.
	recheckInterval = 100 * time.Millisecond
)

// growReceiveBuffer sets the size of the receive buffer to size, or to the
// largest smaller one that the system permits. That is no warning, because most
// Linux hosts permit less, and only root can change it.
func (s *Sockets) growReceiveBuffer(u *udpSocket, size int) {
	granted := size
	for granted > minReceiveBuffer && u.conn.SetReadBuffer(granted) != nil {
		granted /= 2
	}
	granted = min(granted, actualReceiveBuffer(u.conn))
	if granted < size {
		s.log.Debug("the system limits the UDP receive buffer: packets can be lost when many arrive at once",
			"bytes", granted, "wanted", size, "setting", receiveBufferSetting)
	}
}

// errUnresolved is returned for packets that sendBuffer refuses.
var errUnresolved = fmt.Errorf("the host or its gateway does not answer ARP or neighbor discovery: %w", syscall.EHOSTUNREACH)

// neighbor is a host on a link of this one.
type neighbor struct {
	addr netip.Addr
	link uint32 // index of the interface; 0: any
}

// sendBuffer is the send buffer of a UDP socket. A packet stays in it until the
// system knows the link-layer address of its next hop, which is the destination
// or a gateway (unres_qlen_bytes in ip-sysctl). If that host has failed, the
// system gives up after 3 s (mcast_solicit and retrans_time_ms in arp(7)). A write
// blocks while the buffer is full (send(2)), so a few failed hosts would delay the
// packets to all others.
//
// Therefore, while the buffer is more than a quarter full, packets whose next
// hop has no known link-layer address are refused. This is only necessary on
// Linux. It does not cover tunnels, such as VXLAN, that start in the node's
// network namespace.
type sendBuffer struct {
	socket     syscall.RawConn
	size       int                               // 0: nothing is refused
	unchecked  atomic.Int64                      // space that packets have needed since the last check
	waiting    atomic.Bool                       // another check is due after recheckInterval
	unresolved atomic.Pointer[map[neighbor]bool] // the next hops whose packets are refused; nil: none
}

// accepts reports whether a packet of n bytes may be written. from is the address
// of the socket.
func (b *sendBuffer) accepts(from, to netip.Addr, n int) bool {
	if b.size == 0 {
		return true
	}
	// Linux rounds the memory of a packet up, to at most twice its size. A
	// check costs system calls, so it waits until a small part of the buffer
	// may have been filled; a smaller one while packets are refused.
	unchecked := int(b.unchecked.Add(int64(2*n + packetOverhead)))
	refused := b.unresolved.Load()
	if unchecked > b.size/16 || refused != nil && unchecked > b.size/64 {
		b.check()
		refused = b.unresolved.Load()
	}
	return refused == nil || len(*refused) == 0 || !(*refused)[nextHop(from, to)]
}

// check updates unresolved.
func (b *sendBuffer) check() {
	b.unchecked.Store(0)
	if bytesToSend(b.socket) <= b.size/4 {
		b.unresolved.Store(nil)
		return
	}
	hosts := unresolvedNeighbors()
	b.unresolved.Store(&hosts)
	if b.waiting.CompareAndSwap(false, true) {
		time.AfterFunc(recheckInterval, func() {
			b.waiting.Store(false)
			b.check()
		})
	}
}
