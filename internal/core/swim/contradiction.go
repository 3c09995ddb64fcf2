package swim

import "github.com/memberlist/memberlist/internal/core/wire"

// Contradictions. The other members ignore the alive messages of a node if they
// list it as dead, or with a higher incarnation than its own. The node does not
// notice this. It happens to a process that restarts without its state, and to
// one that was declared dead while it was unreachable.
//
// So a node that receives an outdated claim about a member tells the member
// concerned its state in our table. Only the member itself can correct it, with
// a higher incarnation. A member that is listed as dead and sends a ping is told
// so, too.

// contradict handles an alive claim about another member that is not newer than
// our table, for example that of a process that has restarted. The member is
// told its state if it is listed as dead, as suspect at a higher incarnation, or
// as alive with other metadata or versions.
//
// If the claim is a row of a push/pull, the member is told its state only if the
// metadata or versions differ at the same incarnation. Two runs of a process may
// have used that incarnation, and only the process itself can resolve this.
func (n *node) contradict(x *member, c *claim, via carrier) {
	differs := !c.hasIdentity(x.Identity)
	send := differs // whether to tell the member its state
	switch {
	case via != fromGossip:
		send = differs && c.incarnation == x.incarnation
	case x.state == Suspect: // at the same incarnation the suspicion is already on its way to the member
		send = c.incarnation < x.incarnation
	case x.state == Dead:
		send = true
	}
	if send && x.state != Left && (via != fromGossip || n.chosenToReact()) && n.reserveTell(x.Name) {
		n.tell(x)
	}
}

func (n *node) reserveTell(name string) bool {
	return n.params.enabled(Contradiction) && n.told.allow(name, n.clock.now)
}

// tell sends a member its state in our table.
func (n *node) tell(x *member) {
	n.sendUnlessBlocking(x, Packet{Body: n.encodeState(x), NoPiggyback: !n.reservePiggyback(x)})
}

// tellLost tells a member that it was declared dead or has left, because gossip
// may reach it late. Only a few random nodes do so. A member that has never
// answered may be forged, and is not told.
func (n *node) tellLost(x *member) {
	// About as many nodes have had an answer from x as members have answered
	// this node.
	if x.answered && n.params.enabled(Contradiction) && n.rand.IntN(max(1, n.table.answered)) < numReacting {
		n.sendUnlessBlocking(x, Packet{Body: n.encodeState(x), NoPiggyback: true})
	}
}

// accusation returns a suspect or dead message about x, to send to x together
// with an ack, so that x can refute it. It returns nil if x is nil or was told
// recently. A member that has left always gets its own leave message, for which
// it may wait: see leave.go. An alive member gets only a pastDeath.
func (n *node) accusation(x *member) []byte {
	switch {
	case x != nil && x.state == Left:
		d := wire.Dead{Incarnation: x.incarnation, Node: x.Name, From: x.Name}
		return n.out.keep(d.Append(n.out.arena))
	case x != nil && x.state == Alive:
		return n.pastDeath(x)
	case x == nil || !n.reserveTell(x.Name):
		return nil
	}
	return n.encodeState(x)
}

// pastDeath returns the dead message that x has just refuted, or nil. It does so
// once. The message is outdated and changes no table, but x may not know that it
// was dead: see comeback.go.
func (n *node) pastDeath(x *member) []byte {
	r := n.records.find(x.Name)
	if r == nil || r.untoldDeath == 0 {
		return nil
	}
	died := r.untoldDeath
	r.untoldDeath = 0
	if died >= x.incarnation || r.back <= n.clock.now { // another process has the name, or the return is long ago
		return nil
	}
	return n.encodeDead(x.Name, died)
}

// encodeState encodes the state of a member in our table.
func (n *node) encodeState(x *member) []byte {
	switch x.state {
	case Alive:
		return n.out.keep(n.appendAlive(n.out.arena, x))
	case Suspect:
		s := wire.Suspect{Incarnation: x.incarnation, Node: x.Name, From: n.self.Name}
		return n.out.keep(s.Append(n.out.arena))
	}
	incarnation := x.incarnation
	if r := n.records.find(x.Name); r != nil { // it may be higher, see Machine.loseContact
		incarnation = max(incarnation, r.incarnation)
	}
	return n.encodeDead(x.Name, incarnation)
}

// encodeDead encodes a dead message of this node.
func (n *node) encodeDead(name string, incarnation uint32) []byte {
	d := wire.Dead{Incarnation: incarnation, Node: name, From: n.self.Name}
	return n.out.keep(d.Append(n.out.arena))
}

// appendAlive appends the encoded alive message of a member. It omits the field
// Via if that would make the message too long for a broadcast.
func (n *node) appendAlive(b []byte, x *member) []byte {
	var ip [16]byte  // enough for IPv6
	var via [18]byte // the same, and a port
	var vsn [6]byte  // the fields of wire.Versions
	a := wire.Alive{
		Incarnation: x.incarnation,
		Node:        x.Name,
		Addr:        x.AppendIP(ip[:0]),
		Port:        x.Addr.Port(),
		Meta:        x.Meta,
		Via:         n.appendVia(via[:0], x),
		Vsn:         x.Versions.Append(vsn[:0]),
		Zone:        x.zone(),
	}
	if whole := a.Append(b); n.params.MaxBroadcast <= 0 || len(whole)-len(b) <= n.params.MaxBroadcast {
		return whole
	}
	a.Via = nil
	return a.Append(b)
}

// reservePiggyback reports whether a reply to x may piggyback broadcasts. If it
// returns true, it also records the time of the reply.
//
// Each broadcast is sent only a limited number of times. An attacker without
// the key could replay recorded packets and so use up these transmissions for
// our replies. So only alive and suspect members get broadcasts with a reply.
// The minimum time between two such replies to a member is GossipInterval or
// half a ProbeInterval, whichever is longer.
func (n *node) reservePiggyback(x *member) bool {
	if x == nil || !x.state.present() {
		return false
	}
	pause := max(n.params.GossipInterval, n.params.ProbeInterval/2)
	if x.carried != 0 && n.clock.since(x.carried) < pause {
		return false
	}
	x.carried = n.clock.now
	return true
}
