package swim

// Restarts. A process that restarts after a failure may join nobody, as a seed
// does. While it is listed, probes find it, and the members merge with whatever
// cluster it has begun. hashicorp/memberlist lists it for about ten probe
// intervals, but this node declares it dead sooner. So for restartIntervals
// after each failure, a few members ping its address, and all members trust a
// process with its name and address as if it were listed. A member that has left
// or was removed by force has not failed, and gets no trust.
const (
	// restartIntervals is the time of trust, in probe intervals.
	restartIntervals = 10
	// restartPings is the number of pings that a member sends to the address in
	// each of these intervals. Probes would reach it about once.
	restartPings = 2
)

// restartSearch is the timer for the next ping to the address of a member that
// may restart.
type restartSearch struct {
	timer
	name string
}

// mayRestart reports whether a member has failed so recently that a process with
// its name and address is trusted like a member. r may be nil.
func (r *record) mayRestart(now instant) bool { return r != nil && r.failed && now < r.restartBy }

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
	if r.mayPing(m.clock.now) && !m.isDialing(r) && !m.table.hasAddress(r.Addr, m.table.find(r.Name)) {
		m.asks.ping(m.asks.add(pingFailed, nil, r.Identity, 0), nil, m.params.intervals(lateAck))
	}
	m.scheduleRestartSearch(s)
}
