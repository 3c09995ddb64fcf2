package sockets

import (
	"errors"
	"fmt"
	"net"
	"net/netip"
	"time"

	"github.com/memberlist/memberlist/internal/util/address"
	"github.com/memberlist/memberlist/internal/util/logging"
)

// maxDatagram is larger than any UDP packet, whose length has 16 bits (RFC 768).
const maxDatagram = 64 << 10

// Backoff is the pause after an error. It doubles with each successive error,
// up to maxBackoff. The owner sets it to 0 after a success.
type Backoff time.Duration

// The limits are those of the accept loop of net/http. A passing error delays
// little, and a lasting one does not keep a processor busy.
const (
	minBackoff = Backoff(5 * time.Millisecond)
	maxBackoff = Backoff(time.Second)
)

// Wait increases the pause and waits for it. It returns false if done is closed
// in the meantime.
func (b *Backoff) Wait(done <-chan struct{}) bool {
	doubled := *b * 2
	*b = min(max(doubled, minBackoff), maxBackoff)
	timer := time.NewTimer(time.Duration(*b))
	defer timer.Stop()
	select {
	case <-timer.C:
		return true
	case <-done:
		return false
	}
}

// packetReader contains the method of a UDP socket that receives packets.
type packetReader interface {
	ReadFromUDPAddrPort(b []byte) (n int, from netip.AddrPort, err error)
}

// packetConn also contains the method that sends packets.
type packetConn interface {
	packetReader
	WriteToUDPAddrPort(b []byte, to netip.AddrPort) (int, error)
}

// receive reads packets from a socket until it is closed, and passes them to
// the handler: see Start. While the handler is busy, packets wait in the buffer
// of the socket.
func (s *Sockets) receive(r packetReader) {
	var (
		pause   Backoff
		current *func() func(*Datagram) // the handler that was passed to Start or Handle
		handle  func(*Datagram)         // the function that current has returned
		d       Datagram
		buf     = make([]byte, maxDatagram)
	)
	for {
		n, from, err := r.ReadFromUDPAddrPort(buf)
		d.At = time.Now()
		switch {
		case errors.Is(err, net.ErrClosed):
			return
		case err != nil:
			s.metrics.Drop("udp", "read error")
			s.limiter.Warn("udp read error", "error reading UDP packet", logging.Error(err))
			if !pause.Wait(s.closed) {
				return
			}
			continue
		}
		pause = 0
		// A socket for both families returns IPv4 addresses in the 16-byte
		// form (ipv6(7)).
		d.From = netip.AddrPortFrom(s.withoutZone(address.CanonicalIP(from.Addr())), from.Port())
		if n == 0 {
			s.DropEmpty(d.From)
			continue
		}
		if h := s.handler.Load(); h != current {
			current, handle = h, (*h)()
		}
		d.Buf = buf[:n:n]
		handle(&d)
	}
}

// DropEmpty counts and logs a packet without content.
func (s *Sockets) DropEmpty(from fmt.Stringer) {
	s.metrics.Drop("udp", "empty packet")
	if suppressed, ok := s.limiter.Allow("empty packet"); ok {
		s.log.Warn("empty packet dropped", "from", from.String(), "suppressed", suppressed)
	}
}

// accept sends the connections of a listener to Conns until the listener is
// closed.
func (s *Sockets) accept(l net.Listener) {
	var pause Backoff
	for {
		conn, err := l.Accept()
		switch {
		case errors.Is(err, net.ErrClosed):
			return
		case err != nil:
			s.metrics.Drop("tcp", "accept error")
			s.limiter.Warn("tcp accept error", "error accepting TCP connection", logging.Error(err))
			if !pause.Wait(s.closed) {
				return
			}
		default:
			pause = 0
			if !s.DeliverConn(conn) {
				_ = conn.Close()
			}
		}
	}
}

// DeliverConn sends a connection to Conns. It returns false if the sockets are
// closed.
func (s *Sockets) DeliverConn(conn net.Conn) bool {
	select {
	case <-s.closed: // checked first: if both cases below are ready, select chooses one at random
		return false
	default:
	}
	select {
	case s.Conns <- conn:
		return true
	case <-s.closed:
		return false
	}
}
