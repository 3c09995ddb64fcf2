package swim

import (
	"slices"

	"github.com/memberlist/memberlist/internal/gossip"
	"github.com/memberlist/memberlist/internal/zone"
)

// Zones. Alive messages and rows state the zone of a member. Other
// implementations drop this field when they pass a claim on, so a claim without
// a zone contradicts none with a zone. Package zone chooses the receivers of
// gossip among the members with a zone. Those without one receive as much as
// they would without zones.

// maxDuties limits the copies of a broadcast that leave a zone, if
// RetransmitMult is very high.
const maxDuties = 16

// zone returns the zone of a member, or "".
func (x *member) zone() string {
	if x.place == nil {
		return ""
	}
	return x.place.zone
}

// entry describes a member with a zone for table.zones.
func (x *member) entry() zone.Entry {
	return zone.Entry{Zone: x.place.zone, Name: x.Name, Alive: x.state == Alive}
}

// enterZone adds a member to table.zones, if it has a zone. exitZone removes it.
// They are called around each change of its state or zone.
func (t *table) enterZone(x *member) {
	if x.zone() != "" {
		t.zones.Add(x.entry(), x)
	}
}

func (t *table) exitZone(x *member) {
	if x.zone() != "" {
		t.zones.Remove(x.entry(), x)
	}
}

// setZone sets the zone of a member.
func (t *table) setZone(x *member, name string) {
	if name != x.zone() {
		t.exitZone(x)
		x.located().zone = t.zones.Name(name)
		t.enterZone(x)
		t.version++
	}
}

// statedZone returns the zone in a message, or "" if it is too long.
func statedZone(name string) string {
	if len(name) > zone.MaxName {
		return ""
	}
	return name
}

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

// usesZones reports whether the zones decide who receives gossip. A Selection has
// priority.
func (n *node) usesZones() bool {
	return n.table.zones.Zones() > 1 && n.self.zone() != "" && n.self.state == Alive && !n.selection.enabled
}

// duties returns how many copies of each broadcast leave the zone.
func (n *node) duties() int {
	return max(1, min(gossip.TransmitLimit(n.params.RetransmitMult, len(n.table.order)), maxDuties))
}

// sampleZones returns up to k members for which fit returns true, most of them
// in our own zone. first is true if they receive new broadcasts. The result is
// valid until the next call of sample.
func (n *node) sampleZones(k int, first bool, fit func(*member) bool) []*member {
	to, drawn := n.sampleZoneless(k, fit)
	return n.pickInZones(to, k-drawn, first, fit)
}

// sampleZoneless draws k random members, and returns those that have no zone and
// fit. drawn is their number.
func (n *node) sampleZoneless(k int, fit func(*member) bool) (to []*member, drawn int) {
	if n.table.zones.Len() == len(n.table.order) {
		return n.table.sampled[:0], 0
	}
	to = slices.DeleteFunc(n.sample(k, nil, fit), func(x *member) bool { return x.zone() != "" })
	return to, len(to)
}

// pickInZones appends up to k members that have a zone, and shuffles the result:
// if there are more broadcasts than fit into a packet, each receiver gets others.
func (n *node) pickInZones(to []*member, k int, first bool, fit func(*member) bool) []*member {
	to = n.table.zones.Pick(to, zone.Request[*member]{
		From: n.self.entry(), Count: k, Limit: n.duties(), First: first, Second: n.clock.time(n.clock.now).Unix(),
		Fit: func(x *member) bool { return x != n.self && fit(x) }, Rand: n.rand,
	})
	if first && n.table.answered >= minAnswered && !slices.ContainsFunc(to, hasAnswered) {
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
// Output.UserSpare.
//
// A broadcast passes through two zones, so it should be fast in each. If our
// zone is large enough, all its transmissions are made at once. Fewer broadcasts
// then share a packet. To make up for that, a quarter of the transmissions in
// zones is left out: the neighbors on the ring are more reliable than random
// receivers.
func (n *node) sampleUserZones(k int) (to []*member, spare int) {
	limit := n.duties()
	if k >= limit || n.table.zones.Alive(n.self.zone()) <= limit-limit/4 {
		return n.sampleZones(k, true, isPresent), 0
	}
	to, drawn := n.sampleZoneless(limit, isPresent)
	spare = (limit - drawn) / 4
	return n.pickInZones(to, limit-drawn-spare, true, isPresent), spare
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
