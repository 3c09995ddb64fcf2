package swim

import (
	"bytes"
	"net/netip"

	"github.com/memberlist/memberlist/internal/vivaldi"
	"github.com/memberlist/memberlist/internal/wire"
)

// Answers to pings. An attacker can forge the source address of a packet, so
// that our reply goes to a victim. Long replies would multiply the attacker's
// traffic. So our replies to an unauthenticated sender are not longer than its
// packet. A sender is unauthenticated if its packet is not trusted (see
// Source.Authenticated) and the reply does not go to the address of a member.

// replies are the acks and nacks of this node, and its pings for other nodes.
type replies struct {
	*asks
	pingedBy netip.Addr // see Machine.PingedBy
}

// ack answers a ping, and returns the node that gets the answer.
func (as *replies) ack(from *Source, p *wire.Ping, payload []byte) Peer {
	reply, untrusted := as.replyTo(from, p.SourceAddr, p.SourcePort, p.SourceNode)
	var space [vivaldi.Size]byte
	a := wire.Ack{SeqNo: p.SeqNo, Payload: payload, Coordinate: as.appendCoordinate(space[:0])}
	as.sendAck(reply, untrusted, from.maxReply(untrusted, 0), a)
	return reply.Peer
}

// sendAck sends an ack. untrusted is true if the requester is unauthenticated.
// If the ack is longer than limit bytes, it is sent without the coordinate, and
// then without the payload. If it is still too long, it is not sent. A limit of
// 0 means any length.
func (as *replies) sendAck(reply Target, untrusted bool, limit int, a wire.Ack) {
	body := as.out.keep(a.Append(as.out.arena))
	if limit > 0 && len(body) > limit {
		a.Coordinate = nil
		body = as.out.keep(a.Append(as.out.arena))
	}
	if limit > 0 && len(body) > limit {
		a.Payload = nil
		body = as.out.keep(a.Append(as.out.arena))
	}
	if !as.fitsReply(body, limit) {
		return
	}
	p := Packet{To: reply, Body: body, NoPiggyback: true}
	if !untrusted {
		x := as.memberAt(&reply)
		p.NoPiggyback = !as.reservePiggyback(x)
		p.Extra = as.accusation(x) // if x is suspect or dead in our table, so that x can refute it
	}
	as.out.Packets = append(as.out.Packets, p)
}

// maxReply returns the maximum length of the next reply to a packet in bytes; 0
// means any length. limited is true if the reply may go to a victim. sentBytes
// is the length of the earlier reply to the same packet; 0 means that there was
// none.
func (s *Source) maxReply(limited bool, sentBytes int) int {
	switch {
	case !limited || s.MaxReply == 0:
		return 0
	case sentBytes == 0:
		return s.MaxReply
	}
	return max(1, s.MaxReply-sentBytes-s.Overhead) // not 0, which would mean any length
}

// fitsReply reports whether a reply is short enough to be sent, and emits an
// Ignored event if it is not. limit is the maximum length in bytes; 0 means any
// length.
func (as *replies) fitsReply(body []byte, limit int) bool {
	if limit > 0 && len(body) > limit {
		as.ignore("", ReasonAmplification, nil)
		return false
	}
	return true
}

// memberAt returns the member with the name and the address of the target, or
// nil.
func (as *replies) memberAt(to *Target) *member {
	if x := as.named(to.Name); x != nil && sameAddress(x.Addr, to.Addr) {
		return x
	}
	return nil
}

// replyTo returns the target of the reply to a ping that states a source address
// and the name of its sender. unauthenticated is true if the packet is not trusted
// and the reply does not go to the address of a member.
//
// A ping may state another source address than that of its packet, which is
// necessary for nodes behind gateways. In plain text any sender can state any
// address, to have packets sent to a victim. So the reply goes to the stated
// address only if the packet is trusted, or if the stated address is that of the
// packet or of the member with the stated name. Otherwise it goes to the source
// address of the packet.
func (as *replies) replyTo(from *Source, addr []byte, port uint16, name string) (to Target, unauthenticated bool) {
	known := as.named(name)
	to.Peer = from.Peer
	ip, ok := netip.AddrFromSlice(addr)
	if claimed := netip.AddrPortFrom(ip, port); ok && port != 0 &&
		(from.Authenticated || sameAddress(claimed, from.Addr) || known != nil && sameAddress(claimed, known.Addr)) {
		to.Peer = Peer{Addr: claimed}
	}
	if from.Authenticated && to.Name == "" { // some transports require a name, even that of a node that is not a member yet
		to.Name = as.nameOf(name)
	}
	if known != nil && sameAddress(to.Addr, known.Addr) {
		as.noteSender(known)
		return Target{Peer: Peer{Name: known.Name, Addr: to.Addr}, Checksum: understandsChecksum(known.Versions)}, false
	}
	return to, !from.Authenticated
}

// noteSender records that a member has sent a message itself.
func (as *replies) noteSender(x *member) {
	if x == as.self {
		return
	}
	as.link.note(x, as.clock.now)
	if from := x.Addr.Addr().Unmap(); from != as.self.Addr.Addr().Unmap() {
		as.pingedBy = from
	}
}

// selfBytes returns the IP address of this node as it is encoded in pings.
func selfBytes(addr netip.AddrPort) []byte {
	var ip [16]byte
	return bytes.Clone(ipBytes(addr.Addr(), &ip))
}
