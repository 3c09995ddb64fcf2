package swim

import (
	"math/bits"
	"net/netip"
	"time"
)

// Limits, in probe intervals.
const (
	// A longer time than silenceLimit without received messages is a silence.
	// An ack and about one ping arrive in each interval, so loss alone rarely
	// explains it.
	silenceLimit = 3
	// For resumeGrace after a silence no suspicion expires. A suspect needs
	// about one interval to hear of the suspicion, and its refutation another
	// one to spread.
	resumeGrace = 2
	// A member that has sent a message within recentlyActive is a good helper.
	// After a longer time it may have failed like any other.
	recentlyActive = 5
)

// link is what this node knows about its own network connection. Before it
// accuses a member that does not answer, it checks whether the fault may be its
// own.
type link struct {
	received instant  // time of the latest message
	answered instant  // time of the latest answer to a message of this node
	resumed  instant  // end of the latest silence
	idle     int      // number of probe intervals since the latest answer, without pauses of this process
	recent   [2]heard // the members that have sent the latest messages, the latest first
	probes   outcomes

	streamTested instant    // when the link was last tested by a stream ping
	pingedBy     netip.Addr // a member on another host that has pinged our present address
}

// heard is a member and the time of its latest message.
type heard struct {
	member *member
	at     instant
}

// answer records that another node has answered a message of this node.
func (l *link) answer(now instant) { l.answered, l.idle = now, 0 }

// note records a message that a member has sent itself.
func (l *link) note(x *member, now instant) {
	if l.recent[0].member != x {
		l.recent[1] = l.recent[0]
	}
	l.recent[0] = heard{x, now}
}

// lastActive returns the living member, other than the excluded one, that has
// sent a message most recently. It returns nil if none has sent one within the
// given time.
func (l *link) lastActive(t *table, excluded *member, now instant, within time.Duration) *member {
	for _, h := range l.recent {
		x := h.member
		if x != nil && x != excluded && x.state == Alive && t.find(x.Name) == x && now <= h.at.after(within) {
			return x
		}
	}
	return nil
}

// probeBits has one bit for each of the last eight probes. The lowest bit is that
// of the latest probe.
type probeBits uint8

// setLatest sets the bit of the latest probe.
func (b *probeBits) setLatest() { *b |= 1 }

// any reports whether the bit of one of the last n probes is set.
func (b probeBits) any(n int) bool { return bits.TrailingZeros8(uint8(b)) < n }

// all reports whether the bits of the last n probes are all set.
func (b probeBits) all(n int) bool { return !(^b).any(n) }

// outcomes are the results of the last eight probes.
type outcomes struct {
	missed   probeBits // there was no direct ack in time
	packets  probeBits // another packet arrived: a late ack, an ack through a helper, or a nack
	streamed probeBits // a stream ping was answered meanwhile
}

// next begins the record of a new probe.
func (o *outcomes) next(missed bool) {
	o.missed <<= 1
	o.packets <<= 1
	o.streamed <<= 1
	if missed {
		o.missed.setLatest()
	}
}

// noPackets reports whether the last two probes brought no packet. One alone
// may be due to loss.
func (o *outcomes) noPackets() bool { return o.missed.all(2) && !o.packets.any(2) }

// udpBlocked reports whether packets seem to be blocked, but the stream pings
// of this node work: one was answered during the last four probes. That looks
// further back than noPackets, because the latest targets may really have
// failed.
func (o *outcomes) udpBlocked() bool { return o.noPackets() && o.streamed.any(4) }
