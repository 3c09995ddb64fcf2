package swim

// This file carries out the delay of refutations that holddown.go decides.

// holdsDown reports whether the refutation of a death or a suspicion must wait,
// and remembers the claim if so.
func (m *Machine) holdsDown(accused uint32, accuser string, suspected bool) bool {
	h := &m.holdDown
	shortest, _, _ := m.params.suspicionBounds(len(m.table.order))
	if !h.lasts(m.clock.now, m.silent()) || suspected && !h.coversSuspicions(shortest) {
		return false
	}
	if h.postpone(accused, m.nameOf(accuser)) {
		m.timers.set(&h.timer, h, m.clock.now.after(m.params.unit()))
	}
	return true
}

// holdDownDue sends the pending refutation if the hold-down is over. It is dropped
// if this node has left, or has already announced a higher incarnation.
func (m *Machine) holdDownDue() {
	switch h := &m.holdDown; {
	case m.HasLeft() || m.self.incarnation > h.accused:
		h.pending = false
	case h.lasts(m.clock.now, m.silent()):
		m.timers.set(&h.timer, h, m.clock.now.after(m.params.unit()))
	default:
		h.pending = false
		m.refute(h.accused, h.from)
	}
	m.reportComeback()
}
