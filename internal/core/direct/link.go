package direct

import "time"

const (
	// minCleanProbes is how many probes must follow a lost one. They take two minutes by
	// default, and rarely all succeed if one packet in a hundred is lost.
	minCleanProbes = 120
	// maxQueueing is how much longer than usual a probe may take.
	// Gossip needs about as long to reach all members.
	maxQueueing = 50 * time.Millisecond
	// minQueueBytes is how much the route must have sent since the previous probe to be
	// the cause of a queue. In a second, it fills half of a link of 256 kbit/s.
	minQueueBytes = 16 << 10
)

// A Probe is the result of a probe.
type Probe struct {
	Member   string
	IsAcked  bool          // on any path
	IsDirect bool          // the member's own ack has arrived in time
	RTT      time.Duration // of that ack

	Asked, Nacks int // how many members were asked to ping it, and how many have had no ack either
}

// hasLostPacket reports whether the network has lost a packet of the probe. If all
// other members confirm that the member is silent, the fault is that member's.
func (p *Probe) hasLostPacket() bool {
	isMemberDown := !p.IsAcked && p.Asked > 0 && p.Nacks >= p.Asked
	return !p.IsDirect && !isMemberDown
}

// link is what probes show of this node's packets. The zero value has lost none.
type link struct {
	lacking   int                      // clean probes, until the link counts as lossless again
	sent      int                      // bytes of the route since the previous probe
	usualRTT  map[string]time.Duration // of each member, without a queue
	wasQueued bool                     // the previous probe has waited in a queue
}

func (l *link) isLossy() bool { return l.lacking > 0 }

// note records a probe. One slow ack may be that of a busy member, so it takes two in a
// row. Only the probes of one member show a fault on the path to it, so a loss is
// remembered for at least two rounds of all others.
func (l *link) note(p Probe, others int) {
	isSlow := p.IsDirect && l.noteRTT(p) > maxQueueing
	isQueued := isSlow && l.sent > minQueueBytes
	if isSlow && !isQueued || others > maxOthers {
		l.usualRTT = nil // the paths have changed, or do not matter
	}
	if p.hasLostPacket() || isQueued && l.wasQueued {
		l.lacking = max(minCleanProbes, 2*others)
	} else {
		l.lacking = max(0, l.lacking-1)
	}
	l.sent, l.wasQueued = 0, isQueued
}

// noteRTT records a round trip, and returns by how much it exceeds the usual one.
func (l *link) noteRTT(p Probe) time.Duration {
	if usual, ok := l.usualRTT[p.Member]; ok && usual <= p.RTT {
		return p.RTT - usual
	}
	if l.usualRTT == nil {
		l.usualRTT = make(map[string]time.Duration)
	}
	l.usualRTT[p.Member] = p.RTT
	return 0
}
