package sockets

import (
	"net"
	"net/netip"
	"testing"
	"time"
)

// sourcePeer is a peer that receives packets from the tested sockets,
// determines their source port and replies.
type sourcePeer struct {
	t       *testing.T
	sockets *Sockets      // the tested sockets
	acks    chan struct{} // gets a value for each packet that the tested sockets receive
	conn    *net.UDPConn  // of the peer
	addr    netip.AddrPort
}

func newSourcePeer(t *testing.T, sockets *Sockets, acks chan struct{}) *sourcePeer {
	t.Helper()
	conn, err := net.ListenUDP("udp", &net.UDPAddr{IP: net.IPv4(127, 0, 0, 1)})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { conn.Close() })
	return &sourcePeer{t, sockets, acks, conn, conn.LocalAddr().(*net.UDPAddr).AddrPort()}
}

// sourcePort sends a packet to the peer, and returns its source port. It also
// checks that a reply to this port arrives.
func (p *sourcePeer) sourcePort() int {
	p.t.Helper()
	if err := p.sockets.Write([]byte("ping"), p.addr); err != nil {
		p.t.Fatal(err)
	}
	p.conn.SetReadDeadline(time.Now().Add(10 * time.Second))
	_, from, err := p.conn.ReadFromUDPAddrPort(make([]byte, 16))
	if err != nil {
		p.t.Fatal(err)
	}
	if _, err := p.conn.WriteToUDPAddrPort([]byte("ack"), from); err != nil {
		p.t.Fatal(err)
	}
	select {
	case <-p.acks:
	case <-time.After(time.Minute):
		p.t.Errorf("a reply to port %d does not arrive", from.Port())
	}
	return int(from.Port())
}

// missAcks reports so many probes without a direct ack that the source port
// changes.
func (p *sourcePeer) missAcks() {
	for range maxMissed {
		p.sockets.Probed(p.addr, false)
	}
}

// endPause simulates the end of the pause after which another port may be
// tried.
func (p *sourcePeer) endPause() { p.sockets.sources.paths[p.addr].next = time.Time{} }

// If a member repeatedly answers only indirect or stream pings, packets to it
// must come from another source port.
func TestSourcePortChanges(t *testing.T) {
	acks := make(chan struct{}, 1)
	s := listen(t, "127.0.0.1")
	s.SetHandler(func() func(*Datagram) { return func(*Datagram) { acks <- struct{}{} } })
	usual := s.Port() // of the main socket
	member, other := newSourcePeer(t, s, acks), newSourcePeer(t, s, acks)

	s.Probed(member.addr, false)
	s.Probed(member.addr, true)
	s.Probed(member.addr, false)
	if got := member.sourcePort(); got != usual {
		t.Errorf("single lost packets have changed the port to %d", got)
	}
	s.Probed(member.addr, false)
	first := member.sourcePort()
	if first == usual {
		t.Error("the port for a member without direct acks has not changed")
	}
	if got := other.sourcePort(); got != usual {
		t.Errorf("the port for another member has changed to %d", got)
	}
	if other.missAcks(); other.sourcePort() != first {
		t.Error("two members must share an additional socket")
	}

	if member.missAcks(); member.sourcePort() != usual {
		t.Error("the main socket must be tried again if another one does not help")
	}
	if member.missAcks(); member.sourcePort() != usual {
		t.Error("the port has changed again without a pause")
	}
	member.endPause()
	if member.missAcks(); member.sourcePort() == usual || member.sourcePort() == first {
		t.Errorf("port %d was used before, so connection tracking may know it", member.sourcePort())
	}
}

func TestSourcePortsAreBounded(t *testing.T) {
	acks := make(chan struct{}, 1)
	s := listen(t, "127.0.0.1")
	s.SetHandler(func() func(*Datagram) { return func(*Datagram) { acks <- struct{}{} } })
	member, other := newSourcePeer(t, s, acks), newSourcePeer(t, s, acks)
	other.missAcks() // packets to the other peer now use the first additional socket
	// Each time, packets to the member use a new additional socket, and then
	// the main one.
	for range 3 * maxSourcePorts {
		member.missAcks()
		member.endPause()
		member.missAcks()
		member.sourcePort()
	}
	if n := len(s.sources.open); n != maxSourcePorts {
		t.Errorf("%d additional sockets are open, want %d", n, maxSourcePorts)
	}
	if got := other.sourcePort(); got != s.Port() {
		t.Errorf("the socket with port %d was closed, but is still used", got)
	}
	s.Departed(member.addr)
	if s.sources.route(member.addr) != nil || len(s.sources.open) > 0 || s.sources.routes.Load() != nil {
		t.Errorf("%d unused additional sockets are open", len(s.sources.open))
	}
	for i := range 2 * maxRerouted {
		s.Probed(netip.AddrPortFrom(member.addr.Addr(), uint16(1+i)), false)
	}
	if n := len(s.sources.paths); n != maxRerouted {
		t.Errorf("%d members are stored, want %d", n, maxRerouted)
	}
}
