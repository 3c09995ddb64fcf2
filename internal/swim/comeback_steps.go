package swim

import "github.com/memberlist/memberlist/internal/wire"

// This file handles the deaths of this node, which comeback.go counts.

// receiveOwnDeath handles a dead message about this node while it is a member.
func (m *Machine) receiveOwnDeath(d *wire.Dead) {
	if d.From != d.Node { // a leave is no death
		m.comeback.hear(m.clock.now, d.Incarnation)
	}
	if d.Incarnation >= m.self.incarnation && !m.holdsDown(d.Incarnation, d.From, false) {
		m.refute(d.Incarnation, d.From)
		m.sendAlive()
	}
	m.reportComeback()
}

// reportComeback emits Returned for a new death, unless its refutation waits.
func (m *Machine) reportComeback() {
	if !m.holdDown.pending && m.comeback.settle(m.self.incarnation) && !m.HasLeft() {
		m.emit(Event{Kind: Returned})
	}
}
