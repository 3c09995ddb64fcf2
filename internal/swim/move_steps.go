package swim

import (
	"net/netip"

	"github.com/memberlist/memberlist/internal/wire"
)

// This file carries out the change of our address that move.go decides.

// move changes the address of this node. If no other node knows the old address,
// the alive message is sent at once. A node that has left sends nothing.
func (m *Machine) move(addr netip.AddrPort) {
	m.noteMove(m.self)
	id, old := *m.self.Identity, m.self.incarnation
	id.Addr, id.CallerCache = addr, nil
	m.table.setIdentity(m.self, &id)
	m.selfIP = id.AppendIP(nil)
	if m.HasLeft() {
		return
	}
	m.self.incarnation = next(old)
	m.emit(Event{Kind: Updated})
	if len(m.table.order) == 1 && m.records.failed == 0 {
		m.announce(m.self, nil)
		return
	}
	m.relocation.incarnation = m.self.incarnation
	leave := wire.Dead{Incarnation: old, Node: m.self.Name, From: m.self.Name}
	body := leave.Append(newBody())
	m.broadcast(m.self, body, nil)
	m.sendDirectly(body)
	m.timers.set(&m.relocation.timer, &m.relocation, m.clock.now.after(spreadTime(m.params.GossipInterval, m.Len())))
}

// arrive sends the alive message with the new address. It is not broadcast if
// this node has announced itself with a higher incarnation in the meantime.
func (m *Machine) arrive() {
	if m.HasLeft() {
		return
	}
	if m.self.incarnation == m.relocation.incarnation {
		m.announce(m.self, nil)
	}
	m.sendDirectly(m.appendAlive(newBody(), m.self))
}

// sendDirectly sends a message to up to maxDirect alive, suspect or dead members.
// Dead ones are included, because a member may be dead in our table only because
// our old address did not work.
func (m *Machine) sendDirectly(body []byte) {
	for _, x := range m.sample(maxDirect, nil, receivesGossip) {
		m.out.Packets = append(m.out.Packets, Packet{To: x.target(), Body: body})
	}
}
