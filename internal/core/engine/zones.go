package engine

import "github.com/memberlist/memberlist/internal/core/swim"

// Zones returns the zone of this node, and the result of Peers by zone. own is ""
// if the zones do not decide who receives gossip.
func (e *Engine) Zones() (own string, members map[string][]swim.Peer) {
	e.View(func(m *swim.Machine) {
		own = m.GossipZone()
		if own == "" {
			return
		}
		members = make(map[string][]swim.Peer)
		for member := range m.All {
			if zone := m.Zone(member.Name); member.State <= swim.Suspect {
				members[zone] = append(members[zone], swim.Peer{Name: member.Name, Addr: member.Addr})
			}
		}
	})
	return own, members
}
