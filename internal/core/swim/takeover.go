package swim

import "time"

// Takeover. A name belongs to one member at a time. If an alive message has this
// name and another address, the member is pinged. If it answers, it keeps the
// name. Otherwise the process at the other address gets the name if it answers:
// it is the same member, restarted at another address as in Kubernetes.
const (
	// takeoverPause is the time after a rejected takeover in which further
	// claims to the name are rejected without a check. Gossip delivers several
	// copies of one claim within this time.
	takeoverPause = time.Second
	// maxTakeovers is the maximum number of members that are asked at the same
	// time. A rolling restart needs fewer, and forged claims must not cause a
	// flood of pings.
	maxTakeovers = 256
	// maxOwnRivals is the maximum number of processes with the name of this node
	// that are asked at the same time. There is rarely more than one, and the
	// limit keeps forged claims from causing many pings.
	maxOwnRivals = 4
)

// deciding reports whether the processes are being asked. r may be nil.
func (r *rival) deciding() bool { return r != nil && !r.rejected }

// reject records that the member keeps its name.
func (r *rival) reject(now instant) { r.rejected, r.at = true, now }

// justRejected reports whether a further claim needs no check. r may be nil.
func (r *rival) justRejected(now instant) bool {
	return r != nil && r.rejected && now < r.at.after(takeoverPause)
}

// hasLeft reports whether a leave message with that incarnation outdates the
// claim. r may be nil.
func (r *rival) hasLeft(incarnation uint32) bool {
	return r != nil && incarnation >= r.claim.incarnation
}

// askHolder asks the member whose name another process claims, unless it has just
// answered.
func (m *Machine) askHolder(x *member, c *claim) {
	switch r := m.record(x); {
	case r.rival.deciding():
		r.rival.claim = c.kept()
	case r.rival.justRejected(m.clock.now):
		m.emitConflict(x, c.identity())
	case m.asks.count(pingHolder) < maxTakeovers:
		r.rival = &rival{claim: c.kept()}
		m.asks.check(pingHolder, x, x.Identity, nil, m.params.ProbeTimeout/5) // a short wait: indirect pings follow
	}
}

// askRival asks the process that claims the name of a silent member.
func (m *Machine) askRival(x *member) {
	if r := m.records.find(x.Name); r != nil && r.rival != nil {
		m.asks.check(pingRival, x, &r.rival.claim.Identity, nil, m.params.ProbeTimeout)
	}
}

// askOwnRival pings the process that claims the name of this node. After a
// restart at another address, the members still list the process that has
// ended. That is no conflict, and must not be reported as one: Serf shuts down
// if the members know its name at another address.
func (m *Machine) askOwnRival(id *Identity) {
	if e := &m.elder; e.has(id.Addr) && e.silentAt == 0 {
		e.silentAt = m.clock.now.after(m.params.ProbeTimeout)
	}
	for _, a := range m.asks.bySeq {
		if a.why == pingOwnRival && a.identity.Addr == id.Addr {
			return
		}
	}
	if m.asks.count(pingOwnRival) < maxOwnRivals {
		m.asks.check(pingOwnRival, nil, id, nil, m.params.ProbeTimeout/5) // a short wait: indirect pings follow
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
		m.emitConflict(x, &r.rival.claim.Identity)
	}
}

// emitConflict reports that another process claims the name of a member.
func (m *Machine) emitConflict(x *member, other *Identity) {
	m.emitFor(x, Event{Kind: Conflict, Other: other, PushPullInterval: m.pushPulls.interval(m.Len())})
}

// transferName gives the name of a silent member to the process that has answered
// instead, if the name is still free. If the member is alive or suspect in our
// table, it is declared dead first. So the user gets a leave event before the
// join event.
func (m *Machine) transferName(a *ask) {
	x, r := a.target, m.records.find(a.identity.Name)
	if r == nil || r.rival == nil || m.table.find(x.Name) != x || r.rival.claim.Addr != a.identity.Addr {
		m.endNameDispute(x) // so that the latest claim can be checked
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

// endNameDispute ends the dispute about the name of a member.
func (m *Machine) endNameDispute(x *member) {
	if r := m.records.find(x.Name); r != nil {
		r.rival = nil
	}
}
