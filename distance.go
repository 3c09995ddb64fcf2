package memberlist

import (
	"cmp"
	"math"
	"slices"
	"time"

	"github.com/memberlist/memberlist/internal/swim"
)

// Zone returns the Config.Zone of a member. It returns "" if the member has none
// or is unknown.
func (m *Memberlist) Zone(member string) (zone string) {
	if m.created() {
		m.engine.View(func(c *swim.Machine) { zone = c.Zone(member) })
	}
	return zone
}

// Distance estimates the round-trip time between two members, from their network
// coordinates. If one of them is this node, the result is the shorter of the two
// latest measured round trips. Distance sends nothing.
//
// This node learns the coordinate of a member when it probes the member, or in
// Ping. It probes one member per ProbeInterval. Until then ok is false. It stays
// false for nodes of hashicorp/memberlist. With Config.ProbeByStream, probes carry
// no coordinates.
//
// Use the result to choose near members, not for timeouts: half of the estimates
// between other members are wrong by a tenth or more, and they cannot tell apart
// distances that are much shorter than the usual ones.
func (m *Memberlist) Distance(a, b string) (rtt time.Duration, ok bool) {
	if m.created() {
		m.engine.View(func(c *swim.Machine) { rtt, ok = c.Distance(a, b) })
	}
	return rtt, ok
}

// SortByDistance sorts nodes by their Distance from a member, the nearest first.
// Those with an unknown distance follow in their previous order, first those in
// the zone of the member.
func (m *Memberlist) SortByDistance(from string, nodes []*Node) {
	if !m.created() {
		return
	}
	const unknown = time.Duration(math.MaxInt64)
	distances := make(map[*Node]time.Duration, len(nodes))
	m.engine.View(func(c *swim.Machine) {
		zone := c.Zone(from)
		for _, n := range nodes {
			distances[n] = unknown
			if n == nil {
				continue
			}
			if rtt, ok := c.Distance(from, n.Name); ok {
				distances[n] = rtt
			} else if zone != "" && c.Zone(n.Name) == zone {
				distances[n] = unknown - 1
			}
		}
	})
	slices.SortStableFunc(nodes, func(a, b *Node) int { return cmp.Compare(distances[a], distances[b]) })
}
