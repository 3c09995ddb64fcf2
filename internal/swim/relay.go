package swim

import "github.com/memberlist/memberlist/internal/wire"

// Limits of the pending indirect pings for other nodes. Each is pending for at
// most ProbeTimeout, so usually there are only a few, even in a large cluster.
// Many are probably an attack.
const (
	maxRelays = 512
	// maxUnauthRelays is the maximum number for unauthenticated senders. The
	// others remain for authenticated ones.
	maxUnauthRelays = maxRelays / 2
)

// relay is the request for an indirect ping.
type relay struct {
	seq       uint32  // sequence number of the request, for the reply
	reply     Target  // the requester, which gets the ack or nack
	untrusted bool    // the requester is an unauthenticated sender
	room      int     // maximum length of the next reply in bytes; 0: any length
	frame     int     // overhead of a second reply in bytes, see Source.Overhead
	nack      bool    // a nack was requested and not sent yet
	until     instant // the ack is expected until then
}

// relayPing sends an indirect ping. An attacker may request one to make this node
// send packets to a victim. So the packets that may go to a victim are together
// not longer than the request (see reply.go).
func (as *replies) relayPing(from *Source, p *wire.IndirectPing) {
	addr := as.params.address(p.Target, p.Port)
	if !addr.Addr().IsValid() {
		as.ignore(p.Node, ReasonInvalid, nil)
		return
	}
	reply, untrusted := as.replyTo(from, p.SourceAddr, p.SourcePort, p.SourceNode)
	if sameAddress(addr, as.self.Addr) { // the requester does not know that it has asked the target itself
		as.answerForAddress(reply, untrusted, from.maxReply(untrusted, 0), p)
		return
	}
	if as.crowded(untrusted) {
		as.ignore(p.Node, ReasonRelaysFull, nil)
		return
	}
	to := Target{Peer: Peer{Name: as.nameOf(p.Node), Addr: addr}}
	x := as.memberAt(&to)
	if x != nil {
		to = x.target()
	}
	limited := x == nil && !from.Authenticated // the target may be a victim
	a := as.add(toRelay, nil, &Identity{Name: to.Name, Addr: addr}, 0)
	ping := Packet{To: to, NoPiggyback: limited || !as.reservePiggyback(x)}
	sent := 0 // length of the ping, if the ping may go to a victim
	if limited {
		short := wire.Ping{SeqNo: a.seq, Node: p.Node} // the receiver sends its ack to the source address of the packet
		ping.Body = as.out.keep(short.Append(as.out.arena))
		sent = len(ping.Body)
	} else {
		ping.Body = as.encodePing(a.seq, p.Node)
	}
	if !as.fitsReply(ping.Body, from.maxReply(limited, 0)) {
		as.end(a)
		return
	}
	as.out.Packets = append(as.out.Packets, ping)
	r := &relay{seq: p.SeqNo, reply: reply, untrusted: untrusted, room: from.maxReply(untrusted, sent), frame: from.Overhead, nack: p.Nack}
	a.phase, a.relay = direct, r
	r.until = as.clock.now.after(as.params.ProbeTimeout).after(as.extraWait(x))
	first := r.until
	if r.nack {
		first = as.clock.now.after(multiply(as.params.ProbeTimeout, 4, 5)) // so that the nack arrives before the probe of the requester ends
	}
	as.timers.set(&a.timer, a, first)
}

// answerForAddress answers a request to ping the address of this node. If the
// request names another node, which had the address before, that node is gone.
func (as *replies) answerForAddress(reply Target, untrusted bool, room int, p *wire.IndirectPing) {
	switch {
	case p.Node == "" || p.Node == as.self.Name:
		as.sendAck(reply, untrusted, room, wire.Ack{SeqNo: p.SeqNo})
	case p.Nack:
		as.sendNack(&relay{seq: p.SeqNo, reply: reply, untrusted: untrusted, room: room})
	}
}

// crowded reports whether there are too many pending indirect pings to send
// another one. untrusted is true if an unauthenticated sender requests it.
func (as *replies) crowded(untrusted bool) bool {
	all, unauthenticated := 0, 0
	for _, a := range as.bySeq {
		if a.relay != nil {
			all++
			if a.relay.untrusted {
				unauthenticated++
			}
		}
	}
	return all >= maxRelays || untrusted && unauthenticated >= maxUnauthRelays
}

// relaySilent sends the nack, if one was requested. It returns true if a late
// ack is still expected, which is relayed, too.
func (as *replies) relaySilent(a *ask) (more bool) {
	r := a.relay
	if more = as.clock.now < r.until; more {
		as.timers.set(&a.timer, a, r.until)
	}
	if r.nack {
		r.nack = false
		as.sendNack(r)
	}
	return more
}

// sendNack sends the nack to the requester, if it is short enough.
func (as *replies) sendNack(r *relay) {
	n := wire.Nack{SeqNo: r.seq}
	body := as.out.keep(n.Append(as.out.arena))
	if !as.fitsReply(body, r.room) {
		return
	}
	as.out.Packets = append(as.out.Packets, Packet{To: r.reply, Body: body, NoPiggyback: r.untrusted || !as.reservePiggyback(as.memberAt(&r.reply))})
	if r.room > 0 { // a late ack may use the remaining bytes; at least 1, because 0 means any length
		r.room = max(1, r.room-len(body)-r.frame)
	}
}
