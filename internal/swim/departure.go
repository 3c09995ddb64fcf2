package swim

import (
	"net/netip"
	"time"

	"github.com/memberlist/memberlist/internal/wire"
)

// How this node leaves, for good or for another address: the machine's side of
// leave.go and move.go.

// SendUserNow adds receivers of user broadcasts to Output.User, unless the limit
// of the bytes per second postpones the send. It returns false if this node has
// left, or nobody would receive them. The caller is about to leave.
func (m *Machine) SendUserNow(now time.Time) bool {
	if !m.observe(now) || m.HasLeft() || m.table.present <= 1 {
		return false
	}
	postponed := !m.userSends.allowed.available(m.clock.now)
	m.sendUser()
	return postponed || len(m.out.User) > 0
}

// sendLeaveNotices sends notices to as many members as a forward, unless enough
// members know that this node has left. By the second round, this node knows who
// else leaves, and asks only those who stay.
func (m *Machine) sendLeaveNotices() {
	l := &m.leaving
	if m.finishLeave() {
		return
	}
	for _, x := range m.sample(max(m.params.GossipNodes, 0)+forwardMore, nil, isPresent) {
		m.asks.ping(m.asks.add(toLeave, x, x.Identity, 0), l.notice, m.params.ProbeTimeout)
	}
	if l.nextRound() && m.params.PushPullInterval > 0 {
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

// move changes the address of this node. If no other node knows the old address,
// the alive message is sent at once. A node that has left sends nothing.
func (m *Machine) move(addr netip.AddrPort) {
	m.noteMove(m.self)
	id, old := *m.self.Identity, m.self.incarnation
	id.Addr, id.CallerCache = addr, nil
	m.table.setIdentity(m.self, &id)
	m.selfIP = id.AppendIP(nil)
	if m.HasLeft() {
		return
	}
	m.self.incarnation = next(old)
	m.emit(Event{Kind: Updated})
	if len(m.table.order) == 1 && m.records.failed == 0 {
		m.announce(m.self, nil)
		return
	}
	m.relocation.incarnation = m.self.incarnation
	leave := wire.Dead{Incarnation: old, Node: m.self.Name, From: m.self.Name}
	body := leave.Append(newBody())
	m.broadcast(m.self, body, nil)
	m.sendDirectly(body)
	m.timers.set(&m.relocation.timer, &m.relocation, m.clock.now.after(spreadTime(m.params.GossipInterval, m.Len())))
}

// arrive sends the alive message with the new address. It is not broadcast if
// this node has announced itself with a higher incarnation in the meantime.
func (m *Machine) arrive() {
	if m.HasLeft() {
		return
	}
	if m.self.incarnation == m.relocation.incarnation {
		m.announce(m.self, nil)
	}
	m.sendDirectly(m.appendAlive(newBody(), m.self))
}

// sendDirectly sends a message to up to maxDirect alive, suspect or dead members.
// Dead ones are included, because a member may be dead in our table only because
// our old address did not work.
func (m *Machine) sendDirectly(body []byte) {
	for _, x := range m.sample(maxDirect, nil, receivesGossip) {
		m.out.Packets = append(m.out.Packets, Packet{To: x.target(), Body: body})
	}
}
