package swim

import (
	"time"

	"github.com/memberlist/memberlist/internal/core/wire"
)

// Orphans. A member that fails together with both of its watchers is an orphan:
// nobody sees its stream end, or misses its acks. So a node whose watched
// members are all missing checks its other neighbors, side by side. It judges
// one only when all nearer ones are dead. Otherwise that neighbor may still
// have a watcher, which knows more.
//
// The first fact is missing then, and a Shutdown looks like a crash. So a node
// judges only neighbors that have agreed to a watch, and a node that shuts down
// withdraws that by a packet.
//
// The last survivor has no witness, and its own firewall may be what refuses
// the connections. So it waits for aloneTime, and tells nobody what it
// concludes.
//
// An orphan is left to probes if it is behind a proxy, or if all numNeighbors
// members before it on the ring have crashed. A firewall that rejects
// everything makes a running orphan look crashed.

// aloneTime is how long a node must have received nothing before it takes
// refusals for the end of all other processes. A firewall that is reloaded or a
// proxy that restarts is back sooner.
const aloneTime = 3 * time.Second

// checkOrphans checks the neighbors up to the first one that this node watches
// and does not miss. It asks whether their hosts are silent and, after a
// verdict, whether they have crashed.
func (m *Machine) checkOrphans(afterVerdict bool) {
	if m.params.Watches != WatchToDeclare {
		return
	}
	for _, n := range m.watches.neighbors {
		switch {
		case n.state == watched && !m.isMissing(n):
			return
		case n.state == watched || n.consent != agreed:
			continue
		case afterVerdict && n.state != checked:
			m.unwatch(n)
			m.beginCrashCheck(n, true)
		}
		if n.member.suspicion.age(m.clock.now) < m.params.HostTimeout { // after a long stall, its backlog may be full
			m.beginHostCheck(n, m.clock.now, true)
		}
	}
}

// SayGoodbye is the last input before this node shuts down. It tells all
// members that might check it that the end of its process is no crash. sent
// reports whether there are packets.
func (m *Machine) SayGoodbye(now time.Time) (sent bool) {
	if !m.observe(now) || !m.Watchable() {
		return false
	}
	m.out.Goodbye = true
	if m.params.Watches != WatchToDeclare {
		return false
	}
	var before watches // the members among whose neighbors this node is
	for _, x := range m.table.order {
		if x != m.self && isPresent(x) {
			before.add(x, ringDistance(x.Name, m.self.Name))
		}
	}
	for _, n := range before.neighbors {
		m.sendWatchPing(n.member.Identity, wire.GoodbyeSeq)
	}
	return len(before.neighbors) > 0
}

// receiveGoodbye handles such a packet. A watcher gets the goodbye on its stream.
func (m *Machine) receiveGoodbye(x *member) {
	if n := m.watches.of(x); n != nil && n.state != watched && n.consent == agreed {
		m.release(n)
		n.saidGoodbye()
		n.retry(m.clock.now, m.params.unit())
		m.adjustWatches()
	}
}

// askRemaining is called when a check has met a refusal, but no witness. If all
// members are neighbors, it asks them aloneTime after that check began.
func (m *Machine) askRemaining(began instant) {
	if m.params.Watches != WatchToDeclare || m.table.present-1 > numNeighbors || m.asks.count(pingRemaining) > 0 {
		return
	}
	for _, n := range m.watches.neighbors {
		if n.consent == agreed {
			a := m.asks.add(pingRemaining, n.member, n.member.Identity, 0)
			m.timers.set(&a.timer, a, began.after(aloneTime))
		}
	}
}

// askLastTime pings such a member by packet and by stream, unless something has
// arrived meanwhile.
func (m *Machine) askLastTime(a *ask) {
	if m.link.received > a.began {
		m.asks.end(a)
		return
	}
	until := m.clock.now.after(m.params.ProbeTimeout / 2).after(2 * a.extra)
	a.phase = direct
	m.asks.pingNeighbor(a)
	m.pingStream(a.identity, a.seq, until, false)
	m.timers.set(&a.timer, a, until)
}

// remainingSilent handles such a member that has not answered.
func (m *Machine) remainingSilent(a *ask) {
	if a.refused && m.watches.of(a.target) != nil && m.clock.since(m.link.received) >= aloneTime {
		m.record(a.target).crashed = true // these asks follow the end of a watch stream
		m.lose(a.target)
	}
}
