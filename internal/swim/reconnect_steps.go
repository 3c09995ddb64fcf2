package swim

import (
	"errors"
	"slices"
	"time"

	"github.com/memberlist/memberlist/internal/wire"
)

// This file carries out the reconnects that reconnect.go decides.

// beginSearch records that a member has failed, and schedules the pings to it.
// missedAt is when this node first missed the member.
func (m *Machine) beginSearch(x *member, r *record, missedAt instant) {
	m.records.setFailed(r, true, m.clock.now)
	r.search.mayBeForged = !x.answered && x.proof == noProof
	r.search.passive = r.mayBeCutOff() && x.sendsNoCoordinate()
	if m.halfMayBeCutOff() || x.proof == aliveForLong && m.lostHalfWithoutNewcomers(missedAt) {
		m.records.markSplit(m.clock.now)
	}
	m.scheduleReconnects()
}

// halfMayBeCutOff is LostHalf without the members whose crash was seen.
func (m *Machine) halfMayBeCutOff() bool {
	return m.LostHalf() && m.records.countCutOff() >= m.table.present
}

// lostHalfWithoutNewcomers reports whether half of the members have failed since
// about missedAt, if those that have joined meanwhile do not count. The other
// side of a partition does not know them, so both sides could take themselves
// for the larger one.
func (n *node) lostHalfWithoutNewcomers(missedAt instant) bool {
	isRecent := func(at instant) bool { return missedAt < at.after(n.params.intervals(proofTime)) }
	if !isRecent(n.table.joinedAt) {
		return false
	}
	failed, stayed := 0, 0
	for _, r := range n.records.list {
		if r.mayBeCutOff() && isRecent(r.failedAt) {
			failed++
		}
	}
	for _, x := range n.table.order {
		isNewcomer := x != n.self && x.proof == noProof && isRecent(x.since)
		if isPresent(x) && !isNewcomer {
			stayed++
		}
	}
	return failed >= stayed
}

// endSearch records that a member is alive. If that ends a partition, the
// members that are still missing have failed for another reason. But the member
// may have restarted on this side, and new members may make this side look like
// the larger one. So fewer members must be missing than when half were lost.
func (m *Machine) endSearch(r *record) {
	wasSplit := r.failed && r.search.split
	m.records.setFailed(r, false, 0)
	if wasSplit && !m.halfMayBeCutOff() && m.records.countSplit() < m.records.half {
		for s := range m.records.searches {
			s.split = false
		}
	}
}

// noteJoinProof marks the living members in the response to our own join. An
// attacker cannot choose whom this node joins, so they are not forged.
func (m *Machine) noteJoinProof(rows []wire.Row) {
	for i := range rows {
		if x := m.table.find(rows[i].Name); x != nil && State(rows[i].State) == Alive {
			x.proof = max(x.proof, listedInJoin)
		}
	}
}

// scheduleReconnects sets the time of the next pings, if there are failed
// members. If it is set already, it is adjusted to the present size of the
// cluster.
func (m *Machine) scheduleReconnects() {
	if m.NumFailed() == 0 || m.HasLeft() {
		return
	}
	rs := &m.reconnects
	interval := rs.interval(m.params.ProbeInterval, m.table.present)
	m.timers.set(&rs.timer, rs, rs.due(m.clock.now, interval, m.rand))
}

// searchFailed pings failed members, unless a push/pull with one is in progress.
// A member whose address a living member has now is given up instead.
func (m *Machine) searchFailed() {
	now, living := m.clock.now, max(1, m.table.present)
	m.records.dropExpired(now)
	m.restartSearchesForNewKeys()
	failed, split := m.records.countSearches()
	m.reconnects.minority = split > living
	fullPace := m.reconnects.interval(m.params.ProbeInterval, living) / time.Duration(living)
	for n := pingsPerInterval(failed); n > 0 && m.reconnects.connecting == ""; n-- {
		switch r := m.records.chooseFailed(now, fullPace, m.rand); {
		case r == nil:
		case slices.ContainsFunc(m.table.order, func(x *member) bool { return isAlive(x) && x.Addr == r.Addr }):
			m.records.setFailed(r, false, 0)
		case r.search.pause(now) > 0:
			m.askFailedOnce(r)
		default:
			m.askFailed(r)
		}
	}
	m.scheduleReconnects()
}

// restartSearchesForNewKeys returns to the full pace if our keys have changed.
// A member with an unknown key looks like a node of another cluster.
func (m *Machine) restartSearchesForNewKeys() {
	if m.params.Keys == nil {
		return
	}
	keys := m.params.Keys()
	if slices.Equal(keys, m.reconnects.keys) {
		return
	}
	m.reconnects.keys = keys
	for s := range m.records.searches {
		s.began, s.outcome = m.clock.now, NoAnswer
	}
}

// PingFailed pings a failed member out of turn, because the caller has heard
// that it is alive. It has no effect on any other name.
func (m *Machine) PingFailed(now time.Time, name string) {
	if !m.observe(now) || !m.params.enabled(Reconcile) {
		return
	}
	if r := m.records.find(name); r != nil && r.mayPing(m.clock.now) {
		m.askFailed(r)
	}
}

// askFailed pings a failed member by all paths of a probe.
func (m *Machine) askFailed(r *record) {
	r.search.seq = m.asks.check(pingFailed, nil, r.Identity, nil, m.params.ProbeTimeout).seq
}

// askFailedOnce sends a single ping to a failed member, so that it causes at
// most one line in a log. It prefers a stream: the push/pull needs one anyway,
// and its outcome shows what is at the address.
func (m *Machine) askFailedOnce(r *record) {
	wait := m.params.intervals(lateAck)
	switch {
	case r.search.streamed:
		a := m.asks.add(pingFailed, nil, r.Identity, 0)
		a.phase, r.search.seq = awaitingAck, a.seq
		until := m.clock.now.after(wait).after(2 * a.extra) // a stream ping takes two round trips
		m.pingStream(r.Identity, a.seq, until, true)
		m.timers.set(&a.timer, a, until)
	case m.params.DisableStreamPings && !m.params.ProbeByStream:
		m.asks.ping(m.asks.add(pingFailed, nil, r.Identity, 0), nil, wait)
	default: // it is not known yet whether the application allows a stream ping
		m.askFailed(r)
	}
}

// noteSearchOutcome records the outcome of a stream ping, if it was the latest
// one to a failed member. Its ask may have ended already.
func (m *Machine) noteSearchOutcome(seq uint32, how Outcome) {
	for s := range m.records.searches {
		if s.seq == seq {
			s.noteOutcome(how, m.clock.now)
		}
	}
}

// reconnect starts a push/pull with a failed member that has answered, unless
// it has changed its address since the ping.
func (m *Machine) reconnect(id *Identity) {
	r := m.records.find(id.Name)
	if r == nil || !r.failed || r.Addr != id.Addr || m.HasLeft() {
		return
	}
	if m.reconnects.connect(r, m.clock.now, m.rand) {
		m.requestPushPull(r.target().Peer, Reconnect)
	}
}

// reconnected handles the end of that push/pull. If a node of another cluster
// has the name and the address of the member, the pings pause for as long as
// the member is missing: at first, that cluster may be about to end.
func (m *Machine) reconnected(with Peer, err error) {
	m.reconnects.connecting = ""
	if r := m.records.find(with.Name); r != nil && errors.Is(err, ErrOtherCluster) {
		r.search.suspend(m.clock.now, max(backoffUnit, m.clock.since(r.failedAt)), m.rand)
	}
	if err != nil {
		return
	}
	m.startSeries(minJoinDelay, maxJoinDelay, with)
	if x := m.table.find(with.Name); x != nil {
		m.emitFor(x, Event{Kind: Reconnected})
	}
}
