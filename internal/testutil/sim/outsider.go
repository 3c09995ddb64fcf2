package sim

import "github.com/memberlist/memberlist/internal/core/wire"

// Outsider is a host that sends forged packets, for example about invented
// members at its address. No process runs there, so it answers no packets.
type Outsider struct {
	sim  *Sim
	host int
}

// Outsider adds a host for forged packets to the network.
func (s *Sim) Outsider() *Outsider { return &Outsider{s, s.newHost()} }

// Send sends one packet with the given messages to a node.
func (o *Outsider) Send(to *Node, messages ...[]byte) {
	s := o.sim
	s.faults[Forged]++
	frame := s.opt.Settings.frame(&s.scratch, true)
	var nonce wire.Nonce
	if frame.Key != nil {
		nonce = s.scratch.nonce()
	}
	p := s.newPacket()
	var err error
	p.buf, err = frame.AppendPacket(p.buf[:0], &nonce, messages)
	if err != nil {
		panic(err) // the caller has forged a message that does not fit into a packet
	}
	p.from, p.to = o.host, to.host
	p.transmit(s)
}

// Invent returns an alive message about a member that does not exist. The
// member's address in the message is that of the outsider.
func (o *Outsider) Invent(name string, incarnation uint32) []byte {
	addr := o.sim.hosts[o.host].addr
	if c := o.sim.checker; c != nil { // nodes may now list this member
		c.addForged(name, announcement{incarnation: incarnation, addr: addr})
	}
	ip := addr.Addr().As4()
	a := wire.Alive{Incarnation: incarnation, Node: name, Addr: ip[:], Port: addr.Port(), Vsn: o.sim.opt.Settings.Versions.Append(nil)}
	return a.Append(nil)
}
