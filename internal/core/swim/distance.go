package swim

import (
	"net/netip"
	"time"

	"github.com/memberlist/memberlist/internal/core/vivaldi"
	"github.com/memberlist/memberlist/internal/core/wire"
)

// Distances. The ack of a probe or of a user's ping shows the round-trip time to
// its sender, and carries the sender's network coordinate. The coordinates
// estimate the distances between all members. Timeouts depend on measured times
// only, so wrong coordinates cannot affect failure detection.

const (
	// maxExtraWait limits the extension of a timeout, in probe intervals.
	// Otherwise a member could delay its acks until its failure is never
	// detected.
	maxExtraWait = 4
	// maxFarZones limits the size of distances.farZones. Real clusters have
	// fewer zones, but their names can be forged.
	maxFarZones = 64
)

// distances is what this node needs to measure distances.
type distances struct {
	// probes are the latest probes, the latest first. The first ack of a distant
	// member may arrive after its probe has ended.
	probes [maxExtraWait]sentPing
	// farZones has the extension of timeouts for the zones that need one. It
	// applies to their members until they have answered.
	farZones map[string]time.Duration
}

// sentPing is a direct ping.
type sentPing struct {
	seq    uint32
	target *member
	at     instant
	isLate bool // its round trip shows a queue or a stall, and must not move coordinates
}

// noteProbe records the ping of a new probe.
func (d *distances) noteProbe(p sentPing) {
	copy(d.probes[1:], d.probes[:])
	d.probes[0] = p
}

// takeProbe returns and removes the probe with that sequence number. Its target
// is nil if there is none.
func (d *distances) takeProbe(seq uint32) (p sentPing) {
	for i := range d.probes {
		if d.probes[i].seq == seq {
			p, d.probes[i] = d.probes[i], sentPing{}
		}
	}
	return p
}

// measure learns from the ack of a ping. An ack that another member has relayed
// shows nothing: it has no coordinate, and comes from another address.
func (n *node) measure(p sentPing, from netip.AddrPort, a *wire.Ack, at instant) {
	x := p.target
	if !n.params.Distances || x == nil || x == n.self || len(a.Coordinate) == 0 && from != x.Addr {
		return
	}
	place := x.located()
	place.rtts.add(n.clock.between(p.at, at))
	if p.isLate {
		return
	}
	place.coordinate, _ = vivaldi.Parse(a.Coordinate)
	own := &n.self.located().coordinate
	if !own.Valid() {
		*own = vivaldi.Initial()
	}
	if place.coordinate.Valid() {
		own.Observe(place.coordinate, place.rtts.usual(), uint64(p.at)+uint64(p.seq))
	}
	switch d, extra := &n.distances, n.extraWait(x); {
	case extra == 0:
		delete(d.farZones, place.zone)
	case place.zone != "" && len(d.farZones) < maxFarZones:
		if d.farZones == nil {
			d.farZones = make(map[string]time.Duration)
		}
		d.farZones[place.zone] = extra
	}
}

// appendCoordinate appends the field Coordinate of our acks. This node has a
// coordinate once a member has answered it.
func (n *node) appendCoordinate(b []byte) []byte {
	if !n.self.hasCoordinate() {
		return nil
	}
	return n.self.place.coordinate.Append(b)
}

// extraWait returns how much longer than ProbeTimeout this node waits for an
// ack of a member, so that it waits for 1.5 round trips: the half is a margin
// for jitter. x may be nil. Before the first answer, only the member's zone can
// extend the wait. So the first probe causes a suspicion if a round trip takes
// longer than ProbeInterval.
func (n *node) extraWait(x *member) time.Duration {
	if x == nil || x.place == nil {
		return 0
	}
	rtt := x.place.rtts.usual()
	if rtt == 0 {
		return n.distances.farZones[x.place.zone]
	}
	return max(0, min(rtt+rtt/2-n.params.ProbeTimeout, n.params.intervals(maxExtraWait)))
}

// Distance estimates the round-trip time between two members. It returns false
// if one of them has sent no coordinate to this node. The distances of this node
// itself are measured, and so need no estimate.
func (n *node) Distance(a, b string) (time.Duration, bool) {
	x, y := n.table.find(a), n.table.find(b)
	switch {
	case x != nil && x == y:
		return 0, true
	case !x.hasCoordinate() || !y.hasCoordinate():
		return 0, false
	case x == n.self:
		return y.place.rtts.usual(), true
	case y == n.self:
		return x.place.rtts.usual(), true
	}
	return x.place.coordinate.RTT(y.place.coordinate), true
}
