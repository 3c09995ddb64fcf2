package swim

// How a member comes back: the machine's side of returntest.go and takeover.go.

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
	t.seq = m.asks.check(toReturn, nil, &t.claim.Identity, nil, m.params.ProbeTimeout).seq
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
		m.timers.set(&t.timer, t, m.clock.now.after(m.params.intervals(t.noteMiss())))
	case t.noteAnswer():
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

// askHolder asks the member whose name another process claims, unless it has just
// answered.
func (m *Machine) askHolder(x *member, c *claim) {
	switch r := m.record(x); {
	case r.rival.deciding():
		r.rival.claim = c.kept()
	case r.rival.justRejected(m.clock.now):
		m.emitFor(x, Event{Kind: Conflict, Other: c.identity()})
	case m.asks.count(toKeepName) < maxTakeovers:
		r.rival = &rival{claim: c.kept()}
		m.asks.check(toKeepName, x, x.Identity, nil, m.params.ProbeTimeout/5) // a short wait: indirect pings follow
	}
}

// askRival asks the process that claims the name of a silent member.
func (m *Machine) askRival(x *member) {
	if r := m.records.find(x.Name); r != nil && r.rival != nil {
		m.asks.check(toTakeName, x, &r.rival.claim.Identity, nil, m.params.ProbeTimeout)
	}
}

// askOwnRival pings the process that claims the name of this node. After a
// restart at another address, the members still list the process that has
// ended. That is no conflict, and must not be reported as one: Serf shuts down
// if the members know its name at another address.
func (m *Machine) askOwnRival(c *claim) {
	id := c.identity()
	m.emit(Event{Kind: NameClaimed, Other: id})
	for _, a := range m.asks.bySeq {
		if a.why == toFindRival && a.identity.Addr == id.Addr {
			return
		}
	}
	if m.asks.count(toFindRival) < maxOwnRivals {
		m.asks.check(toFindRival, nil, id, nil, m.params.ProbeTimeout)
	}
}

// keepName lets a member keep its name, and reports the conflict unless the claim
// of the other process is outdated.
func (m *Machine) keepName(x *member) {
	r := m.records.find(x.Name)
	if r == nil || r.rival == nil {
		return
	}
	r.rival.reject(m.clock.now)
	if r.rival.claim.Addr != r.former {
		m.emitFor(x, Event{Kind: Conflict, Other: &r.rival.claim.Identity})
	}
}

// transferName gives the name of a silent member to the process that has answered
// instead, if the name is still free. If the member is alive or suspect in our
// table, it is declared dead first. So the user gets a leave event before the
// join event.
func (m *Machine) transferName(a *ask) {
	x, r := a.target, m.records.find(a.identity.Name)
	if r == nil || r.rival == nil || m.table.find(x.Name) != x || r.rival.claim.Addr != a.identity.Addr {
		m.settleName(x) // so that the latest claim can be checked
		return
	}
	c := r.rival.claim
	if x.state.present() {
		sus := x.suspicion
		m.change(x, Dead)
		m.emitFor(x, Event{Kind: Departed, From: m.self.Name, SuspectFor: sus.age(m.clock.now)})
	}
	m.markAlive(x, c)
}

// settleName ends the dispute about the name of a member.
func (m *Machine) settleName(x *member) {
	if r := m.records.find(x.Name); r != nil {
		r.rival = nil
	}
}
