package swim

import (
	"bytes"
	"slices"
	"time"
)

// Packets over TCP. A custom transport that sends packets over TCP usually has
// one queue, one lock or a few writers for all destinations. A packet to a
// silent host then delays all other packets by a dial timeout (head-of-line
// blocking). Streams do not wait in that queue. So on such a transport:
//
//   - A node that may have failed is pinged by stream, and gets packets only
//     after its host has accepted the connection. Probes still begin with a
//     packet, so a healthy cluster opens no further connections.
//   - Missing packets are no evidence of a failure. Stream pings cannot be
//     disabled, and the answer of another member replaces a nack.

// minDialWait is the minimum time for a stream ping that replaces a packet. The
// probe timers may suit only open connections, but a new one needs handshakes,
// and a second more if its SYN is lost (RFC 6298, section 2.1).
const minDialWait = 2 * time.Second

// dialTimes are the durations of this node's successful dials.
type dialTimes struct{ latest, longest time.Duration }

// dialWait returns the time for a stream ping to a node. One that has been missing
// for long gets the most, because nothing else would find it behind a slow link.
func (n *node) dialWait(id *Identity) time.Duration {
	took := n.dials.latest
	if r := n.records.find(id.Name); r != nil && r.failed && n.clock.since(r.failedAt) > fullPaceTime {
		took = n.dials.longest
	}
	return max(minDialWait, took+n.params.ProbeTimeout)
}

// Dialed records how long it took to open a stream.
func (m *Machine) Dialed(took time.Duration) { m.dials = dialTimes{took, max(took, m.dials.longest)} }

// SetPacketsOverTCP says whether a packet to a silent host may delay the packets
// to other hosts.
func (m *Machine) SetPacketsOverTCP(yes bool) { m.overTCP = yes }

// streamPingsEnabled reports whether this node sends stream pings.
func (n *node) streamPingsEnabled() bool {
	return !n.params.DisableStreamPings || n.params.ProbeByStream || n.overTCP
}

// mayBlock reports whether a packet to a member is likely to delay others. The
// member then gets only probes and replies.
func (n *node) mayBlock(x *member) bool {
	return n.overTCP && x.state != Alive && (x.state != Suspect || !x.suspicion.accepted)
}

// withoutBlocking returns the members that may get packets.
func (n *node) withoutBlocking(members []*member) []*member {
	if !slices.ContainsFunc(members, n.mayBlock) {
		return members
	}
	return slices.DeleteFunc(slices.Clone(members), n.mayBlock)
}

// sendUnlessBlocking sends a packet that a member has not asked for.
func (n *node) sendUnlessBlocking(x *member, p Packet) {
	if !n.mayBlock(x) {
		p.To = x.target()
		n.out.Packets = append(n.out.Packets, p)
	}
}

// dialsFirst reports whether the direct ping of an ask is a stream ping.
func (n *node) dialsFirst(why reason, id *Identity) bool {
	return n.overTCP && why != pingAsProbe && why != pingWithLeave && understandsStreamPing(id.Versions)
}

// dial is ping for such an ask. extra waits until the host has accepted the
// connection.
func (as *asks) dial(a *ask, extra []byte, wait time.Duration) {
	a.phase, a.dialed, a.withheld = direct, true, bytes.Clone(extra)
	widenAt := as.clock.now.after(max(wait, as.dialWait(a.identity)-a.indirectFor)).after(a.extra)
	as.pingStream(a.identity, a.seq, widenAt.after(a.indirectFor).after(a.extra), a.why.asksNonMember())
	as.timers.set(&a.timer, a, widenAt)
}

// isDialing reports whether a stream ping to a failed member is in progress. TCP
// retries by itself, and dials may share a lock, too.
func (m *Machine) isDialing(r *record) bool {
	if !m.overTCP {
		return false
	}
	for _, a := range m.asks.bySeq {
		if a.dialed && !a.refused && a.identity.Addr == r.Addr {
			return true
		}
	}
	return false
}

// hostAccepted handles an accepted connection, which shows that packets to the
// asked node do not block.
func (n *node) hostAccepted(a *ask) {
	if a.withheld != nil {
		n.out.Packets = append(n.out.Packets, Packet{To: a.identity.target(), Body: a.withheld, NoPiggyback: true})
	}
	a.accepted, a.withheld = true, nil
	a.noteAccepted()
}

// noteAccepted lets a suspect get packets if its host has accepted the ask's
// connection. Its process may only have stalled, and then reads them later.
func (a *ask) noteAccepted() {
	if x := a.target; a.accepted && x != nil && x.suspicion != nil && x.Addr == a.identity.Addr {
		x.suspicion.accepted = true
	}
}

// sendRelayed sends the ping of a relay, or a stream ping instead. x is nil if
// the target is not in the table.
func (n *node) sendRelayed(a *ask, x *member, ping Packet) {
	if !n.overTCP || x != nil && !understandsStreamPing(x.Versions) {
		n.out.Packets = append(n.out.Packets, ping)
		return
	}
	n.out.StreamPings = append(n.out.StreamPings, StreamPing{
		Peer: ping.To.Peer, Seq: a.seq, Until: n.clock.time(a.relay.until), NonMember: x == nil,
	})
}

// sendLinkTest pings a member during a silence, in which any packet may block.
func (n *node) sendLinkTest(x *member) {
	if n.overTCP {
		n.dialWitness(x)
		return
	}
	n.out.Packets = append(n.out.Packets, Packet{To: x.target(), Body: n.encodePing(n.nextSeq(), x.Name), NoPiggyback: true})
}

// pingWitnessByStream pings a helper of an ask, because the request to it or its
// nack may wait behind a packet to the asked node.
func (n *node) pingWitnessByStream(a *ask, helper *member) {
	if n.overTCP && !a.why.asksNonMember() && !n.witnessed(a) {
		n.dialWitness(helper)
	}
}

// dialWitness sends a stream ping whose answer shows that our own network works.
func (n *node) dialWitness(x *member) {
	n.pingStream(x.Identity, n.nextSeq(), n.clock.now.after(n.dialWait(x.Identity)), false)
}

// witnessed reports whether another member's answer replaces the nacks of an ask.
func (n *node) witnessed(a *ask) bool { return n.overTCP && n.link.answered > a.began }

// mayMissHelpers reports whether a suspect keeps its full timeout, because its
// indirect ping may still wait in the queue. That takes a recent false alarm,
// which suggests that only the link between it and this node is broken.
func (m *Machine) mayMissHelpers(a *ask) bool {
	r := m.records.find(a.identity.Name)
	return m.overTCP && a.nacks < a.helpers && !a.refused && r != nil && r.alarm > m.clock.now
}
