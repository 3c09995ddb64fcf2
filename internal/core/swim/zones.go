package swim

import (
	"slices"

	"github.com/memberlist/memberlist/internal/core/gossip"
	"github.com/memberlist/memberlist/internal/core/zone"
)

// Zones. Alive messages and rows state the zone of a member. Other
// implementations drop this field when they pass a claim on, so a claim without
// a zone contradicts none with a zone. Package zone chooses the receivers of
// gossip among the members with a zone. Those without one receive as much as
// they would without zones.

// maxTransmissions limits the receivers of a send, and the copies of a
// broadcast that leave a zone, if RetransmitMult is very high. The default
// settings reach it only with 1,000 members or more.
const maxTransmissions = 16

// addsZone reports whether a claim is the known one, but with the zone that the
// known one has lost on its way.
func (c *claim) addsZone(known *member) bool {
	return c.zone != "" && known.zone() == "" && c.incarnation == known.incarnation && known.state == Alive && c.hasIdentity(known.Identity)
}

// allowsZone reports whether a claim states that zone or none.
func (c *claim) allowsZone(name string) bool { return c.zone == "" || c.zone == name }

// Zone returns the zone of a member, or "" if it has none or is unknown.
func (n *node) Zone(name string) string {
	if x := n.table.find(name); x != nil {
		return x.zone()
	}
	return ""
}

// GossipZone returns the zone of this node if the zones decide who receives
// gossip, and otherwise "".
func (n *node) GossipZone() string {
	if !n.usesZones() {
		return ""
	}
	return n.self.zone()
}

// NumRemote returns how many members that are alive or suspect are outside this
// node's zone. Without a zone, that is 0.
func (n *node) NumRemote() (remote int) {
	if n.self == nil || n.self.zone() == "" {
		return 0
	}
	for _, x := range n.table.order {
		if isPresent(x) && x.zone() != n.self.zone() {
			remote++
		}
	}
	return remote
}

// usesZones reports whether the zones decide who receives gossip. A Selection has
// priority.
func (n *node) usesZones() bool {
	return n.table.zones.Zones() > 1 && n.self.zone() != "" && n.self.state == Alive && !n.selection.enabled
}

// transmissions returns how often a member sends each broadcast.
func (n *node) transmissions() int {
	return max(1, min(gossip.TransmitLimit(n.params.RetransmitMult, len(n.table.order)), maxTransmissions))
}

// sampleZones returns up to k members for which fit returns true, most of them
// in our own zone. first is true if they receive new broadcasts. The result is
// valid until the next call of sample.
func (n *node) sampleZones(k int, first bool, fit func(*member) bool) []*member {
	to := n.sampleZoneless(k, fit)
	r := zone.Request[*member]{Count: k - len(to), Limit: n.transmissions()}
	if first {
		r.Neighbors = zone.SomeNeighbors
	}
	return n.pickInZones(to, r, fit)
}

// sampleZoneless draws k random members that fit, and returns those that have no
// zone.
func (n *node) sampleZoneless(k int, fit func(*member) bool) []*member {
	if n.table.zones.Len() == len(n.table.order) {
		return n.table.sampled[:0]
	}
	return slices.DeleteFunc(n.sample(k, nil, fit), func(x *member) bool { return x.zone() != "" })
}

// pickInZones completes a request, and appends its members. It shuffles the
// result: if there are more broadcasts than fit into a packet, each receiver gets
// others.
func (n *node) pickInZones(to []*member, r zone.Request[*member], fit func(*member) bool) []*member {
	r.From, r.Second, r.Rand = n.self.entry(), n.clock.time(n.clock.now).Unix(), n.rand
	r.Fit = func(x *member) bool { return x != n.self && fit(x) }
	to = n.table.zones.Pick(to, r)
	if r.Neighbors > 0 && n.table.answered >= minAnswered && !slices.ContainsFunc(to, hasAnswered) {
		for range 2 { // all others may be forged, see sampleGossip
			if x := n.nextAnswered(to, func(x *member) bool { return x.zone() == n.self.zone() && fit(x) }); x != nil {
				to = append(to, x)
			}
		}
	}
	n.rand.Shuffle(len(to), func(i, j int) { to[i], to[j] = to[j], to[i] })
	n.table.sampled = to
	return to
}

// sampleUserZones returns at least k receivers of new user broadcasts, and
// Receivers.Spare.
//
// A broadcast passes through two zones, so it should be fast in each. If our
// zone is large enough, all its transmissions are made at once. Fewer broadcasts
// then share a packet. To make up for that, some transmissions are left out: the
// neighbors on the ring are more reliable than random receivers. One of these
// spare transmissions may go to a suspect, which is not on the ring.
func (n *node) sampleUserZones(k int) (to []*member, spare int) {
	limit, size := n.transmissions(), n.table.zones.Alive(n.self.zone())
	// Up to a quarter of the transmissions are spare. A smaller zone has no
	// receivers for the rest.
	if k >= limit || size <= limit-limit/4 {
		return n.sampleZones(k, true, isPresent), 0
	}
	to = n.sampleZoneless(limit, isPresent)
	zoned := limit - len(to)
	r := zone.Request[*member]{Count: zoned - (zoned-1)/4, Limit: limit, Neighbors: zone.AllNeighbors}
	if size < 2*limit { // fewer copies leave a small zone, or they would be a tenth of all
		r.Fewer = zoned / 4
	}
	spare = zoned - r.Count
	if x, ok := n.table.zones.OffRing(n.self.zone(), r.Count, isPresent, n.rand); ok && spare > 0 {
		to, spare = append(to, x), spare-1
	}
	return n.pickInZones(to, r, isPresent), spare
}

// avoidsCrossing reports whether no broadcasts should be piggybacked on a packet
// to a member. Like other gossip, they leave a zone about as often as a single
// member sends them.
func (n *node) avoidsCrossing(to string) bool {
	if !n.usesZones() {
		return false
	}
	own, other := n.self.zone(), n.Zone(to)
	return other != "" && other != own && n.rand.IntN(n.table.zones.Alive(own)) > 0
}

// helperElsewhere returns a member for an indirect ping that is neither in our
// zone nor in that of the target, or nil. It reaches the target even if the
// network between these two zones has failed.
func (n *node) helperElsewhere(target *member) *member {
	if target == nil || n.table.zones.Zones() < 3 || target.zone() == n.self.zone() {
		return nil
	}
	x, _ := n.table.zones.Elsewhere(n.self.zone(), target.zone(), isAlive, n.rand)
	return x
}
