package swim

// Loss of a zone. Few copies of a broadcast enter or leave a zone. If most of
// its members fail at once, these copies may all be lost before the failures
// are noticed. Push/pulls repair that for membership broadcasts, but nothing
// does for those of the application. So when half of a zone has failed, each
// node sends its recent user broadcasts again, to a few members. Without such a
// failure this costs no traffic.
const (
	// zoneLossTime is the number of probe intervals in which such failures are
	// usually noticed. Older failures and older broadcasts do not count.
	zoneLossTime = 10
	// zoneLossRepeats is the number of members to which each node repeats the
	// broadcasts. Three random ones in any zone make it very likely that each zone
	// gets them. The last one is the successor, because random choices alone
	// would leave out one in e^3 = 20 members.
	zoneLossRepeats = 4
)

// zoneLoss schedules the repetitions.
type zoneLoss struct {
	timer
	repeats int // number of the remaining ones
}

// scheduleZoneRepeats is called when a living member has become suspect or dead.
// The repetitions begin a probe interval after the last such failure, so that
// they go to members that are really alive.
func (m *Machine) scheduleZoneRepeats(x *member) {
	if x.zone() == "" || !m.usesZones() || !m.lostHalfOfZone(x.zone()) {
		return
	}
	m.zoneLoss.repeats = zoneLossRepeats
	m.timers.set(&m.zoneLoss.timer, &m.zoneLoss, m.clock.now.after(m.params.unit()))
}

// lostHalfOfZone reports whether several members of a zone have just failed,
// and at least as many as are alive.
func (n *node) lostHalfOfZone(name string) bool {
	failed := 0
	for x := range n.table.zones.NotAlive(name) {
		if x.state != Left && n.clock.since(x.since) < n.params.intervals(zoneLossTime) {
			failed++
		}
	}
	return failed >= max(2, n.table.zones.Alive(name))
}

// repeatUserBroadcasts requests one of the repetitions. The next one follows
// after GossipInterval, so that the queues of the receivers do not overflow.
func (m *Machine) repeatUserBroadcasts() {
	m.zoneLoss.repeats--
	for _, x := range m.repeatReceivers(m.zoneLoss.repeats == 0) {
		m.out.Repeats = append(m.out.Repeats, Repeat{To: x.target(), MaxAge: m.params.intervals(zoneLossTime)})
	}
	if m.zoneLoss.repeats > 0 {
		m.timers.set(&m.zoneLoss.timer, &m.zoneLoss, m.clock.now.after(m.params.GossipInterval))
	}
}

// repeatReceivers returns the receiver of a repetition, unless this node is
// alone.
func (n *node) repeatReceivers(last bool) []*member {
	if x := n.successor(); last && x != nil {
		return []*member{x}
	}
	return n.sample(1, nil, isAlive)
}
