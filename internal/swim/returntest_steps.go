package swim

// This file carries out the tests that returntest.go decides.

// testsReturn reports whether a claim that a dead member is alive must wait until
// the member has passed a test, and begins the test.
func (m *Machine) testsReturn(c *claim) bool {
	r := m.records.find(c.Name)
	if r == nil || r.test == nil && (r.alarm <= m.clock.now || m.tests >= maxTests || !m.params.enabled(FlapDamping)) {
		return false
	}
	if r.test != nil && c.Addr != r.test.claim.Addr { // the claim comes from another process with the same name
		m.stopTest(r)
		return false
	}
	if r.test == nil {
		r.test = &returnTest{}
		m.tests++
		m.timers.set(&r.test.timer, r.test, m.clock.now.after(m.randomBetween(0, testDelay(m.Len()))))
	}
	r.test.noteClaim(c)
	return true
}

// continueTest sends the next ping of a test.
func (m *Machine) continueTest(t *returnTest) {
	if m.HasLeft() || t.failed() {
		m.stopTest(m.records.find(t.claim.Name))
		return
	}
	t.seq = m.asks.check(pingReturning, nil, &t.claim.Identity, nil, m.params.ProbeTimeout).seq
}

// testAsked handles the end of an ask in a test.
func (m *Machine) testAsked(a *ask, answered bool) {
	r := m.records.find(a.identity.Name)
	if r == nil || r.test == nil || r.test.seq != a.seq { // the test has ended
		return
	}
	switch t := r.test; {
	case !answered:
		if t.missed == 0 {
			m.emit(Event{Kind: Suppressed, Member: Member{Identity: &t.claim.Identity, State: Dead}})
		}
		m.timers.set(&t.timer, t, m.clock.now.after(m.params.intervals(t.countMiss())))
	case t.countAnswer():
		m.stopTest(r)
		m.returned(t.claim)
	default:
		m.continueTest(t)
	}
}

// stopTest ends the test of a member, if there is one. It does not change its
// state.
func (m *Machine) stopTest(r *record) {
	if r != nil && r.test != nil {
		m.timers.clear(&r.test.timer)
		r.test = nil
		m.tests--
	}
}

// returned accepts a member that has passed its test.
func (m *Machine) returned(c *claim) {
	switch x := m.table.find(c.Name); {
	case x == nil: // it was removed from the table in the meantime
		m.addMember(c)
	case x.state == Dead && newer(c.incarnation, x.incarnation) && x.Addr == c.Addr:
		m.markAlive(x, c)
	}
}
