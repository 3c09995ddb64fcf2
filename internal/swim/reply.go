package swim

import "net/netip"

// Replies to pings. An attacker can forge the source address of a packet, so
// that our reply goes to a victim. Long replies would multiply the attacker's
// traffic. So our replies to an unauthenticated sender are not longer than its
// packet. A sender is unauthenticated if its packet is not trusted (see
// Arrival.Authenticated) and the reply does not go to the address of a member.

// requester is a node that gets an ack or a nack.
type requester struct {
	Target
	isMember  bool       // it has the name and the address of a member
	untrusted bool       // it is an unauthenticated sender
	limit     replyLimit // of the remaining replies
}

// requester returns the node that gets the replies to a ping. The ping states
// an address, and the name of the member known, which may be nil.
//
// A ping may state another source address than that of its packet, which is
// necessary for nodes behind gateways. In plain text any sender can state any
// address, to have packets sent to a victim. So the reply goes to the stated
// address only if the packet is trusted, or if the stated address is that of the
// packet or of the member with the stated name. Otherwise it goes to the source
// address of the packet.
func (s *Arrival) requester(stated netip.AddrPort, known *member) requester {
	to := s.Peer
	if stated.IsValid() && stated.Port() != 0 &&
		(s.Authenticated || stated == s.Addr || known != nil && stated == known.Addr) {
		to = Peer{Addr: stated}
	}
	switch {
	case known != nil && to.Addr == known.Addr:
		to = Peer{Name: known.Name, Addr: to.Addr}
		return requester{Target: Target{Peer: to, Checksum: understandsChecksum(known.Versions)}, isMember: true}
	case s.Authenticated:
		return requester{Target: Target{Peer: to}}
	}
	return requester{Target: Target{Peer: to}, limit: s.replyLimit(), untrusted: true}
}

// replyLimit limits the total length of the packets that one packet causes. The
// zero value allows any length.
type replyLimit struct {
	room     int // maximum length of the next one in bytes; 0: any length
	overhead int // bytes that each further packet uses up besides its length
}

// replyLimit returns the limit for packets that may go to a victim.
func (s *Arrival) replyLimit() replyLimit { return replyLimit{s.MaxReply, s.Overhead} }

// fits reports whether a message may be sent.
func (l replyLimit) fits(body []byte) bool { return l.room == 0 || len(body) <= l.room }

// spend records that a message was sent.
func (l *replyLimit) spend(body []byte) {
	if l.room > 0 {
		l.room = max(1, l.room-len(body)-l.overhead) // not 0, which would mean any length
	}
}

// relay is the request of another node for an indirect ping.
type relay struct {
	to    requester
	seq   uint32  // sequence number of the request, for the reply
	nack  bool    // a nack was requested and not sent yet
	until instant // the ack is expected until then
}

// Limits of the pending indirect pings for other nodes. Each is pending for
// ProbeTimeout, or longer for a distant member. So usually there are only a few,
// even in a large cluster. Many are probably an attack.
const (
	maxRelays = 512
	// maxUnauthRelays is the maximum number for unauthenticated senders. The
	// others remain for authenticated ones.
	maxUnauthRelays = maxRelays / 2
)

// mayRelay reports whether there is room for an indirect ping of the requester.
// all are pending, some of them for untrusted requesters.
func (r *requester) mayRelay(all, untrusted int) bool {
	return all < maxRelays && (!r.untrusted || untrusted < maxUnauthRelays)
}
