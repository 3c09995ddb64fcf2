// Package sockets sends and receives UDP packets and accepts TCP connections on
// one port of one or several addresses.
package sockets

import (
	"errors"
	"fmt"
	"log/slog"
	"net"
	"net/netip"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/memberlist/memberlist/internal/util/logging"
	"github.com/memberlist/memberlist/internal/util/telemetry"
)

// Datagram is a received packet. It is valid until the handler returns.
type Datagram struct {
	Buf  []byte
	From netip.AddrPort
	At   time.Time // when it arrived
}

// Sockets are the UDP and TCP sockets of a node. They are safe for concurrent
// use.
type Sockets struct {
	// Conns receives the accepted connections. It is never closed.
	Conns chan net.Conn

	log      *slog.Logger
	limiter  *logging.Limiter
	metrics  *telemetry.Recorder
	bindAddr netip.Addr // the first configured address
	udp      []udpSocket
	tcp      []*net.TCPListener
	handler  atomic.Pointer[func() func(*Datagram)] // creates the handler of each reading goroutine; nil before Start
	sources  sourcePorts                            // additional UDP sockets
	zone     atomic.Pointer[string]                 // the IPv6 zone for link-local addresses that have none

	closing sync.Once
	closed  chan struct{}
	readers sync.WaitGroup
}

// Listen opens a UDP and a TCP socket on each address, all with the same port.
// The addresses are IP addresses or host names. With port 0, Listen chooses a
// free port. Nothing is received before Start.
func Listen(addrs []string, port int, log *slog.Logger, m *telemetry.Recorder) (*Sockets, error) {
	if len(addrs) == 0 {
		return nil, errors.New("listen: no bind address")
	}
	parsed := make([]netip.Addr, 0, len(addrs))
	for _, text := range addrs {
		addr, err := parseBindAddr(text)
		if err != nil {
			return nil, fmt.Errorf("listen: %w", err)
		}
		if !slices.Contains(parsed, addr) { // "localhost" and "127.0.0.1" are the same
			parsed = append(parsed, addr)
		}
	}
	all, err := bind(parsed, port)
	if err != nil {
		return nil, fmt.Errorf("listen: %w", err)
	}
	s := newSockets(log, m)
	s.bindAddr, s.udp, s.tcp = parsed[0], all.udp, all.tcp
	for i := range s.udp {
		s.growReceiveBuffer(&s.udp[i], receiveBuffer)
	}
	return s, nil
}

// OfHost returns Sockets that are not open. They only determine the addresses of
// the host, for a transport that listens on the given address itself.
func OfHost(bound netip.Addr) *Sockets { return &Sockets{bindAddr: bound} }

func newSockets(log *slog.Logger, m *telemetry.Recorder) *Sockets {
	return &Sockets{
		Conns: make(chan net.Conn), closed: make(chan struct{}),
		log: log, limiter: logging.NewLimiter(log), metrics: m,
	}
}

// Start starts to receive packets and connections. Each goroutine that reads
// packets calls handler once, and then passes its packets to the function that
// handler has returned. So each goroutine can have its own buffers.
func (s *Sockets) Start(handler func() func(*Datagram)) {
	s.SetHandler(handler)
	for i := range s.udp {
		s.readers.Go(func() { s.receive(s.udp[i].packets) })
	}
	for _, l := range s.tcp {
		s.readers.Go(func() { s.accept(l) })
	}
}

// SetHandler replaces the handler that was passed to Start.
func (s *Sockets) SetHandler(handler func() func(*Datagram)) { s.handler.Store(&handler) }

// Port returns the port of all sockets.
func (s *Sockets) Port() int { return s.tcp[0].Addr().(*net.TCPAddr).Port }

// BindAddr returns the first address that the sockets are bound to.
func (s *Sockets) BindAddr() netip.Addr { return s.bindAddr }

// Closed returns a channel that is closed when Close is called.
func (s *Sockets) Closed() <-chan struct{} { return s.closed }

// Write sends a packet. It does not wait for failed hosts: see sendBuffer.
func (s *Sockets) Write(b []byte, to netip.AddrPort) error {
	u := s.sources.route(to)
	if u == nil {
		u = s.socketFor(to.Addr())
	}
	if !u.out.accepts(u.at, to.Addr(), len(b)) {
		return errUnresolved
	}
	_, err := u.packets.WriteToUDPAddrPort(b, netip.AddrPortFrom(s.WithZone(to.Addr()), to.Port()))
	return err
}

// socketFor returns the most suitable socket for packets to an address. If none
// is suitable, it returns the first one, and sending with it fails.
func (s *Sockets) socketFor(addr netip.Addr) *udpSocket {
	best := &s.udp[0]
	if len(s.udp) == 1 {
		return best
	}
	most := -1
	for i := range s.udp {
		if fit := s.udp[i].fit(addr); fit > most {
			best, most = &s.udp[i], fit
		}
	}
	return best
}

// Close closes all sockets and waits for the goroutines that read them. A
// handler must not call Close: it would wait for itself, which is a deadlock.
func (s *Sockets) Close() {
	s.closing.Do(func() {
		close(s.closed)
		for i := range s.udp {
			_ = s.udp[i].conn.Close() // errors are ignored
		}
		s.sources.close()
		for _, l := range s.tcp {
			_ = l.Close()
		}
	})
	s.readers.Wait()
}
