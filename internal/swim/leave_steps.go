package swim

// This file carries out the notices that leave.go decides.

// sendLeaveNotices sends notices to as many members as a forward, unless enough
// members know that this node has left. By the second attempt, this node knows who
// else leaves, and asks only those who stay.
func (m *Machine) sendLeaveNotices() {
	l := &m.leaving
	if m.finishLeave() {
		return
	}
	for _, x := range m.sample(max(m.params.GossipNodes, 0)+forwardMore, nil, isPresent) {
		m.asks.ping(m.asks.add(pingWithLeave, x, x.Identity, 0), l.notice, m.params.ProbeTimeout)
	}
	if l.nextAttempt() && m.params.PushPullInterval > 0 {
		for _, x := range m.sample(1, nil, isAlive) {
			m.requestPushPull(x.target().Peer, Routine)
		}
	}
	m.timers.set(&l.timer, l, m.clock.now.after(m.params.GossipInterval/forwardGapParts))
}

// leaveAcked handles the ack of a member to a leave notice.
func (m *Machine) leaveAcked(x *member) {
	if m.leaving.isSet() {
		m.leaving.noteAck(x)
		m.finishLeave()
	}
}

// leaveEchoed records that a member has applied the leave message.
func (m *Machine) leaveEchoed() {
	if m.leaving.isSet() {
		m.leaving.echoed = true
		m.finishLeave()
	}
}

// finishLeave ends the notices if they are over, and reports this.
func (m *Machine) finishLeave() bool {
	done, over := m.leaving.over(m.table.present)
	if over {
		m.endLeave(done)
	}
	return over
}

// endLeave ends the notices. done is the channel for which the caller of Leave
// waits, or nil.
func (m *Machine) endLeave(done chan struct{}) {
	m.timers.clear(&m.leaving.timer)
	if done != nil {
		m.out.Done = append(m.out.Done, done)
	}
	m.leaving = leaving{}
}
