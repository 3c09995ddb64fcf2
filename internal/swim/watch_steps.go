package swim

import "time"

// This file carries out the watches that watch.go decides.

// Watchable reports whether this node agrees to be watched.
func (n *node) Watchable() bool { return n.params.Watches != NoWatches && !n.HasLeft() }

// WatchEvidence returns what the watch streams show now.
func (m *Machine) WatchEvidence() WatchEvidence {
	if m.watches.find(func(n *neighbor) bool { return n.intact }) != nil {
		return StreamIntact
	}
	return m.watches.latest
}

// WatchOpened is called when the member has agreed to one of Output.Watches. If
// it returns false, the caller must close the stream.
func (m *Machine) WatchOpened(now time.Time, seq uint32) (wanted bool) {
	n := m.watches.bySeq(seq)
	if !m.observe(now) || n == nil || n.state != opening {
		return false
	}
	n.opened(m.clock.now)
	m.beginHostCheck(n, m.clock.now, false)
	m.adjustWatches()
	return true
}

// WatchEnded is called when one of Output.Watches has ended, or has not opened.
func (m *Machine) WatchEnded(now time.Time, seq uint32, how WatchEnd) {
	n := m.watches.bySeq(seq)
	if !m.observe(now) || n == nil || n.state != opening && n.state != watched {
		return
	}
	wasOpen := n.state == watched
	if wasOpen {
		n.closed(m.clock.now)
		n.intact, m.watches.latest = false, StreamsEnded
	}
	switch {
	case how == WatchBroken && wasOpen:
		n.ended = true
		m.beginCrashCheck(n, false)
	case how == WatchDeclined:
		n.decline(m.clock.now, m.params.unit())
	case wasOpen:
		m.endHostCheck(n)
		n.saidGoodbye()
		n.retry(m.clock.now, m.params.unit())
	default:
		n.retry(m.clock.now, m.params.unit())
	}
	m.adjustWatches()
}

// neighborChanged is called when the state of another member has changed.
func (m *Machine) neighborChanged(x *member) {
	w := &m.watches
	if !m.Watchable() || !w.inReach(ringDistance(m.self.Name, x.Name)) {
		return
	}
	if n := w.of(x); n != nil && !isPresent(x) {
		if n.intact && x.state == Dead {
			w.latest = StreamIntact
		}
		m.release(n)
		w.remove(n)
	}
	m.findNeighborsSoon()
}

// restartWatches ends all watches from and of this node, because it has left
// or moved. Its streams may then end although no process does.
func (m *Machine) restartWatches() {
	for _, n := range m.watches.neighbors {
		m.release(n)
	}
	m.watches.neighbors = nil
	m.out.Goodbye = true
	m.findNeighborsSoon()
}

// findNeighborsSoon schedules the search for neighbors. One search covers all
// changes until then.
func (m *Machine) findNeighborsSoon() {
	if !m.Watchable() {
		return
	}
	w, soon := &m.watches, m.clock.now.after(m.params.unit()/offerDelayParts)
	w.outdated = true
	if !w.isSet() || soon < w.at {
		m.timers.set(&w.timer, w, soon)
	}
}

// watchesDue brings the neighbors and their watches up to date.
func (m *Machine) watchesDue() {
	if m.watches.outdated && m.Watchable() {
		m.findNeighbors()
	}
	m.watches.outdated = false
	m.adjustWatches()
}

// findNeighbors adds the nearest members on the ring to the neighbors.
func (m *Machine) findNeighbors() {
	for _, x := range m.table.order {
		if x == m.self || !isPresent(x) {
			continue
		}
		if displaced := m.watches.add(x, ringDistance(m.self.Name, x.Name)); displaced != nil {
			m.release(displaced)
		}
	}
}

// adjustWatches makes offers until numWatched watches are open or on their way.
// It ends a watch only when enough nearer ones are open, or to replace its
// stream. It also makes the first offer to each neighbor.
func (m *Machine) adjustWatches() {
	w := &m.watches
	if w.outdated { // the timer is set
		return
	}
	open, next := 0, never
	for _, n := range w.neighbors {
		if n.state == watched && (open >= numWatched || n.due <= m.clock.now) {
			m.unwatch(n)
			n.intact = open < numWatched
		}
		unknown := n.consent == notAsked && m.params.Watches == WatchToDeclare
		needed := n.state == unwatched && isAlive(n.member) && (unknown || w.needs(n))
		if needed && n.due <= m.clock.now {
			m.offerWatch(n)
		}
		switch {
		case n.state == watched:
			open++
			next = min(next, n.due)
		case n.state == unwatched && needed:
			next = min(next, n.due)
		}
	}
	m.timers.set(&w.timer, w, next)
}

// unwatch ends the stream or the ask of a neighbor. An offer may follow at
// once.
func (m *Machine) unwatch(n *neighbor) {
	switch n.state {
	case opening, watched:
		m.out.Unwatches = append(m.out.Unwatches, n.seq)
	case offered, checked:
		if a := m.asks.bySeq[n.seq]; a != nil { // nil if it has just found a crash
			m.asks.end(a)
		}
	}
	n.state, n.due = unwatched, m.clock.now
}

// release is unwatch for a neighbor whose host must not be checked either.
func (m *Machine) release(n *neighbor) {
	m.unwatch(n)
	m.endHostCheck(n)
}

// offerWatch asks a neighbor whether it can be watched.
func (m *Machine) offerWatch(n *neighbor) {
	a := m.asks.add(pingWithOffer, n.member, n.member.Identity, 0)
	a.phase = direct
	n.state, n.seq = offered, a.seq
	m.asks.pingNeighbor(a)
	m.timers.set(&a.timer, a, m.clock.now.after(m.params.ProbeTimeout).after(a.extra))
}

// offerAnswered opens the stream to a neighbor, if it has agreed and the watch
// is needed. at is when its ack has arrived.
func (m *Machine) offerAnswered(a *ask, at instant) {
	n := m.watches.bySeq(a.seq)
	n.ended, n.rtt = false, m.clock.between(a.began, at)
	switch {
	case !a.watchable:
		n.decline(m.clock.now, m.params.unit())
	case m.watches.needs(n):
		n.state, n.consent = opening, agreed
		m.out.Watches = append(m.out.Watches, Watch{Peer: n.member.target().Peer, Seq: n.seq})
	default:
		n.state, n.consent = unwatched, agreed
	}
	m.adjustWatches()
}

// offerAgainLater is called when an ask of a neighbor has ended without a
// watch. A process that has ended may restart at any moment, and HostTimeout does
// not cover it until it is watched. So the pause does not grow then.
func (m *Machine) offerAgainLater(a *ask) {
	n := m.watches.bySeq(a.seq)
	if n.ended && m.params.HostTimeout > 0 {
		n.pause = 0
	}
	n.retry(m.clock.now, m.params.unit())
	m.adjustWatches()
}
