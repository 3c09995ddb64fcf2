package swim

// This file chooses who receives the broadcasts of the application. Package
// broadcast decides when they are sent, and fills the packets.
//
// Unlike membership gossip, they do not go to dead members. A node of another
// cluster may have the address, and a member that has stalled or lost all others
// would pass them on when they are old.

import (
	"slices"
	"time"
)

// numRecent is how many of the latest receivers are avoided. That is the number
// of transmissions among up to 9,999 members with the default settings.
const numRecent = 16

// Receivers are the members for one send of user broadcasts.
type Receivers struct {
	Ring    []Target // they get the first transmission of a broadcast: see successor.go
	Members []Target // each gets one packet; the ring's takes the place of one
	Few     bool     // there are no others to choose, so retransmissions go to the same members
	Spare   int      // transmissions to leave out for each broadcast that all Members have received
}

// Receivers chooses up to count members for a send, or more with zones. It prefers
// those that have had no recent packet, so that few get a broadcast twice.
//
// Membership news that wait for their forward go out first. Otherwise a new
// member's message would arrive before the news of its join.
func (m *Machine) Receivers(now time.Time, count int) (r Receivers) {
	if !m.observe(now) {
		return r
	}
	m.forwardEarly()
	var to []*member
	if m.usesZones() {
		to, r.Spare = m.sampleUserZones(count)
		to = m.withoutBlocking(to)
	} else {
		to = m.sampleInTurn(count)
	}
	r.Members, r.Few = targetsOf(to), len(to) < count || len(to) == m.table.present-1
	if m.params.enabled(Forward) {
		r.Ring = targetsOf(m.withoutBlocking(m.successors()))
	}
	return r
}

// Received records which members have got a packet of user broadcasts.
func (m *Machine) Received(to []Target) {
	for _, t := range to {
		if x := m.table.find(t.Name); x != nil {
			m.recent = append(slices.DeleteFunc(m.recent, func(other *member) bool { return other == x }), x)
		}
	}
	m.recent = slices.Delete(m.recent, 0, max(0, len(m.recent)-numRecent))
}

// sampleInTurn returns up to count members: the preferred one, and random ones
// without a recent packet. If these are too few, it adds those whose last packet
// is longest ago.
func (m *Machine) sampleInTurn(count int) []*member {
	to := m.sampleGossip(count, true, func(x *member) bool {
		return isPresent(x) && !m.mayBlock(x) && (x.Name == m.selection.preferred || !slices.Contains(m.recent, x))
	})
	for _, x := range m.recent {
		if len(to) < count && isPresent(x) && !m.mayBlock(x) && m.isSelected(x) && !slices.Contains(to, x) {
			to = append(to, x)
		}
	}
	return to
}

func targetsOf(members []*member) []Target {
	targets := make([]Target, len(members))
	for i, x := range members {
		targets[i] = x.target()
	}
	return targets
}
