package swim

// This file carries out the search that restart.go decides.

// expectRestart begins the time of trust for a member that has just failed. Its
// watchers ping the address. After Shutdown it has none, and the members that
// precede it on the ring take their place.
func (m *Machine) expectRestart(x *member, r *record) {
	r.restartBy = m.clock.now.after(m.params.intervals(restartIntervals))
	diedEarly := m.params.enabled(Verification) && !m.isolated() // otherwise probes have looked for it long enough
	if m.watches.covers(x) || diedEarly && !r.search.mayBeForged && m.precedes(x) {
		m.scheduleRestartSearch(&restartSearch{name: x.Name})
	}
}

// precedes reports whether this node is one of the numWatched living members
// before x on the ring.
func (n *node) precedes(x *member) bool {
	distance, between := ringDistance(n.self.Name, x.Name), 0
	for _, y := range n.table.order {
		if y != n.self && isPresent(y) && ringDistance(n.self.Name, y.Name) < distance {
			between++
		}
		if between == numWatched {
			return false
		}
	}
	return true
}

func (m *Machine) scheduleRestartSearch(s *restartSearch) {
	m.timers.set(&s.timer, s, m.clock.now.after(m.params.unit()/restartPings))
}

// searchRestart pings the address of a member that may restart. An answer leads
// to a reconnect. That also happens if reconnects are disabled, because these
// pings replace probes.
func (m *Machine) searchRestart(s *restartSearch) {
	r := m.records.find(s.name)
	if !r.mayRestart(m.clock.now) || m.HasLeft() {
		return
	}
	if r.mayPing(m.clock.now) && !m.table.hasAddress(r.Addr, m.table.find(r.Name)) {
		m.asks.ping(m.asks.add(pingFailed, nil, r.Identity, 0), nil, m.params.intervals(lateAck))
	}
	m.scheduleRestartSearch(s)
}
