package swim

import "time"

// This file carries out the sends that userbroadcasts.go decides.

// sendUser selects the members that receive user broadcasts now. It prefers
// members that were not selected recently, so that few members receive the same
// broadcast twice.
func (m *Machine) sendUser() {
	u := &m.userSends
	if !u.begin(&m.timers, m.clock.now, m.params.GossipNodes) {
		return
	}
	var to []*member
	if m.usesZones() {
		to, m.out.UserSpare = m.sampleUserZones(u.count)
	} else {
		to = u.complete(m.sampleGossip(u.count, true, u.isFresh), m.isSelected)
	}
	for _, x := range to {
		m.out.User = append(m.out.User, x.target())
	}
}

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
