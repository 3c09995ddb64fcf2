package swim

import (
	"errors"
	"math"
	"math/rand/v2"
	"slices"
	"time"

	"github.com/memberlist/memberlist/internal/core/wire"
)

// Reconnects. Failed members are pinged again and again. After a long partition
// neither side has members of the other side in its table, so nothing else
// would show that the network works again.
//
// But most failed members never return, and pings to them fill logs: that of
// the transport, or that of the node that gets the address. So only the side of
// a partition that has lost at least half of the members keeps the full pace.
// There is always such a side. Members whose crash was seen are on neither
// side. All other pings become rarer as the failure grows older, see
// search.pause.
//
// So a partition that begins like a crash heals late, by about a thirtieth of
// its duration. And if half of the members crash unseen, that counts as a
// partition: their addresses are pinged at the full pace for as long as they
// are remembered.
const (
	// At the full pace, a node pings one failed member after another. The time
	// between two such pings is a multiple of a base interval, which is
	// reconnectPeriods probe intervals, but at most maxReconnectInterval. With
	// up to reconnectFew members, all nodes together send one ping per base
	// interval. Beyond reconnectMany members, their total rate stays the same.
	// So a small cluster finds a member within seconds, and a large one sends
	// it no more than a few pings per second.
	reconnectPeriods     = 2
	maxReconnectInterval = 2 * time.Second
	reconnectFew         = 5
	reconnectMany        = 40
	// For every failedPerPing failed members, one more is pinged in each
	// interval, up to maxPings. So a large partition is searched faster. A
	// single answer merges its sides, so more pings would gain little.
	failedPerPing = 50
	maxPings      = 8

	// fullPaceTime is how long each failed member is pinged at the full pace.
	// Most restarts take less.
	fullPaceTime = 30 * time.Second
	// maxQuietPause limits the pause at an address where no node answers, so
	// that a process that restarts there after hours is found within minutes.
	maxQuietPause = 5 * time.Minute
	// splitTime is the longest time in which a node detects all failures of one
	// partition: with DefaultWANConfig and 1,000 members it takes minutes.
	splitTime = 10 * time.Minute

	// After a failed member has answered a ping, it is not pinged for
	// backoffUnit. Otherwise a member that refuses the push/pull that follows
	// would be contacted all the time. The pause grows by backoffUnit with each
	// answer, up to maxBackoff times backoffUnit.
	backoffUnit = 5 * time.Second
	maxBackoff  = 3
)

// reconnects is the schedule of the pings to failed members. Another node may
// use the address of a failed member now. So a push/pull follows only if the
// node that answers has the expected name.
type reconnects struct {
	timer
	from       instant     // when the current interval began
	percent    int         // its length, in percent of reconnectInterval
	connecting string      // name of the member that has answered, during the push/pull with it; or ""
	minority   bool        // this node is on the smaller side of a partition
	keys       []*wire.Key // the result of Params.Keys in the previous interval
}

// reconnectInterval returns the mean time between two pings of a node to failed
// members at the full pace, in a cluster with so many living members.
func reconnectInterval(probeInterval time.Duration, members int) time.Duration {
	base := maxReconnectInterval
	if p := multiply(probeInterval, reconnectPeriods, 1); p > 0 {
		base = min(p, maxReconnectInterval)
	}
	members = max(1, members)
	return multiply(multiply(base, min(members, reconnectFew), 1), max(members, reconnectMany), reconnectMany)
}

// interval is reconnectInterval, but half as long on the smaller side of a
// partition, which makes up for the pings that the larger side leaves out.
func (rs *reconnects) interval(probeInterval time.Duration, members int) time.Duration {
	if rs.minority {
		return reconnectInterval(probeInterval, members) / 2
	}
	return reconnectInterval(probeInterval, members)
}

// due returns the time of the next ping. If the timer is set already, only the
// length of its interval changes. All members notice a failure at nearly the
// same time. To avoid that they all ping at the same time, each interval is
// multiplied by a random factor from 0.5 to 1.5.
func (rs *reconnects) due(now instant, interval time.Duration, random *rand.Rand) instant {
	if !rs.isSet() {
		rs.from, rs.percent = now, 50+random.IntN(101)
	}
	return rs.from.after(multiply(interval, rs.percent, 100))
}

// connect reports whether a push/pull with a failed member that has answered
// may begin, and records it if so.
func (rs *reconnects) connect(r *record, now instant, random *rand.Rand) bool {
	if rs.connecting != "" || r.search.next > now {
		return false
	}
	rs.connecting = r.Name
	r.search.answers++
	r.search.suspend(now, multiply(backoffUnit, min(r.search.answers, maxBackoff), 1), random)
	return true
}

// suspend suspends the pings for a random time between d/2 and 3d/2.
func (s *search) suspend(now instant, d time.Duration, random *rand.Rand) {
	s.next = now.after(d/2 + time.Duration(random.Int64N(int64(d))))
}

// noteOutcome records the outcome of the latest stream ping.
func (s *search) noteOutcome(how Outcome, now instant) {
	if s.outcome != OtherNode {
		s.otherSince = now
	}
	s.streamed, s.outcome, s.outcomeAt = true, how, now
}

// pause returns the mean time between two pings of all members together. 0
// means the full pace. The more a ping disturbs, the longer is the pause.
//
// Another node logs a warning for each ping. But a proxy that closes late looks
// like one now and then, and so does the member at the moment of its return. So
// the pause grows only with the time in which each ping has met another node.
func (s *search) pause(now instant) time.Duration {
	if s.outcome == OtherNode {
		return max(s.usualPause(now), multiply(time.Duration(s.outcomeAt-s.otherSince), 2, 1))
	}
	return s.usualPause(now)
}

// usualPause is pause for an address that no other node has.
func (s *search) usualPause(now instant) time.Duration {
	age := time.Duration(now - s.began)
	switch {
	case age < fullPaceTime:
		return 0
	case s.mayBeForged:
		return age / 2
	case s.split, s.passive:
		return 0
	case s.outcome.showsHost(): // a kernel or a proxy answers, and the process may restart behind it
		return min(age/30, maxQuietPause) // this adds about 3 % to its downtime
	case s.streamed:
		return min(age/2, maxQuietPause)
	}
	return age / 2 // packets do not show whether another node has the address
}

// showsHost reports whether something at the address has refused or accepted the
// connection.
func (o Outcome) showsHost() bool {
	return o == Refused || o == Closed || o == Accepted || o == OtherNode
}

// share returns which part of the pings of the full pace is sent, from 0 to 1.
// At the full pace, all members together send one ping in each fullPace.
func (s *search) share(now instant, fullPace time.Duration) float64 {
	pause := s.pause(now)
	if pause <= fullPace {
		return 1
	}
	return float64(fullPace) / float64(pause)
}

// mayPing reports whether a member has failed and may be pinged now. A member
// that must pass a return test is pinged by this test.
func (r *record) mayPing(now instant) bool {
	return r.failed && r.test == nil && r.search.next <= now
}

// mayBeCutOff reports whether a member has failed, and its process may still run.
func (r *record) mayBeCutOff() bool { return r.failed && !r.crashed }

// countCutOff returns the number of members that may be cut off.
func (rs *records) countCutOff() (n int) {
	for _, r := range rs.list {
		if r.mayBeCutOff() {
			n++
		}
	}
	return n
}

// searches iterates over the searches for all failed members.
func (rs *records) searches(yield func(*search) bool) {
	for _, r := range rs.list {
		if r.failed && !yield(&r.search) {
			return
		}
	}
}

// markSplit records that the recent failures may stem from a partition. The
// mark stays if new members replace the failed ones, because they may do so on
// both sides.
func (rs *records) markSplit(now instant) {
	isFirst := rs.countSplit() == 0
	for _, r := range rs.list {
		if r.mayBeCutOff() && now < r.failedAt.after(splitTime) {
			r.search.split = true
		}
	}
	if isFirst {
		rs.half = rs.countSplit()
	}
}

// countSplit returns the number of failed members that markSplit has marked.
func (rs *records) countSplit() (n int) {
	for s := range rs.searches {
		if s.split {
			n++
		}
	}
	return n
}

// countSearches returns the number of failed members, and how many of them may
// be behind a partition. Members that may be forged do not count, so that they
// cannot raise the number of pings.
func (rs *records) countSearches() (failed, split int) {
	for s := range rs.searches {
		if s.mayBeForged {
			continue
		}
		failed++
		if s.split {
			split++
		}
	}
	return failed, split
}

// pingsPerInterval returns how many of so many failed members are pinged at
// once.
func pingsPerInterval(failed int) int { return min(1+failed/failedPerPing, maxPings) }

// chooseFailed returns a failed member to ping, or nil if there is none or this
// ping is left out. fullPace is as for search.share. The choice is random, so
// that the nodes together soon try all of them. The weight of a member falls
// with the square root of the time since its failure: recent failures are more
// likely to end, but a long partition must end, too.
func (rs *records) chooseFailed(now instant, fullPace time.Duration, random *rand.Rand) (found *record) {
	total := 0.0
	for _, r := range rs.list {
		if !r.mayPing(now) {
			continue
		}
		seconds := float64(time.Duration(now-r.failedAt) / time.Second)
		weight := r.search.share(now, fullPace) / math.Sqrt(1+seconds)
		total += weight
		if random.Float64() < weight/total {
			found = r
		}
	}
	if found == nil || random.Float64() >= found.search.share(now, fullPace) {
		return nil
	}
	return found
}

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
	case !m.streamPingsEnabled():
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
		m.outage.noteReconnect(r)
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
	m.noteReconnected()
	if x := m.table.find(with.Name); x != nil {
		m.emitFor(x, Event{Kind: Reconnected})
	}
}
