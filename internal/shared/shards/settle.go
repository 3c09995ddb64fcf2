package shards

import "time"

// A new participant may be a restarted seed that the cluster has not found yet,
// or have joined one. Its view then lacks the members that run the shards, and
// a round would prove nothing. So it must settle first, in one of three ways:
//
//   - It has the same view as a participant that has settled.
//   - It has been a participant for SettleIntervals. By then, it is assumed to
//     have heard of the others, and the observers of it.
//   - It has been a member for that time, and concludes a round that includes
//     the observers. So the first members need not wait again if they call Run
//     late. They may do so at the same moment, and still regard each other as
//     observers.
//
// An observer never settles. Shards start without its report, so nothing makes
// sure that it knows who runs them.

// SettleIntervals is the number of probe intervals after which a new member
// concludes that it knows all others. That is enough for a cluster to find a
// seed that has restarted alone.
const SettleIntervals = 5

// newcomer is the state of a member that has not settled.
type newcomer struct {
	foundAt  time.Duration // when the other members have found it; never before Start
	knownAt  time.Duration // when they know that it is no observer
	observes bool          // it is an observer

	// missesOne means that a participant has gone from its view. That one may
	// have passed its shards to another, which this member does not list yet.
	missesOne bool
}

// isDue reports whether the member has waited long enough to settle.
func (n *newcomer) isDue(now time.Duration) bool { return !n.observes && now >= n.dueAt() }

func (n *newcomer) dueAt() time.Duration { return max(n.foundAt, n.knownAt) }

// mayAskAll reports whether a round that includes the observers settles it.
func (n *newcomer) mayAskAll(now time.Duration) bool {
	return !n.observes && now >= n.foundAt && !n.missesOne
}

// settleTime returns SettleIntervals as a duration.
func (m *Machine) settleTime() time.Duration { return SettleIntervals * m.opts.ProbeInterval }

// updateNewcomer is called when the members of a member that has not settled
// have changed.
func (m *Machine) updateNewcomer(before view) {
	m.round = nil // it includes the observers, which the hash does not cover
	if m.members.hasLost(before) {
		m.newcomer.missesOne = true
	}
	self := m.members.find(m.opts.Self)
	if self == nil {
		return
	}
	if m.newcomer.observes && !self.Observer {
		m.newcomer.knownAt = m.now + m.settleTime()
	}
	m.newcomer.observes = self.Observer
}

// settle permits rounds without the observers.
func (m *Machine) settle() {
	if m.settled || m.newcomer.observes {
		return
	}
	m.settled, m.round, m.askTimer = true, nil, backoff{}
}

// askOne asks one other participant, each time another, whether it has settled.
// Asking all would flood a cluster whose members all start at once.
func (m *Machine) askOne() {
	for range 2 { // the first choice may be this member
		if p := m.participants[m.newRef()%uint64(len(m.participants))]; p.Name != m.opts.Self {
			m.send(p.Name, Message{Kind: Ask})
			return
		}
	}
}
