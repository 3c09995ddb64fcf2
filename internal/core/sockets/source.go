package sockets

import (
	"maps"
	"net/netip"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/memberlist/memberlist/internal/util/logging"
)

// A container that is recreated behind a mapped UDP port may not receive
// packets from this node. The connection tracking of its host still sends them
// to the old container, as long as they come from the same source port: only the
// first packet of a connection is compared with the mapped ports (iptables(8),
// table nat). Packets to a member that answers only indirect or stream pings are
// therefore sent from another port.

const (
	// maxSourcePorts is the maximum number of additional sockets. Many members
	// can share one. More are needed only if members are recreated repeatedly.
	maxSourcePorts = 4
	// maxRerouted is the maximum number of members in sourcePorts.paths.
	// Members come and go, so the map would otherwise grow for ever.
	maxRerouted = 1024
	// maxMissed is the number of consecutive probes without a direct ack after
	// which the source port is changed. A single missing ack may be due to
	// packet loss.
	maxMissed = 2

	// Another source port for a member is tried after sourcePause at the
	// earliest. The pause doubles each time, up to maxSourcePause, because no
	// change helps if UDP is blocked or a firewall accepts only one source
	// port.
	sourcePause    = 30 * time.Second
	maxSourcePause = 10 * time.Minute
)

// sourcePorts chooses the sockets for members that do not receive packets from
// the main socket. Replies are received on all sockets.
type sourcePorts struct {
	// routes maps the addresses of members to additional sockets. It is nil if
	// there are none. It is read for every packet. The map is replaced, not
	// modified.
	routes atomic.Pointer[map[netip.AddrPort]*udpSocket]

	mu     sync.Mutex               // no other lock is taken while it is held
	paths  map[netip.AddrPort]*path // members that have missed direct pings, by address
	open   []*udpSocket             // the additional sockets, oldest first
	closed bool
}

// path describes how packets reach one member.
type path struct {
	missed int           // consecutive probes without a direct ack
	socket *udpSocket    // nil: the main socket
	last   *udpSocket    // the additional socket that was used last
	next   time.Time     // when another source port may be tried
	pause  time.Duration // how long to wait after that attempt before the following one
}

// route returns the socket for packets to an address, or nil for the main one.
func (s *sourcePorts) route(to netip.AddrPort) *udpSocket {
	if routes := s.routes.Load(); routes != nil {
		return (*routes)[to]
	}
	return nil
}

// update computes routes from paths. The lock must be held.
func (s *sourcePorts) update() {
	routes := make(map[netip.AddrPort]*udpSocket)
	for to, p := range s.paths {
		if p.socket != nil {
			routes[to] = p.socket
		}
	}
	if len(routes) == 0 {
		s.routes.Store(nil)
		return
	}
	s.routes.Store(&routes)
}

// Probed records the result of a probe that a living member has answered.
// direct means that the member has answered the direct ping, and not only an
// indirect or stream ping. After maxMissed probes without a direct ack, packets
// to the member use another source port.
func (s *Sockets) Probed(member netip.AddrPort, direct bool) {
	src := &s.sources
	src.mu.Lock()
	defer src.mu.Unlock()
	p, now := src.paths[member], time.Now()
	switch {
	case src.closed, direct && p == nil:
		return
	case direct:
		p.missed = 0
		if p.socket == nil && now.After(p.next) { // the main socket works again
			delete(src.paths, member)
		}
		return
	case p == nil:
		if len(src.paths) >= maxRerouted {
			return
		}
		if src.paths == nil {
			src.paths = make(map[netip.AddrPort]*path)
		}
		p = &path{pause: sourcePause}
		src.paths[member] = p
	}
	p.missed++
	if p.missed < maxMissed {
		return
	}
	switch {
	case p.socket != nil: // the additional socket does not work either: use the main one again
		p.socket = nil
	case now.Before(p.next):
		return
	default:
		p.socket = s.additionalSocket(member.Addr(), p.last)
		p.last, p.next = p.socket, now.Add(p.pause)
		p.pause = min(2*p.pause, maxSourcePause)
	}
	p.missed = 0
	src.update()
}

// Departed removes a member and closes the additional sockets that are no
// longer needed.
func (s *Sockets) Departed(member netip.AddrPort) {
	src := &s.sources
	src.mu.Lock()
	defer src.mu.Unlock()
	if src.paths[member] == nil {
		return
	}
	delete(src.paths, member)
	src.update()
	src.open = slices.DeleteFunc(src.open, func(u *udpSocket) bool {
		for p := range maps.Values(src.paths) {
			if p.socket == u { // another member still needs it
				return false
			}
		}
		_ = u.conn.Close()
		return true
	})
}

// additionalSocket returns an additional socket for packets to an address, but
// not the previous one, which was used for this address before. It returns nil
// if no other socket can be opened. The lock must be held.
func (s *Sockets) additionalSocket(to netip.Addr, previous *udpSocket) *udpSocket {
	src, at := &s.sources, s.socketFor(to).at
	if n := len(src.open); n > 0 && src.open[n-1] != previous && src.open[n-1].at == at {
		return src.open[n-1]
	}
	opened, err := listenUDP(at, 0)
	if err != nil {
		s.log.Debug("no other UDP source port can be opened", logging.Error(err))
		return nil
	}
	u := &opened
	s.readers.Go(func() { s.receive(u.packets) })
	if len(src.open) == maxSourcePorts {
		oldest := src.open[0]
		src.open = slices.Delete(src.open, 0, 1)
		for p := range maps.Values(src.paths) {
			if p.socket == oldest {
				p.socket = nil // use the main socket again
			}
		}
		src.update()
		_ = oldest.conn.Close()
	}
	src.open = append(src.open, u)
	return u
}

// close closes the additional sockets. No further sockets are opened
// afterwards.
func (s *sourcePorts) close() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.closed = true
	for _, u := range s.open {
		_ = u.conn.Close()
	}
}
